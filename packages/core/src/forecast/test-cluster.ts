/** Clusters for tests of forecasts. */
import { assert } from '../base/assert.ts';
import { applyConfState } from '../machine/apply.ts';
import { BOOTSTRAP_CONF_STATE } from '../machine/bootstrap.ts';
import { SampleCluster } from '../machine/sample.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';

/** A VM: its name, the id of its host, and its spec. */
export type Placed = readonly [string, number, Partial<VmSpecInput>?];

/** Hosts with 8 vcpu and 16 GiB each. The first three vote. */
export function clusterWith(hosts: number, vms: readonly Placed[]): SampleCluster {
  const cluster = new SampleCluster();
  const ids = Array.from({ length: hosts }, (_, at) => at + 1);
  for (const id of ids.slice(1)) cluster.join(`n${id}`);
  const group = { ...BOOTSTRAP_CONF_STATE, voters: ids.slice(0, 3), learners: ids.slice(3) };
  applyConfState(cluster.state, cluster.state.index + 1, group);
  for (const [name, hostId, spec] of vms) {
    for (const result of [cluster.create(name, spec), cluster.assign(name, hostId)]) {
      assert(result.ok, JSON.stringify(result));
    }
  }
  return cluster;
}
