/** Clusters that merge, for tests. */
import { assert } from '../../base/assert.ts';
import { reservedBy } from '../../model/cluster/merge.ts';
import type { HostRole } from '../../model/host/host.ts';
import { BOOTSTRAP_POSITION, bootstrapRecords } from '../bootstrap.ts';
import { commandSchema } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { SAMPLE_START_MS, type SampleCluster, sampleFacts, sampleSettings } from '../sample.ts';
import { ClusterState } from '../state/state.ts';
import { JudgedCluster } from '../test-judged.ts';
import { belongingsOf } from './belongings.ts';
import type { Belongings, MergeCommand } from './commands.ts';
import { indexesIn, Renumbering } from './renumbering.ts';

export const LONE_ID = 'fedcba9876543210'.repeat(2);
export const CREDENTIALS = { tokenId: 'f'.repeat(16), secretHash: 'ef'.repeat(32) } as const;

/** The first state of a cluster whose only host is `solo`. */
export function loneState(firstVmOrdinal = 5_000): ClusterState {
  const host = { name: 'solo', uid: 'solo', peerId: 'peer-solo', addresses: [] };
  const records = bootstrapRecords({
    clusterId: LONE_ID,
    clusterName: 'solo',
    atMs: SAMPLE_START_MS,
    macMask: 0xab_cdef,
    firstVmOrdinal,
    host: { ...host, settings: sampleSettings(), facts: sampleFacts() },
  });
  return ClusterState.fromRecords(BOOTSTRAP_POSITION.index, records);
}

export function loneCluster(firstVmOrdinal?: number): JudgedCluster {
  return new JudgedCluster(undefined, loneState(firstVmOrdinal));
}

/** Gets a token and a ticket. Returns the command that uses them, as the log has it, and the numbers that it will give. */
export function prepareMerge(target: SampleCluster, belongings: Belongings, role?: HostRole) {
  const { tokenId: id, secretHash } = CREDENTIALS;
  target.apply({ type: 'tokenCreate', id, secretHash, expiresAtMs: SAMPLE_START_MS + 1e9, ...(role && { role }) });
  const ticket = target.apply({ type: 'mergeReserve', ...CREDENTIALS }).index;
  for (const _ of indexesIn(belongings)) target.apply({ type: 'mergeReserve', ...CREDENTIALS, ticket });
  const { name, uid, peerId, addresses, settings, facts } = belongings.host;
  const applicant = { ...CREDENTIALS, name, uid, peerId, addresses, settings, facts };
  const sent = JSON.stringify({ type: 'hostMerge', ...applicant, ticket, belongings, sameSecrets: [] });
  const command = commandSchema.parse(JSON.parse(sent));
  const issued = target.state.table('token').get(id)?.ticket;
  assert(command.type === 'hostMerge' && issued !== undefined, 'the token has a ticket');
  return { command, renumbering: new Renumbering(belongings, reservedBy(issued)) };
}

/** Lets the only host of `lone` join `target`. */
export function mergeInto(
  target: SampleCluster,
  lone: SampleCluster,
  { role, ...changes }: Partial<MergeCommand<'hostMerge'>> & { role?: HostRole } = {},
): CommandResult {
  return target.apply({ ...prepareMerge(target, belongingsOf(lone.state, 1), role).command, ...changes });
}

/** The types of the commands that a merge needs. Throws if it fails. */
export function playMerge(): string[] {
  const lone = loneCluster();
  lone.create('web');
  assert(mergeInto(new JudgedCluster(), lone).ok, 'nothing collides');
  return ['mergeReserve', 'hostMerge'];
}
