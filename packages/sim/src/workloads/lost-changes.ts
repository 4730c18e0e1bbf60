/**
 * Simulates a second cluster of two hosts whose state is restored from an earlier moment while its guests keep running,
 * so that later changes are lost. The rules of Raft do not hold across a restore. This cluster therefore runs beside
 * the run's main cluster, and gets none of its faults.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { checkInvariants } from '@n3x/core/machine/invariants';
import { ClusterState } from '@n3x/core/machine/state/state';
import { Transaction } from '@n3x/core/machine/state/transaction';
import { type Vm, vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import { renew } from '@n3x/core/recovery/renew';
import { OpenVolumeChecker } from '../checkers/open-volumes.ts';
import { INVARIANTS } from '../checkers/reference-machine.ts';
import { STEADY } from '../profiles/profile.ts';
import type { Trace } from '../trace/trace.ts';
import { Violation } from '../world/observer.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const CLUSTER_ID = 'b'.repeat(32);
const VM_COUNT = 5;
const VOLUME_NAMES = ['data', 'log', 'old'] as const;
const SIZE_MIB = 16;
/** Higher than any term before the restore. */
const TERM_AFTER_RESTORE = 1_000;
/** Time in ms until the state is saved. */
const SAVE_AFTER_MS = 8_000;
/** Time in ms after the save, during which users make the changes that will be lost. */
const LOST_MS = 10_000;
/** Time in ms for which all daemons are down before the restore. */
const DOWN_MS = 3_000;
/** Maximum time in ms by which the second host comes back later than the first. */
const LATE_MS = 3_000;
/** Time in ms after the restore for the hosts to report the VMs that have used other volumes than the state records. */
const REPORT_MS = 10_000;
/** Time in ms for the users to decide which volumes each differing VM keeps. */
const DECIDE_MS = 14_000;

const SPEC = vmSpecSchema.parse({
  memoryMib: 64,
  failover: 'stay',
  placement: { strategy: 'least-available' },
  source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: SIZE_MIB }] },
});

/** Returns a command that copies the VM's volumes: usually a snapshot, sometimes a move to the other host. */
function copyRequest({ name, uid, assignment }: Vm, pick: PickRandom): Command {
  if (assignment === null || pick([0, 1, 2, 3, 4, 5, 6, 7]) !== 0) return { type: 'vmSnapshot', name };
  // The two hosts have the ids 1 and 2.
  return { type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId: 3 - assignment.hostId };
}

/** Returns a random command that detaches, attaches, restores or creates a volume of the VM. */
function volumeChangeRequest(state: ClusterState, vm: Vm, pick: PickRandom): Command | undefined {
  const { name } = vm;
  const volumeName = pick(VOLUME_NAMES) ?? 'data';
  const attached = pick(vmVolumes(vm));
  const detached = pick([...state.table('volume').all()]);
  const snapshot = pick([...state.table('snapshot').all()].filter((one) => one.vm === name));
  return pick<Command | undefined>([
    attached && { type: 'volumeDetach', uid: attached.uid },
    detached && { type: 'volumeAttach', name, uid: detached.uid, as: volumeName },
    detached && { type: 'volumeAttach', name, uid: detached.uid, as: volumeName },
    snapshot && { type: 'vmRestore', name, snapshot: snapshot.id },
    { type: 'volumeCreate', name, volume: { name: volumeName, sizeMib: SIZE_MIB, fsType: 'ext4' } },
  ]);
}

/**
 * Runs users who change volumes before and after the restore. For each VM that has used other volumes than the restored
 * state records, they decide which it keeps.
 */
export class LostChangeFeature implements WorkloadFeature {
  readonly #checker = new OpenVolumeChecker();
  readonly checker = { counts: this.#checker.counts, applied: () => undefined };
  readonly #mainWorld: () => World;
  readonly #random: Random;
  #users: SimulatedUsers<Command> | undefined;
  /** Set from the restore until the hosts have reported the VMs that differ. Users then ask only for copies. */
  #onlyCopies = false;

  constructor(main: () => World, random: Random) {
    this.#mainWorld = main;
    this.#random = random;
  }

  around(inner: Tampering): Tampering {
    return inner;
  }

  start(trace: Trace): void {
    const world = this.#mainWorld().beside(CLUSTER_ID, this.#checker);
    const users = new SimulatedUsers<Command>(world, this.#random.fork('users'), trace, {
      name: 'changer',
      pauseMs: 80,
      choose: (state, _through, pick) => [this.#choose(state, pick) ?? []].flat(),
      text: (command) =>
        `asks the second cluster for ${Object.values(command)
          .filter((one) => typeof one === 'string')
          .join(' ')}`,
    });
    this.#users = users;
    // One server founds the cluster, and one agent joins it.
    world.found();
    world.join(() => {
      for (const host of world.hosts) {
        host.driver.setProfile({ ...STEADY, buildMs: [50, 300], bootMs: [50, 300], stopMs: [50, 300] });
        host.slowDisk(0.01);
      }
      users.start();
      world.timeline.after(SAVE_AFTER_MS, () => this.#save(world, trace));
    }, 'agent');
  }

  finish(): void {
    // The second cluster follows its own schedule, so that even a short run includes a restore.
  }

  whyNotSettled(): string | undefined {
    return this.#users && 'the users of the second cluster are still at work';
  }

  #end(): void {
    this.#users?.finish();
    this.#users = undefined;
  }

  #choose(state: ClusterState, pick: PickRandom): Command | undefined {
    const name = `vm-${this.#random.below(VM_COUNT)}`;
    const vm = state.vm(name);
    if (vm === undefined) return { type: 'vmCreate', name, uid: name, spec: SPEC, power: 'running' };
    const roll = this.#random.below(8);
    if (roll === 0) return copyRequest(vm, pick);
    if (this.#onlyCopies) return undefined;
    if (vm.power === 'running') {
      if (roll === 1) return { type: 'vmRestart', name };
      return roll === 2 ? { type: 'vmSetPower', name, power: 'stopped' } : undefined;
    }
    if (vm.status.phase !== 'stopped') return undefined;
    if (roll < 4) return { type: 'vmSetPower', name, power: 'running' };
    // `foundVolumes` is set while the guest has used other volumes than the state records.
    if (vm.foundVolumes === undefined) return volumeChangeRequest(state, vm, pick);
    const [broken] = checkInvariants(state);
    if (broken !== undefined) throw new Violation(INVARIANTS, `after a restore of the state: ${broken}`);
    return { type: 'vmResolveVolumes', name, keep: roll < 6 ? 'found' : 'recorded' };
  }

  /**
   * Saves the state, and schedules the stop of all daemons and the restore. Ends the scenario instead if there is no
   * leader.
   */
  #save(world: World, trace: Trace): void {
    const state = world.leader?.loop?.state;
    if (state === undefined) {
      this.#end();
      return;
    }
    const saved = ClusterState.fromRecords(state.index, [...state.records()]);
    this.#checker.saved();
    trace.record({ type: 'note', text: 'the state of the second cluster is saved' });
    world.timeline.after(LOST_MS, () => {
      for (const host of world.hosts) host.keepDown(this.#random.below(4) === 0 ? 'power' : 'process');
      world.timeline.after(DOWN_MS, () => this.#restore(world, saved, trace));
    });
  }

  /**
   * Turns the saved state into the first state of a restored cluster, writes it to the disks of both hosts, and starts
   * their daemons.
   */
  #restore(world: World, state: ClusterState, trace: Trace): void {
    const agent = state.host(2);
    const atMs = world.hosts[0]?.clock.wallMs ?? 0;
    const successor = { type: 'member', hostId: 1 } as const;
    const renewed = renew(state, {
      clusterId: CLUSTER_ID,
      cause: 'restored',
      atMs,
      lastIndex: state.index,
      term: TERM_AFTER_RESTORE,
      successor,
    });
    // Record the agent as a member, as if it had already joined the restored cluster.
    const tx = new Transaction(state, state.index, atMs);
    if (agent !== undefined) tx.put({ ...agent, awaited: true });
    tx.finish();
    const meta = { ...renewed.meta, confState: { ...renewed.meta.confState, learners: [2] } };
    this.#checker.restored(state, (hostId, vm) => (world.hostById(hostId)?.driver.vms.get(vm)?.starts ?? 0) > 0);
    this.#onlyCopies = true;
    trace.record({ type: 'note', text: 'the state of the second cluster is restored' });
    for (const host of world.hosts) {
      host.disk.reset({ meta, records: [...state.records()] });
      if (host.id === 1) host.start();
      else world.timeline.after(this.#random.below(LATE_MS), () => host.start());
    }
    world.timeline.after(REPORT_MS, () => {
      this.#checker.checkNamed();
      this.#onlyCopies = false;
      world.timeline.after(DECIDE_MS, () => this.#end());
    });
  }
}
