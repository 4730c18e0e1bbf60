/** Removes private values from the log of a build, which everybody may read who sees its VM or rollout. */
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { HIDDEN, hideLogins } from '@n3x/core/base/hidden';
import type { Owner } from '@n3x/core/model/vm/fields/private-values';
import type { Call } from './call.ts';

/** Nix quotes the numbered lines around an error, which may be the text of a module. */
const EXCERPT = /^((?:\p{Cc}\[[\d;]*m|[ \t])*\d+\| ).+/gmu;
/** Maximum length of a line that waits for its end. */
const LINE_MAX = 65_536;

/** Sends a log without the logins in URLs, and without quoted source code unless the caller may see that of `owner`. */
export async function sendBuildLog(
  { caller, reply }: Pick<Call, 'caller' | 'reply'>,
  log: Readable,
  owner?: Owner,
): Promise<void> {
  if (caller.seesPrivateOf(undefined) && caller.seesPrivateOf(owner)) return await pipeline(log, reply.raw);
  const shown = (lines: string): string =>
    caller.seesPrivateOf(owner) ? hideLogins(lines) : hideLogins(lines).replace(EXCERPT, `$1${HIDDEN}`);
  await pipeline(log, (chunks) => inLines(chunks, shown), reply.raw);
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
