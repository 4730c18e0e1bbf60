/**
 * `n3xd recover` on an old data directory, which n3xd refuses. A recovery makes a new cluster that all other hosts must
 * join, so these cases avoid it: the cluster's only voter upgrades in place, and any other host asks the hosts that run.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { mayLead, membersOf } from '@n3x/core/loop/peers';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { Assessment } from '@n3x/core/recovery/compare';
import { catchUp } from '../migrations/catch-up.ts';
import type { ClusterMembership } from '../store/identity.ts';
import { START_TEXT } from './assessment-text.ts';
import { stillAlive } from './still-alive.ts';
import { openStopped, type StoppedMember } from './stopped-host.ts';

const WITH_REPORTS =
  'stop n3xd on all hosts, run "n3xd recover inspect --output HOST.json" on each other one, and pass those files to this command';

/** Stores the only voter's state after its whole log, beside the old database. Returns the text for the user. */
export async function upgradeInPlace({ data, membership, replayed, report }: StoppedMember): Promise<string> {
  const { state, confStates } = replayed;
  // Other hosts may have further entries, which this one has sent but not stored. A later index and term replace them.
  const term = data.stored.hardState.term + 1;
  const meta = { index: state.index + 1, term, confState: confStates.at(-1) ?? data.stored.applied.confState };
  await data.changeCluster(membership, { meta, records: state.records() });
  await data.raiseFormat(COMMAND_FORMATS[0]);
  const others = report.hosts.filter(({ id }) => id !== membership.hostId).map(({ name }) => name);
  return (
    `Done. Cluster ${report.clusterName} is upgraded, with its whole log. The old data is kept in ${data.path}.\n${START_TEXT}` +
    (others.length === 0 ? '' : `  2. On each of ${others.join(', ')}: n3xd recover, then systemctl start n3xd\n`)
  );
}

/** The other hosts that may lead, by what this host knows. */
function possibleLeaders({
  membership,
  replayed: { state, confStates },
  data,
}: StoppedMember): ClusterMembership['peers'] {
  const conf = confStates.at(-1) ?? data.stored.applied.confState;
  return membersOf(state, conf)
    .filter(({ id }) => id !== membership.hostId && mayLead(state, conf, id))
    .map((peer) => ({ ...peer, addresses: [...peer.addresses] }));
}

/**
 * Continues with the cluster of the hosts that run, and returns the text for the user. Undefined if no server answers.
 * Otherwise it closes the member's directory. Throws `N3X_REFUSED` if that cluster cannot take this host.
 */
export async function followOthers(member: StoppedMember): Promise<string | undefined> {
  const { data, membership, replayed } = member;
  const peers = possibleLeaders(member);
  const alive = await stillAlive({ peerId: data.identity.peerId, privateKey: data.privateKey }, peers);
  if (alive.length === 0) return undefined;
  const names = alive.map(({ id }) => replayed.state.host(id)?.name).join(', ');
  await data.close();
  const outcome = await catchUp(data.path, membership, peers);
  const refusal = (message: string) => new N3xError(ERROR_CODES.refused, message, { details: { why: outcome.type } });
  switch (outcome.type) {
    case 'current':
      return `Done. The cluster runs on ${names}, and this host has caught up with it.\n${START_TEXT}`;
    case 'superseded':
      await awaitJoin(member, outcome.by);
      return (
        `Done. The cluster was recovered, and runs on ${replayed.state.host(outcome.by)?.name}. This host can join it now. The old data is kept in ${data.path}.\n` +
        '\nNext:\n  1. systemctl start n3xd, then n3xctl cluster join TOKEN, with a token from n3xctl token create there\n'
      );
    case 'oldCluster':
      throw refusal(
        `the cluster still runs in its old format on ${names}: ${WITH_REPORTS}. Or upgrade all hosts to n3x 0.5.0 first, which keeps the cluster running`,
      );
    case 'removed':
      throw refusal('this host was removed from its cluster: run "n3xd recover forget", and join with a new token');
    case 'noLeader':
      throw refusal(
        `n3xd runs on ${names}, but no leader has sent this host the log: if the cluster is upgraded, repeat this once it has a quorum, or run n3x 0.5.0 here until it has caught up. Otherwise ${WITH_REPORTS}`,
      );
  }
}

/**
 * Sets the database aside, and keeps the membership, so that a join keeps the host's fencing watchdog. The host has no log
 * any more, so it must not vote in its former cluster: it knows only the host `recovered`, which has left that.
 */
async function awaitJoin(member: StoppedMember, recovered: number): Promise<void> {
  const peers = possibleLeaders(member).filter(({ id }) => id === recovered);
  const data = await openStopped(member.data.path);
  try {
    await data.changeCluster({ ...member.membership, peers });
    await data.raiseFormat(COMMAND_FORMATS[0]);
  } finally {
    await data.close();
  }
}

/** Throws `N3X_REFUSED` if the hosts without a report may have more of the log. They may even run on, out of reach. */
export function refuseIfIncomplete({ mayBeLost, missing }: Assessment): void {
  if (!mayBeLost) return;
  const names = missing.map(({ name }) => name).join(', ');
  throw new N3xError(
    ERROR_CODES.refused,
    `nothing was changed: ${names} do not answer, and may have newer data. If the cluster is upgraded, repeat this when they are reachable. Otherwise ${WITH_REPORTS}. If they are gone for good, add --although-missing`,
    { details: { why: 'missing' } },
  );
}
