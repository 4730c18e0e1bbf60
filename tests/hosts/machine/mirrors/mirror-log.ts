/**
 * A cluster for trials of mirrors: the real state machine and scheduler, with a list in place of Raft. Each host applies
 * that list at its own pace. The caller stands in for leases: it ends a guest before it fails its VM over.
 */
import { assert } from '@n3x/core/base/assert';
import { applyConfState, applyProposal } from '@n3x/core/machine/apply';
import { COMMAND_FORMATS, type Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { checkMirrors } from '@n3x/core/machine/mirror/invariants';
import { LARGE, RUNNER } from '@n3x/core/machine/move/test-live';
import { SAMPLE_START_MS, SampleCluster, sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { checkVolumes } from '@n3x/core/machine/volume/invariants';
import type { MirrorEngine } from '@n3x/core/model/mirror/mirror';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import { schedule } from '@n3x/core/scheduler/schedule';

/** Name of the only VM, and of the mirrored pool. */
export const VM = 'db';
export const POOL = 'safe';

/** Hosts n1, n2 and n3 at 10.77.0.1 and on. The first `withPool` have the mirrored pool. A VM waits for one of them. */
export function mirrorSample(engine: MirrorEngine, withPool: number, sizeMib = 16): SampleCluster {
  const sample = new SampleCluster();
  for (const name of ['n2', 'n3']) sample.join(name);
  const voters = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  applyConfState(sample.state, sample.state.index + 1, voters);
  const pool = { name: POOL, path: '/srv', capacityMib: 1024, reserveMib: 0, mirror: engine };
  for (const hostId of [1, 2, 3]) {
    const settings = sampleSettings({ pools: hostId <= withPool ? [pool] : [] });
    const addresses = [`/ip4/10.77.0.${hostId}/tcp/7420`];
    sample.apply({ type: 'hostReport', hostId, addresses, settings, facts: sampleFacts({ processor: LARGE }) });
  }
  const volumes = [{ name: 'data', sizeMib, pool: POOL }];
  sample.create(VM, { failover: 'restart', source: { kind: 'inline', interfaces: [], volumes } });
  return sample;
}

/** Applies a command as the next entry. */
export function applyNext(state: ClusterState, command: Command): CommandResult {
  const index = state.index + 1;
  const proposal = { format: COMMAND_FORMATS[1], requestId: `r${index}`, atMs: SAMPLE_START_MS + index, command };
  const outcome = applyProposal(state, { index, term: 1 }, proposal);
  assert(outcome.type === 'applied', 'the format is known');
  return outcome.result;
}

/** The log, and what its leader does. */
export class MirrorCluster {
  readonly #sample: SampleCluster;
  readonly entries: Command[] = [];

  constructor(engine: MirrorEngine, withPool: number, sizeMib?: number) {
    this.#sample = mirrorSample(engine, withPool, sizeMib);
  }

  get state(): ClusterState {
    return this.#sample.state;
  }

  get vm(): Vm {
    const vm = this.state.vm(VM);
    assert(vm !== undefined, 'the VM exists');
    return vm;
  }

  get volume(): VmVolume {
    const [volume] = vmVolumes(this.vm);
    assert(volume !== undefined, 'the VM has a volume');
    return volume;
  }

  /** Appends a command to the log. Throws when it breaks an invariant of the state. */
  commit(command: Command): CommandResult {
    this.entries.push(command);
    const result = applyNext(this.state, command);
    const wrong: string[] = [];
    for (const check of [checkMirrors, checkVolumes]) check(this.state, wrong);
    assert(wrong.length === 0, `the state is sound after ${command.type}: ${wrong.join('; ')}`);
    return result;
  }

  /** Runs the scheduler once. */
  place(): void {
    for (const command of schedule(this.state, 1)) this.commit(command);
  }

  /** Records whether the leader hears a host. */
  hear(hostId: number, reachable: boolean): void {
    if (this.state.host(hostId)?.reachable !== reachable) this.commit({ type: 'hostReachable', hostId, reachable });
  }

  /** The lease of a host has ended, and with it its guest. */
  failOver(hostId: number): void {
    this.hear(hostId, false);
    const { name, uid, assignment } = this.vm;
    if (assignment?.hostId !== hostId) return;
    this.commit({ type: 'vmFailover', name, uid, hostId, epoch: assignment.epoch, term: 1 });
  }

  /** Moves the VM, whose guest has been stopped. Returns the answer to the request. */
  migrate(targetId: number): CommandResult {
    const { name, uid, assignment } = this.vm;
    const { hostId, epoch } = assignment ?? { hostId: 1, epoch: 1 };
    const result = this.commit({ type: 'vmMove', name, uid, epoch, targetId, cause: 'migrate', way: 'cold' });
    if (!result.ok) return result;
    this.commit({ type: 'vmMoveBuilt', hostId: targetId, name, uid, index: result.index });
    this.commit({ type: 'vmRemoved', hostId, name, uid, epoch, moveIndex: result.index });
    return result;
  }

  /** Reports a running guest, and begins to stream it. Returns the fields of the target's reports. */
  stream(targetId: number) {
    const { name, uid, assignment, status, generation } = this.vm;
    const { hostId, epoch } = assignment ?? { hostId: 1, epoch: 1 };
    const guest = { pid: 7, currentRunner: RUNNER, bootedRunner: RUNNER, bootState: { processor: LARGE.id } };
    const seen = { phase: 'running', reason: '', observedGeneration: generation } as const;
    this.commit({
      type: 'vmReport',
      hostId,
      reports: [{ name, uid, epoch, status: { ...status, ...guest, ...seen } }],
    });
    const result = this.commit({ type: 'vmMove', name, uid, epoch, targetId, cause: 'migrate', way: 'live' });
    assert(result.ok, 'the VM can migrate live');
    const ofMove = { name, uid, hostId: targetId, index: result.index };
    this.commit({ type: 'vmMoveBuilt', ...ofMove, runner: RUNNER });
    return ofMove;
  }
}
