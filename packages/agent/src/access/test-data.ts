/** For tests: VMs with volumes, and the reports that their hosts and the leader would send about them. */
import { allVolumes } from '@n3x/core/access/data-needs';
import { assert } from '@n3x/core/base/assert';
import { planSets } from '@n3x/core/control/vm-sets';
import type { Command } from '@n3x/core/machine/command';
import { isNeeded } from '@n3x/core/machine/snapshot/keeping';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isPending } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { TestCluster } from '../api/test-cluster.ts';
import type { guarded } from './test-access.ts';

function exists<T>(value: T | undefined, what: string): T {
  assert(value !== undefined, what);
  return value;
}

/** Gives every host of `lab` a pool with instant snapshots. */
export function withData(lab: Awaited<ReturnType<typeof guarded>>, sizeMib = 1024) {
  const state = exists(lab.cluster.state ?? undefined, 'the cluster exists');
  const can = { backend: 'xfs', snapshots: 'instant', changes: true } as const;
  for (const { id: hostId, addresses, settings, facts } of [...state.hosts()]) {
    lab.must({
      type: 'hostReport',
      hostId,
      addresses,
      settings: { ...settings, pools: [{ name: 'default', path: '/pool', reserveMib: 0 }] },
      facts: { ...exists(facts, 'the host has facts'), pools: [{ name: 'default', sizeMib, can }] },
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

/** What the scheduler and n1 would do next about a VM. */
function nextOfVm(vm: Vm): Command[] {
  const { name, uid, assignment, status, generation, power } = vm;
  if (assignment === null) return [{ type: 'vmAssign', name, uid, hostId: 1, baseIndex: vm.modifiedIndex }];
  if (vm.deleting) return [{ type: 'vmRemoved', name, uid, ...assignment }];
  const volumes = vmVolumes(vm).flatMap((one) => (one.created ? [] : one.uid));
  if (volumes.length > 0) return [{ type: 'volumesCreated', name, uid, ...assignment, volumes }];
  if (status.observedGeneration === generation && status.phase === power) return [];
  const report = {
    name,
    uid,
    epoch: assignment.epoch,
    status: { ...status, phase: power, observedGeneration: generation },
  };
  return [{ type: 'vmReport', hostId: assignment.hostId, reports: [report] }];
}

function nextOfData(state: ClusterState): Command[] {
  const ofVolumes = [...allVolumes(state)].flatMap(({ volume }): Command[] => {
    const { uid, sizeMib, origin, growing } = volume;
    if ('deleting' in volume) return [{ type: 'volumeRemoved', hostId: 1, uid }];
    if (origin !== undefined) return [{ type: 'volumeRestored', hostId: 1, uid }];
    return growing === true ? [{ type: 'volumeGrown', hostId: 1, uid, sizeMib }] : [];
  });
  const moment = { atMs: Date.now(), consistency: 'running' } as const;
  const ofSnapshots = [...state.table('snapshot').all()].flatMap((snapshot): Command[] => {
    if (isPending(snapshot)) return [{ type: 'snapshotTaken', hostId: 1, id: snapshot.id, moment }];
    return isNeeded(state, snapshot) ? [] : [{ type: 'snapshotExpire', id: snapshot.id }];
  });
  return [...ofVolumes, ...ofSnapshots];
}

/** Lets sets, the leader and n1 work until nothing changes. All VMs go to n1. */
export function settle(cluster: TestCluster): void {
  const state = exists(cluster.state ?? undefined, 'the cluster exists');
  for (let round = 0; round < 50; round++) {
    const steps = planSets(state).flatMap((decision) => (decision.type === 'command' ? [decision.command] : []));
    const results = [...steps, ...[...state.vms()].flatMap(nextOfVm), ...nextOfData(state)].map((one) =>
      cluster.apply(one),
    );
    if (!results.some((result) => result.ok && result.changed)) return;
  }
  throw new Error('the cluster does not come to rest');
}
