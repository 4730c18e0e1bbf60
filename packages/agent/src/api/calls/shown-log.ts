/** Removes private values from the log of a build, which everybody may read who sees its VM or rollout. */
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { HIDDEN, hideLogins } from '@n3x/core/base/hidden';
import type { Owner } from '@n3x/core/model/vm/fields/private-values';
import type { Caller } from '../../access/caller.ts';
import type { Reply } from './exchange.ts';

/** Nix quotes the numbered lines around an error, which may be the text of a module. */
const EXCERPT = /^((?:\p{Cc}\[[\d;]*m|[ \t])*\d+\| ).+/gmu;
/** Maximum length of a line that waits for its end. */
const LINE_MAX = 65_536;

/** Sends a log without the logins in URLs, and without quoted source code unless the caller may see that of `owner`. */
export async function sendBuildLog(
  { caller, reply }: { readonly caller: Caller; readonly reply: Reply },
  log: Readable,
  owner?: Owner,
): Promise<void> {
  if (caller.seesPrivateOf(undefined) && caller.seesPrivateOf(owner)) return await pipeline(log, reply.raw);
  const shown = (lines: string): string =>
    caller.seesPrivateOf(owner) ? hideLogins(lines) : withoutPrivateText(lines);
  await pipeline(log, (chunks) => inLines(chunks, shown), reply.raw);
}

/** Hides the logins and the quoted source code in whole lines of Nix. */
export function withoutPrivateText(lines: string): string {
  return hideLogins(lines).replace(EXCERPT, `$1${HIDDEN}`);
}

/** Passes a log through `shown` in whole lines, because a chunk may end in the middle of a password. */
async function* inLines(
  log: AsyncIterable<Uint8Array | string>,
  shown: (lines: string) => string,
): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of log) {
    rest += typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true });
    const end = rest.length > LINE_MAX && !rest.includes('\n') ? rest.length : rest.lastIndexOf('\n') + 1;
    if (end > 0) yield shown(rest.slice(0, end));
    rest = rest.slice(end);
  }
  if (rest !== '') yield shown(rest);
}
