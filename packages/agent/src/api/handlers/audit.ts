/** Handlers for the audit log. The code that reads the log is loaded by the first request. */

import { pipeline } from 'node:stream/promises';
import { ACTIONS, actionName } from '@n3x/core/access/actions';
import type { Route } from '@n3x/core/api/route';
import { ROUTES, type RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import { OPERATIONS } from '@n3x/core/model/user/audit-operations';
import type { Call } from '../calls/call.ts';
import { localPage, localProof, proofOf, requireScope } from './audit-hosts.ts';

/** Time in ms between two keep-alive lines. */
const KEEP_ALIVE_MS = 5_000;

async function sendLines({ reply }: Pick<Call, 'reply'>, lines: AsyncIterable<unknown>): Promise<void> {
  reply.raw.writeHead(200, {
    'content-type': 'application/x-ndjson',
    'cache-control': 'no-store',
    'x-accel-buffering': 'no',
  });
  reply.raw.flushHeaders();
  await pipeline(async function* () {
    for await (const line of lines) yield `${JSON.stringify(line)}\n`;
  }, reply.raw);
}

/** Throws `N3X_INVALID` for an unknown action. Otherwise a typo would look as if nobody had done that action. */
function requireAction(action: string): void {
  const ofRoutes = Object.values<Route>(ROUTES).map(({ access }) => actionName(access));
  // Both whole actions, such as `vm.create`, and their first parts, such as `vm`, are valid.
  const whole = [...ACTIONS.keys(), ...ofRoutes, ...Object.keys(OPERATIONS), 'host.join'];
  const known = new Set(whole.flatMap((one) => [one, one.replace(/\..*/, '')]));
  if (known.has(action)) return;
  const near = nearest(action, known);
  const hint = near === undefined ? 'write for example vm.create, or vm' : `did you mean ${near}?`;
  throw new N3xError('N3X_INVALID', `action: ${JSON.stringify(action)} is not an action: ${hint}`);
}

/** `GET /v1/audit` */
export async function getAudit(call: Call<'getAudit'>): Promise<void> {
  // This call throws if the host belongs to no cluster.
  call.stateNow();
  requireScope(call, call.query.project);
  if (call.query.action !== undefined) requireAction(call.query.action);
  const { mergedLines } = await import('./audit-merge.ts');
  const { raw } = call.reply;
  if (raw.destroyed) return;
  const alive = setInterval(() => {
    if (!raw.writableEnded && !raw.writableNeedDrain) raw.write('{"type":"alive"}\n');
  }, KEEP_ALIVE_MS);
  try {
    await sendLines(call, mergedLines(call, call.query));
  } finally {
    clearInterval(alive);
  }
}

/** `GET /v1/local/audit/proof` */
export async function getLocalAuditProof(call: Call<'getLocalAuditProof'>): Promise<void> {
  // This call throws if the host belongs to no cluster.
  call.stateNow();
  await sendLines(call, localProof(call));
}

/** `GET /v1/local/audit` */
function getLocalAudit(call: Call<'getLocalAudit'>): Promise<RouteResult<'getLocalAudit'>> {
  requireScope(call, call.query.project);
  return localPage(call, call.query);
}

/** `GET /v1/audit/verify` */
async function verifyAudit(call: Call<'verifyAudit'>): Promise<RouteResult<'verifyAudit'>> {
  const { compare } = await import('../../audit/compare.ts');
  const hosts = await compare(new Map([...call.stateNow().hosts()].map((host) => [host.name, proofOf(call, host)])));
  call.caller.recheck();
  return { ok: hosts.every(({ unreached, problems }) => unreached === undefined && problems.length === 0), hosts };
}

/** Handlers of the audit log that answer one document, by operation id. */
export const AUDIT_HANDLERS = { getLocalAudit, verifyAudit };
