/** For tests: VMs with volumes, and the reports that their hosts and the leader would send about them. */
import { assert } from '@n3x/core/base/assert';
import { vmVolumes } from '@n3x/core/model/vm';
import type { guarded } from './test-access.ts';

function exists<T>(value: T | undefined, what: string): T {
  assert(value !== undefined, what);
  return value;
}

/** Gives every host of `lab` a pool with instant snapshots. */
export function withData(lab: Awaited<ReturnType<typeof guarded>>) {
  const state = exists(lab.cluster.state ?? undefined, 'the cluster exists');
  const can = { backend: 'xfs', snapshots: 'instant', changes: true } as const;
  for (const { id: hostId, addresses, settings, facts } of [...state.hosts()]) {
    lab.must({
      ...{ type: 'hostReport', hostId, addresses },
      settings: { ...settings, pools: [{ name: 'default', path: '/pool', reserveMib: 0 }] },
      facts: { ...exists(facts, 'the host has facts'), pools: [{ name: 'default', sizeMib: 1024, can }] },
    });
  }
  const vmOf = (name: string) => exists(state.vm(name), `${name} exists`);
  const uidsOf = (name: string): string[] => vmVolumes(vmOf(name)).map(({ uid }) => uid);
  const placed = (name: string) => {
    const { uid, assignment } = vmOf(name);
    return { name, uid, ...exists(assignment ?? undefined, `${name} has a host`) };
  };
  /** Reports the snapshot of the last entry as taken. */
  const taken = (id = `s${state.index}`): string => {
    lab.must({ type: 'snapshotTaken', hostId: 1, id, moment: { atMs: Date.now(), consistency: 'running' } });
    return id;
  };
  return {
    state,
    placed,
    taken,
    /** Creates a VM on n1 with its volumes. Returns the uid of the first. */
    vm(name: string, names = ['data'], spec = {}): string {
      const volumes = names.map((one) => ({ name: one, sizeMib: 64 }));
      lab.vm(name, { source: { kind: 'inline', volumes }, ...spec }, 1);
      lab.must({ type: 'volumesCreated', ...placed(name), volumes: uidsOf(name) });
      return uidsOf(name)[0] ?? '';
    },
    /** Stops a VM, and lets its host confirm that. */
    stop(name: string): void {
      lab.must({ type: 'vmSetPower', name, power: 'stopped' });
      const { hostId, ...which } = placed(name);
      const { status, generation: observedGeneration } = vmOf(name);
      const reports = [{ ...which, status: { ...status, phase: 'stopped' as const, observedGeneration } }];
      lab.must({ type: 'vmReport', hostId, reports });
    },
    /** Takes a user's snapshot of all volumes of a VM. Returns its id. */
    snapshot(name: string, as: string): string {
      lab.must({ type: 'vmSnapshot', name, as });
      return taken();
    },
    /** Makes a replica on n2, or lets n2 report a problem with it. Returns its id. */
    replica(name: string, problem?: string): string {
      lab.must({ type: 'vmReplicate', name, uid: vmOf(name).uid, hostIds: [2] });
      lab.must({ type: 'snapshotDue', purpose: 'replica', uid: uidsOf(name)[0] ?? '', after: state.index });
      const id = taken();
      lab.must({ type: 'snapshotFetched', hostId: 2, id, since: state.index, ...(problem && { problem }) });
      return id;
    },
  };
}
