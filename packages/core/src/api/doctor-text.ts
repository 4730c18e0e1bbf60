/** Formats the findings of `doctor` as text. n3xctl and n3xd both use it. */
import type { Examination, Finding } from './doctor-routes.ts';

/** The statuses, from the worst to the best. */
export const STATUSES = ['bad', 'warn', 'unknown', 'ok'] as const;

/** Whether a check has found something that does not work. */
export function isBad({ findings }: Examination): boolean {
  return findings.some(({ status }) => status === 'bad');
}

/** One line per finding and one per remedy, then the counts. The worst findings are last, so they stay on the screen. */
export function examinationText(
  { host, findings }: Examination,
  options: { readonly hidesOk?: boolean; readonly paint?: (status: Finding['status'], text: string) => string } = {},
): string {
  const plain = (text: string) => text.replaceAll(/\p{Cc}+/gu, ' ');
  const withStatus = (status: Finding['status']) => findings.filter((one) => one.status === status);
  const lines = STATUSES.toReversed()
    .flatMap((status) => (status === 'ok' && options.hidesOk === true ? [] : withStatus(status)))
    .flatMap(({ id, status, message, remedy }) => [
      `${options.paint?.(status, status.padEnd(7)) ?? status.padEnd(7)}  ${id.padEnd(13)}  ${plain(message)}`,
      ...(remedy === '' ? [] : [`${' '.repeat(24)}$ ${plain(remedy)}`]),
    ]);
  const counts = STATUSES.flatMap((status) =>
    withStatus(status).length === 0 ? [] : `${withStatus(status).length} ${status}`,
  );
  const summary = `host ${plain(host)}: ${counts.join(', ')}`;
  return `${(options.hidesOk === true ? [summary, ...lines] : [...lines, '', summary]).join('\n')}\n`;
}
