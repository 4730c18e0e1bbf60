/** Removes a host from its cluster and detects when it has left. */
import { request } from 'node:http';
import type { Duplex } from 'node:stream';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import type { Host } from '@n3x/core/model/host/host';
import type { RequestOptions } from '../api/calls/backend.ts';
import type { Member } from './member.ts';

/** Time between two checks, in ms. */
const POLL_MS = 100;
/** Time limit for a member's answer to one check, in ms. */
const ASK_MS = 2_000;
/**
 * Time in ms for which members must keep accepting and then cutting this host's connections, before this host concludes
 * that it was removed. A stopping member also cuts connections, but not for that long: it soon becomes unreachable, and
 * knows this host when it returns.
 */
const CUT_OFF_MS = 3_000;

/**
 * Another member's view of the leaving host:
 * - `gone`: the member has no record of the host.
 * - `there`: it answers anything else.
 * - `cut`: it closes the connection, as it does for all non-members.
 * - `unreached`: it cannot be reached, or does not answer in time.
 */
type Answer = 'gone' | 'there' | 'cut' | 'unreached';

/** Kinds of records that an empty cluster has. */
const EMPTY_CLUSTER_KINDS: ReadonlySet<string> = new Set(['cluster', 'host', 'token', 'event', 'request']);

/** The result of a removal. */
interface Removal {
  readonly changed: boolean;
  readonly index: number;
}

/** Resolves when the host `name` is out of the cluster. */
export async function removeHost(member: Member, name: string, options: RequestOptions): Promise<Removal> {
  const { changed, index, isOver } = await askToLeave(member, name, options);
  if (!isOver) await waitUntilOut(member, name, options.timeoutMs, options.signal);
  return { changed, index };
}

/** Resolves when this host may forget its cluster. */
export async function removeSelf(member: Member, options: RequestOptions): Promise<Removal> {
  const { leaderId, appliedIndex } = member.shell.status;
  // This host has joined but never heard from the others, so it has no part in the cluster yet.
  if (member.shell.state.cluster === undefined) return { changed: true, index: 0 };
  // A `leaderId` of 0 means that this host knows no leader.
  if (leaderId === 0 && (await wasRemovedMeanwhile(member))) return { changed: true, index: appliedIndex };
  return await removeHost(member, member.membership.name, options);
}

/**
 * Asks the cluster to remove a host. The only host of a cluster may not leave, with one exception: if the cluster is
 * empty, `isOver` is true, and the cluster ends with the host. That lets a user undo a `cluster init` on the wrong
 * host.
 */
async function askToLeave(
  { shell, membership }: Member,
  name: string,
  options: RequestOptions,
): Promise<Removal & { isOver: boolean }> {
  try {
    const { changed, index } = await shell.command({ type: 'hostLeave', name }, options);
    return { changed, index, isOver: false };
  } catch (error) {
    // This host leads and has just applied the refused command, so its state is the newest.
    const isRefused = error instanceof N3xError && error.code === ERROR_CODES.refused;
    const { state, status } = shell;
    if (!isRefused || status.leaderId !== membership.hostId || state.hostCount !== 1) throw error;
    for (const { kind } of state.objects()) if (!EMPTY_CLUSTER_KINDS.has(kind)) throw error;
    return { changed: true, index: status.appliedIndex, isOver: true };
  }
}

/**
 * Waits until the host has left the cluster, according to this host's state. The leaving host itself receives no more
 * updates afterwards, so it asks another member instead.
 */
async function waitUntilOut(member: Member, name: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  const { shell, membership } = member;
  const isSelf = name === membership.name;
  let cutSince: number | null = null;
  while (performance.now() < deadline && !signal.aborted) {
    if (shell.state.hostByName(name) === undefined) return;
    if (isSelf) {
      const answer = await askAll(member, name);
      if (answer === 'gone') return;
      cutSince = answer === 'cut' ? (cutSince ?? performance.now()) : null;
      if (cutSince !== null && performance.now() - cutSince >= CUT_OFF_MS) return;
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  throw new N3xError(
    ERROR_CODES.timeout,
    `host ${name} is leaving, but has not left the cluster yet: this needs a majority of the other servers; repeat the request to keep waiting`,
    { details: { outcome: 'unknown' } },
  );
}

/**
 * Whether the others removed this host while it was unreachable. Call it only while this host has no leader. It is true
 * if, for {@link CUT_OFF_MS}, all reachable members cut the connection, or a majority of the voters refuse this host.
 */
async function wasRemovedMeanwhile(member: Member): Promise<boolean> {
  const since = performance.now();
  for (;;) {
    // Even `gone` proves nothing here. A member that answers still accepts this host, and may merely not have its
    // record yet.
    if ((await askAll(member, member.membership.name)) !== 'cut') return false;
    if (performance.now() - since >= CUT_OFF_MS) return true;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * The other members' view of this host: `gone` or `there` if any of them says so, `cut` if all reachable ones cut the
 * connection.
 */
async function askAll(member: Member, name: string): Promise<Answer> {
  // The voters say that this host is no member. That outweighs any member with a stale state that still accepts it.
  if (member.takenOut) return 'cut';
  // Skip the members that have not heard of this host yet.
  const others = [...member.shell.state.hosts()].filter(
    ({ id }) => id !== member.membership.hostId && !member.unaware.has(id),
  );
  // Ask only a few hosts, and prefer reachable servers. In a large cluster, each further host would cost a new
  // connection.
  const rank = ({ settings, reachable }: Host): number => Number(settings.role === 'agent') * 2 + Number(!reachable);
  const asked = others.sort((a, b) => rank(a) - rank(b)).slice(0, DEFAULT_LOOP_OPTIONS.directHosts);
  const answers = await Promise.all(asked.map((host) => askMember(member, host.id, name)));
  for (const answer of ['gone', 'there', 'cut'] as const) if (answers.includes(answer)) return answer;
  return 'unreached';
}

/** Asks one member, through a tunnel to its API, whether its state has the host `name`. */
async function askMember(member: Member, hostId: number, name: string): Promise<Answer> {
  let tunnel: Duplex;
  try {
    tunnel = await member.tunnel(hostId);
  } catch {
    return 'unreached';
  }
  return new Promise((resolve) => {
    const path = `/v1/hosts/${name}?consistency=stale`;
    const httpRequest = request({
      createConnection: () => tunnel,
      path,
      headers: { host: 'n3x', connection: 'close' },
    });
    // Use our own timer: `setTimeout` of a request needs a net.Socket, and a tunnel is not one.
    const timer = setTimeout(() => {
      resolve('unreached');
      httpRequest.destroy();
    }, ASK_MS);
    httpRequest.on('response', (response) => {
      response.resume();
      response.on('end', () => resolve(response.statusCode === 404 ? 'gone' : 'there'));
      response.on('error', () => resolve('cut'));
    });
    httpRequest.on('error', () => resolve('cut'));
    httpRequest.on('close', () => {
      clearTimeout(timer);
      tunnel.destroy();
      resolve('cut');
    });
    httpRequest.end();
  });
}
