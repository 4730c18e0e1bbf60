/** Collects what the only host of a cluster brings to another, from the state of its own. */
import { ERROR_CODES, N3xError } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { RESERVED_MAX } from '../../model/cluster/merge.ts';
import { nameOf, type Subject } from '../../model/object.ts';
import type { SubjectKind, Subjects } from '../../model/object-kinds.ts';
import { encodeValue } from '../state/record-codec.ts';
import type { ClusterState } from '../state/state.ts';
import { clip } from '../state/transaction.ts';
import { BELONGINGS_BYTES_MAX, type Belongings } from './commands.ts';
import { fateOf } from './fates.ts';
import { indexesIn } from './renumbering.ts';
import { usesAllocation } from './vms.ts';

/** Maximum number of things that the text about those left behind names. */
const NAMED_MAX = 8;

/** The kind and the name of an object, as a user calls them. */
export function objectText<Kind extends SubjectKind>(kind: Kind, object: Subjects[Kind]): string {
  return `${fateOf(kind).noun} ${nameOf(kind, object)}`;
}

function obstacleOf<Kind extends SubjectKind>(state: ClusterState, kind: Kind, object: Subjects[Kind]) {
  const obstacle = fateOf(kind).obstacle?.(state, object);
  return obstacle ? `${objectText(kind, object)} ${obstacle}` : undefined;
}

function leftBehindText({ settings, recoveryRecipient }: Cluster, missed: readonly Subject[]): string | undefined {
  const things = [
    ...(settings.address ? [`the virtual IP ${settings.address}`] : []),
    ...(recoveryRecipient === undefined ? [] : ['the recovery key']),
    // Keys are many, and their ids say little.
    ...missed.filter(({ kind }) => kind !== 'key').map((one) => objectText(one.kind, one)),
    ...(missed.some(({ kind }) => kind === 'key') ? ['all logins and API keys'] : []),
  ];
  return things.length === 0 ? undefined : clip(firstFew(things, NAMED_MAX), 512);
}

/**
 * The belongings of a host. Throws `N3X_ALREADY_MEMBER` if its cluster has other hosts, and `N3X_REFUSED` if something
 * cannot come along now.
 */
export function belongingsOf(state: ClusterState, hostId: number): Belongings {
  const { cluster } = state;
  const host = state.host(hostId);
  if (cluster === undefined || host === undefined || state.hostCount > 1) {
    const message = 'this host shares its cluster with others: leave it first with `n3xctl cluster leave`';
    throw new N3xError(ERROR_CODES.alreadyMember, message);
  }
  const refusal = (why: string) => new N3xError(ERROR_CODES.refused, `host ${host.name} cannot join yet: ${why}`);
  const all = [...state.objects()].filter(
    (one) => one.kind !== 'event' && one.kind !== 'request' && one.kind !== 'address',
  );
  for (const object of all) {
    const obstacle = obstacleOf(state, object.kind, object);
    if (obstacle !== undefined) throw refusal(obstacle);
  }
  // The guests that cannot change their vsock ids and ports come first, so that no other takes these.
  const rank = (one: Subject) => Number(one.kind !== 'vm' || !usesAllocation(one));
  const objects = all.filter(({ kind }) => typeof fateOf(kind).bring === 'function').sort((a, b) => rank(a) - rank(b));
  const leftBehind = leftBehindText(
    cluster,
    all.filter(({ kind }) => fateOf(kind).bring === 'missed'),
  );
  const belongings = { cluster, host, lastIndex: state.index, objects, ...(leftBehind && { leftBehind }) };
  const bytes = encodeValue(JSON.stringify(belongings)).length;
  if (bytes > BELONGINGS_BYTES_MAX || indexesIn(belongings).length > RESERVED_MAX) {
    const wayOut = 'delete old snapshots or large secrets, or let the smaller cluster join this one';
    throw refusal(`it has more than one join can bring (${objects.length} objects, ${bytes} bytes): ${wayOut}`);
  }
  return belongings;
}
