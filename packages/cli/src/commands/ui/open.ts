/** `ui [PAGE]`: serves the web UI until the user interrupts. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Site } from '@n3x/serve/site';
import type { Context } from '../../invocation/context.ts';
import { codeOf } from '../../sdk/client/dialer.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { browserCommand, forwardingAdvice, launch } from '../../ui/browser.ts';
import { loadPage } from '../../ui/page-files.ts';
import { pagePath } from '../../ui/pages.ts';
import { serve, type UiServer } from '../../ui/server.ts';
import { CODE_LIFETIME_MS, Sessions } from '../../ui/sessions.ts';

export interface UiFlags {
  readonly port?: string;
  readonly open: boolean;
  readonly readOnly?: true;
}

const PORT_PROBLEMS: Readonly<Record<string, string>> = { EADDRINUSE: 'is in use', EACCES: 'needs root' };

/** Whether this is a background job, which the system would stop for reading its terminal. Only Linux can tell. */
function isInBackground(): boolean {
  if (process.platform !== 'linux') return false;
  // After the command's name, /proc/self/stat has the process group in field 3 and the terminal's foreground group in
  // field 6.
  const [, , group, , , foreground] = readFileSync('/proc/self/stat', 'latin1')
    .replace(/^.*\) /s, '')
    .split(' ');
  return group !== foreground;
}

/** Starts the web UI's server on 127.0.0.1. Throws `UsageError` if the port cannot be used. */
async function listen(context: Context, flags: UiFlags, sessions: Sessions): Promise<UiServer> {
  const port = flags.port === undefined ? 0 : parseWholeNumber('--port', flags.port, 0, 65_535);
  const { client, timeoutMs } = context;
  // Make one request first, so that a wrong API key or an ssh prompt appears in the terminal.
  await client.call('getVersion', { deadline: context.requestDeadline() });
  const about = {
    readOnly: flags.readOnly === true,
    context: context.saved?.name ?? null,
    project: context.chosenProject ?? null,
  };
  try {
    return await serve({ port, client, timeoutMs, sessions, about, site: new Site(await loadPage()) });
  } catch (error) {
    const problem = PORT_PROBLEMS[codeOf(error) ?? ''];
    if (problem === undefined) throw error;
    throw new UsageError(`--port: port ${port} ${problem}: choose another one, or leave --port out`);
  }
}

/** `ui [PAGE]` */
export async function open(context: Context, [page = '']: readonly string[], flags: UiFlags): Promise<void> {
  await openAt(context, pagePath(page, context.project), flags);
}

/** Serves the web UI. Prints one-time links to `path` on standard output, and advice on standard error. */
export async function openAt(context: Context, path: string, flags: UiFlags): Promise<void> {
  const { env, stdin, interrupted } = context.terminal;
  if (context.options.stale === true) throw new UsageError('--stale has no effect on the web UI: leave it out');
  const sessions = new Sessions();
  const { port, close } = await listen(context, flags, sessions);
  // Each link has a new one-time code. Its lifetime depends on whether the link is printed or passed to the browser.
  const link = (use: keyof typeof CODE_LIFETIME_MS) => `http://127.0.0.1:${port}${path}#code=${sessions.newCode(use)}`;
  const print = (): Promise<void> => {
    const url = link('printed');
    return context.showItem({ url, port, expiresAtMs: Date.now() + CODE_LIFETIME_MS.printed }, () => `${url}\n`);
  };
  const say = (text: string): void => {
    if (!context.quiet && !context.structured) context.note(text);
  };
  try {
    const browser = browserCommand(env);
    context.announceCluster();
    if (browser !== undefined && flags.open) {
      say('Opening the web UI in your browser. You can also use this link:');
      launch(browser, link('launched'), env, () => say(`${browser[0]} could not open the web UI: use the link above.`));
    } else say('Open this link in your browser:');
    await print();
    if (browser === undefined) say(forwardingAdvice(env, port));
    say(
      `The link works once, within ${CODE_LIFETIME_MS.printed / 60_000} minutes. Enter prints a new one. Ctrl-C stops the web UI.`,
    );
    stdin.on('error', () => stdin.destroy());
    if (stdin.isTTY !== true || !isInBackground()) {
      stdin.on('data', (typed: Buffer | string) => {
        if (typed.includes('\n')) void print();
      });
    }
    if (!interrupted.aborted) await once(interrupted, 'abort');
  } finally {
    stdin.destroy();
    await close();
  }
}
