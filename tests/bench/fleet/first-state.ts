/** The state with which a fleet begins. Each agent has one VM that needs its lease. */
import { join } from 'node:path';
import { openStore } from '@n3x/agent/store/level-store';
import { createIdentity, identityToBytes } from '@n3x/agent/transport/identity';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster } from '@n3x/core/machine/sample';
import { STATE_LIMITS } from '@n3x/core/machine/state/history';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { Cluster } from '../../e2e/cluster.ts';
import type { FleetOrder } from './messages.ts';

/** Adds the agents to the stores of the stopped servers. With real joins, this machine would apply each one 1,000 times. */
export async function addAgents(cluster: Cluster, count: number, command?: Command): Promise<FleetOrder> {
  const stores = await Promise.all(
    cluster.hosts.map((host) => openStore(join(host.dataDirectory, 'db'), { onStored: () => undefined })),
  );
  const [first] = await Promise.all(stores.map((store) => store.load()));
  if (first === undefined) throw new Error('there is no server');
  const sample = new SampleCluster(STATE_LIMITS, ClusterState.fromRecords(first.applied.index, first.records));
  const { state } = sample;
  const agents: FleetOrder['agents'][number][] = [];
  for (let number = 0; number < count; number++) {
    sample.join(`a${number}`, { settings: { role: 'agent' } });
    const host = state.hostByName(`a${number}`);
    const identity = await createIdentity();
    if (host === undefined) throw new Error(`agent ${number} was refused`);
    state.put({ ...host, peerId: identity.peerId, reachable: true });
    agents.push({ hostId: host.id, key: identityToBytes(identity) });
  }
  const confState = { ...first.applied.confState, learners: agents.map(({ hostId }) => hostId) };
  sample.members([...confState.voters], confState.learners);
  for (const { hostId } of agents) {
    sample.create(`vm-${hostId}`, { source: { kind: 'inline' } });
    if (!sample.assign(`vm-${hostId}`, hostId).ok) throw new Error(`host ${hostId} takes no VM`);
  }
  if (command !== undefined && !sample.apply(command).ok) throw new Error(`${command.type} was refused`);
  const meta = { index: state.index, term: first.hardState.term + 1, confState };
  const records = [...state.records()].filter(([key]) => !/^(event|request|token)\//.test(key));
  for (const store of stores) {
    await store.wipe();
    await store.initialise({ meta, records });
    await store.close();
  }
  const hardState = { term: meta.term, vote: 0, commit: meta.index };
  const stored = { hardState, compacted: meta, applied: meta, entries: [], records: new Map(records) };
  return { clusterId: state.cluster?.id ?? '', stored, agents };
}
