/** Who can read which secret. The simulator encrypts nothing: a wrap is the text of the value that it opens. */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { moveTargetId } from '@n3x/core/model/move';
import type { Wrap } from '@n3x/core/model/secret';
import { type ObservedHost, Violation } from '../world/observer.ts';
import type { AppliedProposal } from './reference-machine.ts';

/** Names of the rules. */
export const SECRET_READERS = 'secrets readers';
export const SECRET_READY = 'secrets ready';

function pair(hostId: number | undefined, secret: string): string {
  return `secret ${secret} for host ${hostId}`;
}

/** The secrets of the VMs that each host has or is getting. */
function needed(state: ClusterState): Set<string> {
  return new Set(
    [...state.vms()].flatMap((vm) =>
      (vm.spec.secrets ?? []).flatMap((name) => [pair(vm.assignment?.hostId, name), pair(moveTargetId(vm), name)]),
    ),
  );
}

function forAgents(state: ClusterState, secrets: Iterable<{ name: string; wraps: readonly Wrap[] }>): string[] {
  return [...secrets].flatMap(({ name, wraps }) =>
    wraps.filter(({ hostId }) => state.host(hostId)?.settings.role === 'agent').map(({ hostId }) => pair(hostId, name)),
  );
}

/** Names a wrap that an agent no longer needs, if it has one. */
export function whyWrapsNotSettled(state: ClusterState): string | undefined {
  const left = forAgents(state, state.table('secret').all()).find((one) => !needed(state).has(one));
  return left === undefined ? undefined : `the wrap of ${left} stays, but no VM there needs it`;
}

/** Checks the wraps of secrets, in a cluster whose hosts keep their roles. */
export class SecretRules {
  readonly counts = { wrapsForAgents: 0, failoversToAgents: 0 };
  readonly #everNeeded = new Set<string>();
  readonly #everWrapped = new Set<string>();
  /** Uids of the VMs that have failed over and have not started since. */
  readonly #failedOver = new Set<string>();
  #stored = new Set<string>();

  /** An entry was applied for the first time on any host, and gave `state`. */
  applied({ index, proposal: { command }, result }: AppliedProposal, state: ClusterState): void {
    if (state.table('secret').size === 0) return;
    if (command.type === 'vmFailover' && result.ok && result.index === index) this.#failedOver.add(command.uid);
    const now = needed(state);
    for (const one of now) this.#everNeeded.add(one);
    // Agents read the log. A wrap there may be late, but it must have had a reason.
    const offered = command.type === 'secretWrap' ? [...command.secrets] : [];
    const set = command.type === 'secretSet' ? [{ name: command.name, wraps: command.draft.value?.wraps ?? [] }] : [];
    const stored = forAgents(state, state.table('secret').all());
    const added = stored.filter((one) => !this.#stored.has(one));
    const wrong =
      forAgents(state, [...offered, ...set]).find((one) => !this.#everNeeded.has(one)) ??
      added.find((one) => !now.has(one));
    if (wrong !== undefined)
      throw new Violation(SECRET_READERS, `entry ${index} wraps ${wrong}, an agent without its VMs`);
    this.#stored = new Set(stored);
    this.counts.wrapsForAgents += added.length;
    for (const { name, sealed, wraps } of state.table('secret').all()) {
      for (const { hostId, key } of wraps) {
        this.#everWrapped.add(pair(hostId, name));
        if (key === sealed.data) continue;
        throw new Violation(SECRET_READY, `at index ${index}, the wrap of ${pair(hostId, name)} opens another version`);
      }
    }
  }

  /** The process of a VM begins. */
  starts(host: ObservedHost, uid: string, state: ClusterState): void {
    if (state.table('secret').size === 0) return;
    const vm = [...state.vms()].find((one) => one.uid === uid);
    const missing = vm?.spec.secrets?.find((name) => !this.#everWrapped.has(pair(host.id, name)));
    if (missing !== undefined)
      throw new Violation(SECRET_READY, `${host.name} starts ${vm?.name}, but cannot read ${missing}`);
    if (this.#failedOver.delete(uid) && state.host(host.id)?.settings.role === 'agent') this.counts.failoversToAgents++;
  }
}
