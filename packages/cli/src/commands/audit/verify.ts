/** `audit verify`: checks that no host has altered its audit log, and prints the result for each host. */
import type { AuditVerdict } from '@n3x/core/api/audit-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { gapText, parseSanitised } from '../../sdk/texts/audit-lines.ts';

const isReached = ({ unreached }: AuditVerdict): boolean => unreached === undefined;

const COLUMNS: readonly Column<AuditVerdict>[] = [
  { head: 'HOST', cell: ({ host }) => host },
  { head: 'RESULT', cell: (one) => (one.problems.length > 0 ? 'failed' : isReached(one) ? 'ok' : 'not checked') },
  { head: 'CHANGES', cell: (one) => (isReached(one) ? String(one.changes) : '-') },
  // `alone` counts the changes that no other host could confirm or contradict.
  { head: 'ONLY HERE', cell: (one) => (isReached(one) ? String(one.alone) : '-') },
  // `chain` is a hash over the changes that all reached hosts have recorded.
  { head: 'CHAIN', cell: (one) => (isReached(one) ? one.chain.slice(0, 16) : '-') },
];

function remarks({ host, gaps, problems, unreached }: AuditVerdict): string[] {
  return [
    ...gaps.map((gap) => `note: ${gapText(host, gap)}\n`),
    ...problems.map(
      ({ index, message }) => `problem: host ${host}${index === undefined ? '' : `, index ${index}`}: ${message}\n`,
    ),
    ...(unreached === undefined ? [] : [`not checked: host ${host}: ${unreached}\n`]),
  ];
}

/** Throws if a log has problems, or if a host could not be checked. */
export async function verify(context: Context): Promise<void> {
  const rawAnswer = await context.call('verifyAudit', { signal: context.terminal.interrupted });
  // Reparse the answer to make its texts safe for a terminal.
  const answer = parseSanitised<typeof rawAnswer>(JSON.stringify(rawAnswer));
  const { hosts } = answer;
  const failed = hosts.filter(({ problems }) => problems.length > 0).map(({ host }) => host);
  const unreached = hosts.filter((one) => !isReached(one)).map(({ host }) => host);
  await context.show(answer, {
    names: failed,
    text: () => renderTable(COLUMNS, hosts, false) + hosts.flatMap(remarks).join(''),
  });
  if (failed.length > 0) {
    const message = `the audit log has problems on ${failed.join(', ')}: keep a copy of the files, and see docs/guides/audit.md`;
    throw new CommandFailure(ERROR_CODES.corrupt, message);
  }
  if (unreached.length > 0) {
    const hint = 'the other hosts have no problem. Verify again when all hosts answer';
    throw new ConnectionError(`could not check the audit log of ${unreached.join(', ')}`, { connected: true, hint });
  }
}
