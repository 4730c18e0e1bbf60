/**
 * The header names, upgrade protocols and paths of the client's requests. The names duplicate those of the API, whose
 * schemas are slow to load; a test compares them.
 */
import type { SlowWork } from '@n3x/core/api/route';
import { OPERATIONS, SLOW_OPERATIONS } from './operation-paths.ts';

/** Header with the client's own id of a changing request. */
export const REQUEST_ID_HEADER = 'n3x-request-id';
/** Header of an answer that names the trace of its request. */
export const TRACE_ID_HEADER = 'n3x-trace-id';
/** Header with the time, in ms, within which the server must answer. */
export const TIMEOUT_HEADER = 'n3x-timeout-ms';
/** Header that asks for the progress of a slow request, and has it in interim answers. */
export const PROGRESS_HEADER = 'n3x-progress';
/** Header of an answer: when the request's API key expires, if it is the key of a program. */
export const KEY_EXPIRES_HEADER = 'n3x-key-expires';
/** Protocol name of the `Upgrade` that opens a console. */
export const CONSOLE_UPGRADE = 'n3x-console';
/** Header of the answer that opens a console: `none` if the console is read-only. */
export const CONSOLE_INPUT_HEADER = 'n3x-console-input';
/** Header of the same answer: who else has the console open, separated by commas. */
export const CONSOLE_OTHERS_HEADER = 'n3x-console-others';
/** Protocol name of the `Upgrade` that opens a tunnel to a port of a guest. */
export const TUNNEL_UPGRADE = 'n3x-tunnel';
/** Protocol name of the `Upgrade` that opens a VNC console. */
export const SCREEN_UPGRADE = 'n3x-screen';
/** Header of the answer that opens a tunnel: since when the guest's process runs. */
export const GUEST_STARTED_HEADER = 'n3x-guest-started';

/** Operations that the client calls. */
export type ClientOperation = keyof typeof OPERATIONS;

/** Values of a query; undefined ones are left out. */
export type QueryValues = Readonly<Record<string, string | number | boolean | undefined>>;

/** Path and query of an operation, encoded. */
export function operationPath(
  operation: ClientOperation,
  params: Readonly<Record<string, string>> = {},
  query: QueryValues = {},
): string {
  const path = OPERATIONS[operation].path.replaceAll(/:([a-z]+)/g, (_, name: string) => {
    return encodeURIComponent(params[name] ?? '');
  });
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined) search.set(name, String(value));
  }
  return search.size === 0 ? path : `${path}?${search}`;
}

const SLOW_WORK: Partial<Record<ClientOperation, SlowWork>> = SLOW_OPERATIONS;

/** What makes an operation slow; undefined if it is not. */
export function slowWorkOf(operation: ClientOperation): SlowWork | undefined {
  return SLOW_WORK[operation];
}

/** Like {@link slowWorkOf}, for a request of which only the method and the path with its query are known. */
export function slowWorkAt(method: string, url: string): SlowWork | undefined {
  const steps = url.replace(/\?.*/s, '').split('/');
  const found = (Object.keys(SLOW_OPERATIONS) as ClientOperation[]).find((id) => {
    const pattern = OPERATIONS[id].path.split('/');
    const hasPath = pattern.length === steps.length && pattern.every((one, at) => one[0] === ':' || one === steps[at]);
    return hasPath && OPERATIONS[id].method === method;
  });
  return found && slowWorkOf(found);
}
