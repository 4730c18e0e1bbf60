/**
 * Simulates switches, in which a running guest activates a new system without a reboot. Users update and roll back
 * guests and a set, and faults are injected at each phase.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { lastReady } from '@n3x/core/machine/vm/revisions';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { specOf } from '@n3x/core/notes/vm-change';
import { SwitchChecker } from '../checkers/switches.ts';
import type { Trace } from '../trace/trace.ts';
import { BAD_MODULE } from '../world/driver-parts.ts';
import type { MicroVm } from '../world/micro-vm.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { SimulatedSwitches } from '../world/simulated-switches.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

/** Number of VMs that stay on their hosts. The users of live migrations create further VMs. */
const STAYING_VM_COUNT = 4;
const SET = 'farm';
/**
 * The behaviours of new sources. Most are healthy (`well`). With `unit`, a service fails. With `hang`, the activation
 * never ends. With `kernel`, it needs a reboot.
 */
const BEHAVIOURS = ['well', 'well', 'well', 'well', 'well', 'unit', 'unit', 'hang', 'kernel'];
/** One in this many phases gets a fault. */
const FAULT_ODDS = 24;
/** Maximum duration of an ordinary fault in ms. */
const FAULT_MS = 3_000;
/**
 * Duration in ms of the long fault, which happens at most once in a run. It lasts until the guest's revert timer has
 * returned the guest to its former system.
 */
const LONG_FAULT_MS = 90_000;

type UserRequest = Extract<Command, { type: 'vmCreate' | 'vmUpdate' | 'vmRollback' | 'vmSetCreate' | 'vmSetUpdate' }>;

/** Returns the spec with a source whose behaviour `text` names, and with switches allowed. */
function withSource(spec: VmSpec, text: string): VmSpec {
  if (spec.source.kind !== 'inline') return spec;
  const source = { ...spec.source, modules: [{ kind: 'text', name: BAD_MODULE, text } as const] };
  return { ...spec, source, switch: true, readyTimeoutSeconds: 20 };
}

function drawRequests(state: ClusterState, pick: PickRandom, random: Random): UserRequest[] {
  const uid = `s${random.below(2 ** 30)}`;
  const initialSpec = withSource(
    vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, failover: 'stay' }),
    'well',
  );
  const site = `site-${random.below(STAYING_VM_COUNT)}`;
  if (state.vm(site) === undefined) return [{ type: 'vmCreate', name: site, uid, spec: initialSpec, power: 'running' }];
  const set = state.table('vmset').get(SET);
  const onFailure = pick(['rollback', 'pause', 'keep'] as const) ?? 'rollback';
  if (set === undefined)
    return [{ type: 'vmSetCreate', name: SET, uid, template: initialSpec, replicas: 2, maxUnavailable: 1, onFailure }];
  // Prefer VMs whose switch has succeeded but is not yet confirmed, so that some updates arrive in between.
  const unconfirmed = [...state.vms()].filter(
    ({ status, revision }) => status.switching && revision?.state === 'ready',
  );
  const vm = pick(unconfirmed) ?? pick([...state.vms()]);
  if (vm === undefined || (vm.revision?.state === 'pending' && random.below(4) > 0)) return [];
  // Use a source that cannot be built only if the VM can roll back. A VM that keeps such a source never runs again.
  const canRollBack = vm.memberOf === undefined && lastReady(vm.revisions ?? []) !== undefined;
  const text = pick(canRollBack ? [...BEHAVIOURS, 'build'] : BEHAVIOURS) ?? '';
  if (vm.memberOf !== undefined)
    return random.below(3) > 0
      ? []
      : [{ type: 'vmSetUpdate', name: SET, template: withSource(specOf(set), text), rebuild: true }];
  const roll = random.below(20);
  if (roll < 2) return [{ type: 'vmRollback', name: vm.name }];
  const { switch: _, ...rebooting } = withSource(vm.spec, text);
  return [{ type: 'vmUpdate', name: vm.name, spec: roll === 2 ? rebooting : withSource(vm.spec, text), rebuild: true }];
}

/** What a run needs to exercise and check switches. */
export class SwitchFeature implements WorkloadFeature {
  readonly checker: SwitchChecker;
  readonly observer: SwitchChecker;
  /** Covers a guest's revert timer, and the reboot that may follow it. */
  readonly settleMs = 150_000;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #switches: SimulatedSwitches;
  #users: SimulatedUsers<UserRequest> | undefined;
  /** Set only from `start` to `finish`. No fault is injected without it. */
  #trace: Trace | undefined;
  #hadLongFault = false;
  /** Ends the current fault. Undefined while there is none. */
  #repair: (() => void) | undefined;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random;
    this.checker = new SwitchChecker(world);
    this.observer = this.checker;
    this.#switches = new SimulatedSwitches(world, random.fork('guests'), (host, vm) => this.#injectFault(host, vm));
  }

  around(inner: Tampering): Tampering {
    return {
      ...inner,
      ports: (observed, ports, deliver) => {
        const host = this.#world().hosts.find((one) => one === observed);
        if (host !== undefined) this.#switches.attach(host);
        return inner.ports?.(observed, ports, deliver) ?? ports;
      },
    };
  }

  start(trace: Trace): void {
    this.#trace = trace;
    this.#users = new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'switches',
      pauseMs: 400,
      choose: (state, _through, pick) => drawRequests(state, pick, this.#random),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#users.start();
  }

  finish(): void {
    this.#users?.finish();
    this.#trace = undefined;
    this.#repair?.();
  }

  whyNotSettled(state: ClusterState): string | undefined {
    return this.checker.whyNotSettled(state);
  }

  /**
   * Sometimes kills the daemon of the guest's host, or cuts the host off from the quorum. Only one such fault is active
   * at a time, in addition to the faults of the run's profile.
   */
  #injectFault(host: SimulatedHost, { lastSwitch, fenced }: MicroVm): void {
    const phase = lastSwitch?.phase;
    if (phase === 'reverted') this.checker.counts.switchTimers += 1;
    // The revert timer runs in the phases `activating` and `trial`. A guest with a lease would be frozen long before
    // its timer fires, so it gets no long fault.
    const isLong = !this.#hadLongFault && !fenced && (phase === 'activating' || phase === 'trial');
    const { timeline, network } = this.#world();
    const random = this.#random;
    if (
      this.#trace === undefined ||
      this.#repair !== undefined ||
      !host.isUp ||
      random.below(isLong || phase === 'trial' ? FAULT_ODDS / 3 : FAULT_ODDS) > 0
    )
      return;
    this.#hadLongFault ||= isLong;
    const isCut = random.below(2) === 0;
    this.#trace.record({
      type: 'note',
      text: `${host.name} loses its ${isCut ? 'links' : 'daemon'} at the phase ${phase}`,
    });
    if (!isCut) host.crash('process');
    const repair = isCut ? network.block((from, to) => from === host.id || to === host.id) : () => host.start();
    this.#repair = () => {
      this.#repair = undefined;
      repair();
    };
    timeline.after(isLong ? LONG_FAULT_MS : 100 + random.below(FAULT_MS), () => this.#repair?.());
  }
}
