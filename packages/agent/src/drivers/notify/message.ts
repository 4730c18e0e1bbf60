/**
 * Formats the title, the text and the webhook document of a notification. A notification has notices. Each says that
 * one warning began or ended, or is a test. The messages of warnings are untrusted: they may contain any text from
 * users and guests.
 */
import type { Notice } from '@n3x/core/model/channel/channel';
import type { NotifyAction } from '@n3x/core/ports/notify';

/** Maximum size of a short text. ntfy turns a message of 4096 bytes into an attachment. */
const SHORT_BYTES = 3_500;

function countNotices({ notices }: NotifyAction, event: Notice['event']): number {
  return notices.filter((notice) => notice.event === event).length;
}

/** One line of printable ASCII, for headers. It has names and codes, and no message. */
export function titleOf(action: NotifyAction): string {
  const began = countNotices(action, 'began');
  const ended = countNotices(action, 'ended');
  const { warning } = action.notices.find((notice) => notice.warning !== undefined) ?? {};
  const warnings = (count: number): string => `${count} warning${count === 1 ? '' : 's'}`;
  const parts = [began > 0 && `${warnings(began)} began`, ended > 0 && `${warnings(ended)} ended`];
  const singleWarningText =
    warning && `${warning.code} of ${warning.kind} ${warning.name}${ended > 0 ? ' has ended' : ''}`;
  // Several warnings are counted, a single one is named, and a notification without any is a test.
  const what = began + ended > 1 ? parts.filter(Boolean).join(', ') : (singleWarningText ?? 'test message');
  return `n3x ${action.cluster.name}: ${what}`.replaceAll(/[^ -~]/g, '?');
}

function lineOf({ event, warning }: Notice, channel: string): string {
  if (warning === undefined) return `This is a test of channel ${channel}.`;
  const { severity, code, kind, name, message } = warning;
  const line = `${event === 'ended' ? 'ended' : severity}: ${code} of ${kind} ${name}: ${message}`;
  return line.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ').toWellFormed();
}

/**
 * Returns one line for each notice. With `isShort`, it stops at `SHORT_BYTES`, and a last line counts the omitted
 * notices.
 */
export function textOf({ notices, dropped, channel }: NotifyAction, isShort = false): string {
  const lines = dropped === 0 ? [] : [`${dropped} older notices were dropped: see "n3xctl cluster status"`];
  let bytes = 0;
  for (const [at, notice] of notices.entries()) {
    const line = lineOf(notice, channel);
    bytes += Buffer.byteLength(line) + 1;
    if (isShort && bytes > SHORT_BYTES) {
      lines.push(`and ${notices.length - at} more: see "n3xctl cluster status"`);
      break;
    }
    lines.push(line);
  }
  return lines.join('\n');
}

/** The JSON document for a webhook. A notice that is sent again keeps its `id`. */
export function documentOf(action: NotifyAction): object {
  const { cluster, channel, dropped } = action;
  const notices = action.notices.map(({ index, event, atMs, warning }) => {
    return { id: `${index}/${warning?.key ?? event}`, event, atMs, ...warning };
  });
  return { cluster, channel, title: titleOf(action), message: textOf(action, true), notices, dropped };
}
