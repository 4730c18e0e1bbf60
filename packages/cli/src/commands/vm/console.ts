/** `vm console`: attaches the terminal to a VM's serial console. */
import type { Duplex } from 'node:stream';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { CONSOLE_INPUT_HEADER, CONSOLE_OTHERS_HEADER, CONSOLE_UPGRADE } from '../../sdk/operations/operations.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { LentScreen } from '../../terminal/lent-screen.ts';

/** Ctrl-], which detaches. */
const ESCAPE = 0x1d;

type End = 'detached' | 'closed' | 'interrupted' | 'timedOut';

/**
 * `vm console NAME`. On a terminal, every key goes to the guest, including Ctrl-C. Ctrl-] detaches, also as a byte
 * in piped input. The console stays open after piped input ends, because the guest's answer comes later.
 */
export async function attach(context: Context, [name = '']: readonly string[]): Promise<void> {
  const { stdin, stdout, interrupted } = context.terminal;
  const timeLimit = context.timeoutMs === undefined ? undefined : new Deadline(context.timeoutMs).signal();
  const signal = timeLimit === undefined ? interrupted : AbortSignal.any([interrupted, timeLimit.signal]);
  const options = { params: { name }, signal };
  const opened = await context.client.upgrade('openVmConsole', CONSOLE_UPGRADE, options);
  const readOnly = opened.headers[CONSOLE_INPUT_HEADER] === 'none';
  if (!context.quiet) {
    const input = readOnly ? 'the console of this VM is read-only' : `attached to vm ${name}`;
    context.note(`n3xctl: ${input}; Ctrl-] detaches`);
    const others = opened.headers[CONSOLE_OTHERS_HEADER];
    if (others !== undefined) context.note(`n3xctl: you share this console with: ${printable(String(others))}`);
    if (!readOnly && stdout.rows && stdout.columns)
      context.note(
        `n3xctl: to fit the guest to this window, run there: stty rows ${stdout.rows} cols ${stdout.columns}`,
      );
  }
  const raw = stdin.isTTY === true && stdin.setRawMode !== undefined;
  // Programs move the cursor down with a bare LF. A read-only console may come from the journal, whose lines lack the CR.
  if (raw) stdin.setRawMode?.(readOnly || 'io');
  const screen = stdout.isTTY === true ? new LentScreen() : undefined;
  let end: End;
  try {
    end = await relay(context, opened.stream, { readOnly, screen }, signal, timeLimit?.signal);
  } finally {
    if (screen !== undefined) stdout.write(screen.restore());
    if (raw) stdin.setRawMode?.(false);
    stdin.destroy();
    opened.stream.destroy();
    timeLimit?.stop();
  }
  if (end === 'closed') await throwIfRevoked(context.client, { action: 'vm.console', name });
  if (end === 'timedOut') {
    throw new CommandFailure(ERROR_CODES.timeout, `detached after ${context.options.timeout} (--timeout)`);
  }
  if (!context.quiet && end !== 'interrupted') {
    context.note(end === 'detached' ? '\nn3xctl: detached' : `\nn3xctl: the console of vm ${name} was closed`);
  }
}

/**
 * Relays bytes in both directions until the user detaches, the console closes or `signal` aborts. Returns which
 * happened.
 */
function relay(
  context: Context,
  guestConsole: Duplex,
  { readOnly, screen }: { readonly readOnly: boolean; readonly screen: LentScreen | undefined },
  signal: AbortSignal,
  timeLimit: AbortSignal | undefined,
): Promise<End> {
  const { stdin, stdout } = context.terminal;
  return new Promise((resolve) => {
    const finish = (end: End) => {
      stdin.removeListener('data', onInput);
      signal.removeEventListener('abort', onAbort);
      resolve(end);
    };
    const onAbort = () => finish(timeLimit?.aborted === true ? 'timedOut' : 'interrupted');
    const onInput = (chunk: Buffer | string) => {
      const bytes = Buffer.from(chunk);
      const escapeAt = bytes.indexOf(ESCAPE);
      const sent = escapeAt === -1 ? bytes : bytes.subarray(0, escapeAt);
      if (!readOnly && sent.length > 0 && !guestConsole.write(sent)) {
        stdin.pause();
        guestConsole.once('drain', () => stdin.resume());
      }
      if (escapeAt !== -1) {
        // Flush what was typed before Ctrl-].
        if (readOnly || sent.length === 0) finish('detached');
        else guestConsole.write(Buffer.alloc(0), () => finish('detached'));
      }
    };
    guestConsole.on('data', (chunk: Buffer) => {
      if (stdout.write(screen?.show(chunk) ?? chunk)) return;
      guestConsole.pause();
      stdout.once('drain', () => guestConsole.resume());
    });
    guestConsole.once('end', () => finish('closed'));
    guestConsole.once('close', () => finish('closed'));
    // 'close' follows every error, and ends the console.
    guestConsole.on('error', () => guestConsole.destroy());
    signal.addEventListener('abort', onAbort);
    stdin.on('data', onInput);
    if (signal.aborted) onAbort();
  });
}
