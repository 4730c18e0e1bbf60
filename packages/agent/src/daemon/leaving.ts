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

/** Another member's view of the leaving host. A member cuts the connections of all non-members. */
type Answer = 'gone' | 'there' | 'cut' | 'unreached';

/** Kinds of records that an empty cluster has. */
const OF_EMPTY_CLUSTER: ReadonlySet<string> = new Set(['cluster', 'host', 'token', 'event', 'request']);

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
  // It has joined but never heard from the others, so it has no part in the cluster yet.
  if (member.shell.state.cluster === undefined) return { changed: true, index: 0 };
  if (leaderId === 0 && (await wasTakenOut(member))) return { changed: true, index: appliedIndex };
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
    for (const { kind } of state.objects()) if (!OF_EMPTY_CLUSTER.has(kind)) throw error;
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
 * Whether the others removed this host while it was unreachable. Only for a host without a leader: every reachable
 * member must cut its connections repeatedly, and none may still know it, unless most voters refuse this host.
 */
async function wasTakenOut(member: Member): Promise<boolean> {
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
  // The stale state of a member that still accepts this host does not count against the voters.
  if (member.takenOut) return 'cut';
  const others = [...member.shell.state.hosts()].filter(
    ({ id }) => id !== member.membership.hostId && !member.unaware.has(id),
  );
  // Ask only a few hosts, and prefer reachable servers. In a large cluster, each further host would cost a new
  // connection.
  const rank = ({ settings, reachable }: Host): number => Number(settings.role === 'agent') * 2 + Number(!reachable);
  const asked = others.sort((a, b) => rank(a) - rank(b)).slice(0, DEFAULT_LOOP_OPTIONS.directHosts);
  const answers = await Promise.all(asked.map((host) => ask(member, host.id, name)));
  for (const answer of ['gone', 'there', 'cut'] as const) if (answers.includes(answer)) return answer;
  return 'unreached';
}

async function ask(member: Member, hostId: number, name: string): Promise<Answer> {
  let tunnel: Duplex;
  try {
    tunnel = await member.tunnel(hostId);
  } catch {
    return 'unreached';
  }
  return new Promise((resolve) => {
    const path = `/v1/hosts/${name}?consistency=stale`;
    const asked = request({ createConnection: () => tunnel, path, headers: { host: 'n3x', connection: 'close' } });
    // Use our own timer: `setTimeout` of a request needs a net.Socket, and a tunnel is not one.
    const timer = setTimeout(() => {
      resolve('unreached');
      asked.destroy();
    }, ASK_MS);
    asked.on('response', (response) => {
      response.resume();
      response.on('end', () => resolve(response.statusCode === 404 ? 'gone' : 'there'));
      response.on('error', () => resolve('cut'));
    });
    asked.on('error', () => resolve('cut'));
    asked.on('close', () => {
      clearTimeout(timer);
      tunnel.destroy();
      resolve('cut');
    });
    asked.end();
  });
}
