/** Formats the findings of `doctor` as text. n3xctl and n3xd both use it. */
import type { Examination, Finding } from './doctor-routes.ts';

/** The statuses, from the worst to the best. */
export const STATUSES = ['bad', 'warn', 'unknown', 'ok'] as const;

/** Whether a check has found something that does not work. */
export function hasBadFinding({ findings }: Examination): boolean {
  return findings.some(({ status }) => status === 'bad');
}

/**
 * Formats one line per finding and one per remedy, then the counts. The worst findings are last, so they stay on the
 * screen. `hidesOk` omits the checks that passed, and puts the counts first. `paint` colours a status.
 */
export function examinationText(
  { host, findings }: Examination,
  options: { readonly hidesOk?: boolean; readonly paint?: (status: Finding['status'], text: string) => string } = {},
): string {
  const withoutControlChars = (text: string) => text.replaceAll(/\p{Cc}+/gu, ' ');
  const withStatus = (status: Finding['status']) => findings.filter((one) => one.status === status);
  const lines = STATUSES.toReversed()
    .flatMap((status) => (status === 'ok' && options.hidesOk === true ? [] : withStatus(status)))
    .flatMap(({ id, status, message, remedy }) => [
      `${options.paint?.(status, status.padEnd(7)) ?? status.padEnd(7)}  ${id.padEnd(13)}  ${withoutControlChars(message)}`,
      ...(remedy === '' ? [] : [`${' '.repeat(24)}$ ${withoutControlChars(remedy)}`]),
    ]);
  const counts = STATUSES.flatMap((status) =>
    withStatus(status).length === 0 ? [] : `${withStatus(status).length} ${status}`,
  );
  const summary = `host ${withoutControlChars(host)}: ${counts.join(', ')}`;
  return `${(options.hidesOk === true ? [summary, ...lines] : [...lines, '', summary]).join('\n')}\n`;
}
