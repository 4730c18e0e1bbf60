/** Reads the audit log of this host or of another one, in the name of a caller. */
import { lineOfProject } from '@n3x/core/access/project-audit';
import { type AuditProof, auditPageSchema, auditProofSchema } from '@n3x/core/api/audit-routes';
import { ROUTES, type RouteQuery, type RouteResult } from '@n3x/core/api/routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { Host } from '@n3x/core/model/host/host';
import type { ReadContext, Redactor } from '../../audit/search.ts';
import { Slots } from '../../base/slots.ts';
import { withDeadline } from '../../base/waiting.ts';
import type { Call } from '../calls/call.ts';
import { documentOf, firstAnswer } from '../calls/forward.ts';
import { openTunnel } from './vm-streams.ts';

/** The parts of a request that do not depend on its route. */
export type AuditCall = Pick<Call, 'backend' | 'caller' | 'request' | 'signal' | 'stateNow'>;

/** Time limits in ms: to reach a host or the leader, and for a host's next answer. A search may read all its files. */
const REACH_MS = 3_000;
const ANSWER_MS = 120_000;
const LINE_LENGTH_MAX = 16 * 1_048_576;

/** The permission to read the whole audit log. `because` is the hint in a refusal. */
const WHOLE_LOG_NEED = { action: 'cluster.audit', because: 'An owner reads the lines of one project, with --project' };

/**
 * Limits the concurrent searches of project owners, because a search holds a whole file in memory. Admins do not queue
 * behind them.
 */
const OWNERS_SEARCHES = new Slots(2);

/**
 * Requires the cluster-wide audit permission if the request names no project. The route has checked any other request.
 */
export function requireScope({ caller }: AuditCall, project: string | undefined): void {
  if (project === undefined) caller.require(WHOLE_LOG_NEED);
}

/**
 * Returns the filter that gives the caller's view of an audit line: the whole line, what concerns `project`, or
 * undefined.
 */
function lineFilterFor(call: AuditCall, project: string | undefined): Redactor {
  if (call.caller.allows(WHOLE_LOG_NEED)) return (line) => line;
  return (line) =>
    project === undefined ? undefined : lineOfProject(call.stateNow(), project, line, Date.parse(line.time));
}

/** Waits for everything that is committed, if there is a quorum. The log must be readable without one. */
export async function catchUp({ backend, signal }: AuditCall): Promise<void> {
  try {
    if (backend.withoutQuorumMs() === 0) await backend.readBarrier({ timeoutMs: REACH_MS, signal });
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
  }
}

/**
 * Returns what a reader of the audit files must know: the ids of the cluster and its predecessors, and the applied
 * index.
 */
function readingOf(call: AuditCall): ReadContext {
  const { id, recoveries = [] } = call.stateNow().cluster;
  const lineage = [...recoveries.map(({ fromClusterId }) => fromClusterId), id];
  return { lineage, index: () => call.stateNow().index, signal: call.signal };
}

/** Searches this host's audit log, and returns one page of lines. */
export async function localPage(
  call: AuditCall,
  query: RouteQuery<'getLocalAudit'>,
): Promise<RouteResult<'getLocalAudit'>> {
  const reading = readingOf(call);
  const { search } = await import('../../audit/search.ts');
  const run = () => search(call.backend.audit, { ...query, sight: lineFilterFor(call, query.project) }, reading);
  try {
    const found = call.caller.allows(WHOLE_LOG_NEED) ? run() : OWNERS_SEARCHES.run(run, call.signal);
    return await withDeadline(found, ANSWER_MS, 'the search', () => undefined);
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `cannot read the audit log: ${describeError(cause)}`);
  }
}

/**
 * Yields this host's proof of its audit log: where its files contradict their hash chain, and a digest of each change.
 * `GET /v1/audit/verify` compares it with those of the other hosts.
 */
export async function* localProof(call: AuditCall): AsyncGenerator<AuditProof> {
  await catchUp(call);
  const { prove } = await import('../../audit/proof.ts');
  yield* prove(call.backend.audit, readingOf(call));
}

/** Requests `path` from another host, and yields the JSON lines of its answer. */
async function* ask({ backend, request, signal }: AuditCall, host: Host, path: string): AsyncGenerator<unknown> {
  const tunnel = await openTunnel(backend, { type: 'there', hostId: host.id, hostName: host.name }, REACH_MS, '');
  try {
    const answer = await firstAnswer(tunnel, request, ANSWER_MS, { path });
    // This call throws the error that the answer contains.
    if (answer.statusCode !== 200) await documentOf(answer);
    const chunks = answer.setEncoding('utf8')[Symbol.asyncIterator]();
    let rest = '';
    for (;;) {
      const { done, value } = await withDeadline(
        chunks.next(),
        ANSWER_MS,
        `reading from host ${host.name}`,
        () => undefined,
      );
      signal.throwIfAborted();
      if (done === true) break;
      const lines = (rest + String(value)).split('\n');
      rest = lines.pop() ?? '';
      if (rest.length > LINE_LENGTH_MAX) throw new Error('its answer is too long');
      for (const line of lines) yield JSON.parse(line);
    }
    if (rest !== '') yield JSON.parse(rest);
  } finally {
    tunnel.destroy();
  }
}

/** Returns one page of audit lines from any host. Another host cannot put its own lines under a false host name. */
export async function pageOf(
  call: AuditCall,
  host: Host,
  query: RouteQuery<'getLocalAudit'>,
): Promise<RouteResult<'getLocalAudit'>> {
  if (host.id === call.backend.local().hostId) return await localPage(call, query);
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value !== undefined) search.set(name, String(value));
  for await (const document of ask(call, host, `${ROUTES.getLocalAudit.path}?${search}`)) {
    const page = auditPageSchema.parse(document);
    // Filter the lines again: the other host may not know yet that a role has ended, or that the project is a new one.
    const filterLine = lineFilterFor(call, query.project);
    const visibleLines = page.items
      .flatMap((line) => filterLine(line) ?? [])
      .filter(({ type }) => type !== 'change' || !query.withoutChanges);
    return {
      ...page,
      items: visibleLines.map((line) => (line.type === 'change' ? line : { ...line, host: host.name })),
    };
  }
  throw new Error('its answer is empty');
}

/** Yields the proof of any host's audit log; see {@link localProof}. */
export async function* proofOf(call: AuditCall, host: Host): AsyncGenerator<AuditProof> {
  if (host.id === call.backend.local().hostId) return yield* localProof(call);
  for await (const step of ask(call, host, ROUTES.getLocalAuditProof.path)) yield auditProofSchema.parse(step);
}
