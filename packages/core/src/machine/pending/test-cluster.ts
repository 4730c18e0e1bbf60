/** A cluster for tests of changes that wait. */
import { wantedSpec } from '../../model/pending/pending.ts';
import { type VmSpecInput, type VmStatus, vmSpecSchema } from '../../model/vm/vm.ts';
import type { CommandResult } from '../command-result.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import type { VmCommand } from '../vm/commands.ts';

/** The guest of `db` runs on the first host. */
export class RunningCluster extends DataCluster {
  constructor(spec: Partial<VmSpecInput> = {}) {
    super(spec);
    this.report();
  }

  /** The host of `db` reports that it has caught up, and that the guest runs unless `changes` say otherwise. */
  report(changes: Partial<VmStatus> = {}, outcome?: 'ready' | 'failed'): void {
    const { name, uid, assignment, generation, restarts, revision, status: before } = this.db;
    const runner = `/runner-${revision?.generation ?? 1}`;
    const process = { pid: 7 + restarts, bootedRunner: runner, currentRunner: runner };
    const seen = { observedGeneration: generation, observedRestarts: restarts };
    const status = { ...before, phase: 'running', reason: '', message: '', ...process, ...seen, ...changes } as const;
    const gate = outcome && { gate: { generation: revision?.generation ?? 1, outcome, message: '' } };
    const reports = [{ name, uid, epoch: assignment?.epoch ?? 0, status, ...gate }];
    this.run({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports });
  }

  /** Changes the spec that `db` has with its pending changes, as clients do. */
  update(changes: Partial<VmSpecInput>, when?: VmCommand<'vmUpdate'>['when']): CommandResult {
    const spec = vmSpecSchema.parse({ ...wantedSpec(this.db), ...changes });
    return this.apply({ type: 'vmUpdate', name: this.db.name, spec, rebuild: false, ...(when && { when }) });
  }

  /** The host confirms a step of the fence: the present one by default. */
  confirm(index = this.db.fenceChange?.index ?? 1): CommandResult {
    const { name, uid, assignment } = this.db;
    return this.apply({ type: 'vmFenceConfirmed', hostId: assignment?.hostId ?? 1, name, uid, index });
  }

  /** The reasons of the events of the last command. */
  get reasons(): string[] {
    return this.last.objectChanges.flatMap(({ object }) => (object?.kind === 'event' ? object.reason : []));
  }
}

/** Turns failover on for a running VM, and restores its snapshot. Returns the types of the commands that have changed something. */
export function playRunningChanges(): ReadonlySet<string> {
  const fenced = new RunningCluster();
  fenced.must(fenced.update({ failover: 'restart', maxLossSeconds: 900 }));
  fenced.must(fenced.confirm());

  const restored = new RunningCluster();
  const { name, uid } = restored.db;
  restored.run({ type: 'vmSnapshot', name });
  restored.run({ type: 'vmRestore', name, snapshot: restored.all('user')[0]?.id ?? '', restart: true });
  restored.report({ phase: 'stopped', pid: undefined });
  restored.run({ type: 'vmStoppedForRestore', hostId: 1, name, uid });
  return new Set([...fenced.effects, ...restored.effects]);
}
