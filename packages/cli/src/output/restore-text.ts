/** The summary of a restore of many VMs. */
import type { BackupView, JobView } from '@n3x/core/api/vm-backup-routes';
import { formatAge } from '../sdk/texts/age.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderTable } from './table.ts';

/** The text for each result in the summary. */
const RESULT_TEXTS = {
  restored: 'restored',
  restoring: 'being restored',
  planned: 'to restore',
  exists: 'already there',
  old: 'skipped as old',
  deleted: 'skipped as deleted',
  failed: 'failed',
} as const;

/** The outcome of restoring one VM. */
export interface Restored {
  readonly vm: string;
  readonly backup: BackupView;
  readonly result: keyof typeof RESULT_TEXTS;
  readonly job?: JobView;
  readonly notes?: readonly string[];
  readonly error?: { readonly code: string; readonly message: string; readonly exitCode: number };
}

/** A table of all VMs, and a line with the counts. */
export function restoreSummary(items: readonly Restored[], paint: Paint, nowMs: number): string {
  const jobOf = ({ result, job }: Restored) => (result === 'failed' ? undefined : job);
  // The kinds of settings that the restore had to leave out.
  const leftOut = (one: Restored) => jobOf(one)?.creates?.leftOut?.map(({ rule }) => rule) ?? [];
  const staysStopped = (one: Restored) => (jobOf(one)?.creates ?? jobOf(one)?.replaces)?.start === false;
  const resultOf = (one: Restored) =>
    one.result === 'failed'
      ? paint('bad', RESULT_TEXTS.failed)
      : `${RESULT_TEXTS[one.result]}${staysStopped(one) ? ', stopped' : ''}`;
  const columns: Column<Restored>[] = [
    { head: 'VM', cell: ({ vm }) => vm },
    { head: 'BACKUP', cell: ({ backup }) => backup.id.slice(0, 8) },
    { head: 'AGE', cell: ({ backup }) => formatAge(backup.atMs, nowMs) },
    { head: 'HOST', cell: (one) => jobOf(one)?.host ?? '-' },
    { head: 'RESULT', cell: resultOf },
    { head: 'LEFT OUT', cell: (one) => (one.result === 'planned' ? 'not checked' : leftOut(one).join(',') || '-') },
  ];
  const countPhrase = (words: string, is: (one: Restored) => boolean): string[] =>
    items.some(is) ? [`${items.filter(is).length} ${words}`] : [];
  const results = Object.entries(RESULT_TEXTS).flatMap(([result, words]) =>
    countPhrase(words, (one) => one.result === result),
  );
  const facts = [
    ...countPhrase('with something left out', (one) => leftOut(one).length > 0),
    ...countPhrase('stopped', staysStopped),
  ];
  const line = `${items.length} VM${items.length === 1 ? '' : 's'}: ${results.join(', ')}`;
  return `${renderTable(columns, items, false)}${line}${facts.length === 0 ? '' : ` (${facts.join(', ')})`}\n`;
}
