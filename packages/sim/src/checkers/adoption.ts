/**
 * Checks that a VM that existed before n3x is adopted and handed back unchanged. Nobody in a run asks for an adopted VM
 * to be stopped, built or removed, so n3x must not do it. After handing it back, n3x does not touch it at all.
 */
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const LEFT_ALONE = rule('V8 adopted-left-alone', {
  summary: 'an adopted VM keeps running, and n3x does not touch it after handing it back',
  promise:
    'A VM that existed before n3x is adopted without a restart, and handed back the same way. n3x does not stop, build or remove it.',
  broken:
    'A host was about to do that, or to touch a VM that n3x had handed back. Look at the adoption or release before, and at what the host knew about it.',
  shows: ['entries', 'applies'],
});

/** Watches the actions of hosts on VMs that they did not create. */
export class AdoptionChecker implements WorldObserver {
  /** The status of each VM that existed before n3x, by uid. Such a VM keeps its uid for its whole lifetime. */
  readonly #statusByUid = new Map<string, 'adopted' | 'released'>();
  #adoptions = 0;
  #releases = 0;

  /** Number of adopted and released VMs. */
  get counts(): Readonly<Record<string, number>> {
    return { adoptions: this.#adoptions, releases: this.#releases };
  }

  /** The cluster has agreed that n3x manages the VM from now on. */
  adopted(uid: string): void {
    if (this.#statusByUid.get(uid) !== 'adopted') this.#adoptions++;
    this.#statusByUid.set(uid, 'adopted');
  }

  /** n3x has handed the VM back, and removed its markers from it. */
  released(uid: string): void {
    if (this.#statusByUid.get(uid) === 'adopted') this.#releases++;
    this.#statusByUid.set(uid, 'released');
  }

  acting(host: ObservedHost, action: DriverAction): void {
    const carriesVm = action.type === 'build' || action.type === 'start';
    const [uid, name] = carriesVm ? [action.vm.uid, action.vm.name] : [action.uid, action.name];
    const status = this.#statusByUid.get(uid);
    if (status === undefined) return;
    // An adopted guest may exit or become unhealthy. n3x may then start or stop it like any other VM.
    const isRecovery = action.type === 'start' || (action.type === 'stop' && action.unhealthy === true);
    if (status === 'adopted' && isRecovery) return;
    const how = status === 'adopted' ? 'was adopted unchanged' : 'was handed back';
    throw new Violation(LEFT_ALONE, `${host.name} is about to ${action.type} ${name}, which ${how}`);
  }
}
