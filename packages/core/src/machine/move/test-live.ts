/** A cluster for tests of live migrations. */
import type { Processor } from '../../model/move/live.ts';
import { type Move, moveOf } from '../../model/move/move.ts';
import type { VmSpecInput, VmStatus } from '../../model/vm/vm.ts';
import type { CommandResult } from '../command-result.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import type { MoveCommand } from './commands.ts';

/** Two processors of one vendor. */
export const LARGE: Processor = {
  id: 'GenuineIntel-6-143',
  models: ['Icelake-Server-v2', 'Haswell-v4', 'Nehalem-v1'],
  flags: ['pcid', 'ssbd'],
};
export const SMALL: Processor = { id: 'GenuineIntel-6-190', models: ['Haswell-v4', 'Nehalem-v1'], flags: ['ssbd'] };
/** The runner of `db`. */
export const RUNNER = '/nix/store/db';

/** Its VM `db` runs on n1, and can migrate live. */
export class LiveCluster extends DataCluster {
  constructor(spec: Partial<VmSpecInput> = {}) {
    super({ source: { kind: 'inline', interfaces: [], volumes: [{ name: 'data', sizeMib: 100 }] }, ...spec });
    for (const hostId of [1, 2, 3]) this.processor(hostId, LARGE);
    const process = { pid: 7, currentRunner: RUNNER, bootedRunner: RUNNER, bootState: { processor: LARGE.id } };
    this.status({ ...process, phase: 'running', reason: '', message: '', observedGeneration: 1 });
  }

  get move(): Move | undefined {
    return moveOf(this.db);
  }

  /** The fields of the target's reports about the current move. */
  get ofMove() {
    return { name: 'db', uid: this.db.uid, hostId: this.move?.targetId ?? 0, index: this.move?.index ?? 0 };
  }

  processor(hostId: number, processor: Processor): void {
    const { facts, settings = sampleSettings() } = this.state.host(hostId) ?? {};
    this.must(
      this.apply({ type: 'hostReport', hostId, addresses: [], settings, facts: sampleFacts({ ...facts, processor }) }),
    );
  }

  status(changes: Partial<VmStatus>): void {
    const { name, uid, assignment, status } = this.db;
    const reports = [{ name, uid, epoch: assignment?.epoch ?? 0, status: { ...status, ...changes } }];
    this.must(this.apply({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports }));
  }

  migrate(wishes: Partial<MoveCommand<'vmMove'>> = {}): CommandResult {
    const { name, uid, assignment } = this.db;
    return this.apply({
      type: 'vmMove',
      name,
      uid,
      epoch: assignment?.epoch ?? 0,
      cause: 'migrate',
      targetId: 2,
      ...wishes,
    });
  }

  /** Begins a move, whose target then reports this runner. */
  stream(wishes: Partial<MoveCommand<'vmMove'>> = {}, runner = RUNNER): LiveCluster['ofMove'] {
    this.must(this.migrate(wishes));
    const { ofMove } = this;
    this.must(this.apply({ type: 'vmMoveBuilt', ...ofMove, runner }));
    return ofMove;
  }
}

/** Plays one live migration, and returns the types of the commands that had an effect. */
export function playLiveMigration(): ReadonlySet<string> {
  const lab = new LiveCluster();
  const of = lab.stream();
  lab.apply({ type: 'vmMoveStreaming', ...of, progress: { part: 'disks', doneMib: 1, totalMib: 2 } });
  lab.apply({ type: 'vmHandedOver', ...of, pid: 9 });
  lab.apply({ type: 'vmArrived', ...of });
  return lab.effects;
}
