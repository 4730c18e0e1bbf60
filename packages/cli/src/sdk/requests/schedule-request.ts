/** Turns the flags of a backup schedule into API requests. */
import type { RouteBodyInput } from '@n3x/core/api/routes';
import { parseDurationMs } from '@n3x/core/model/duration';
import { parseRetention, type Retention } from '@n3x/core/model/snapshot/retention';
import { normaliseTime } from '@n3x/core/model/spellings';
import { UsageError } from '../errors/usage-error.ts';
import { parseLabels } from './labels.ts';

/** The flags for copying, verifying and testing backups. `false` turns one off. */
type MaintenanceFlags = Readonly<Partial<Record<'copyTo' | 'verify' | 'test', string | false | undefined>>>;

/** Flags of a schedule, as written. */
export interface ScheduleFlags extends MaintenanceFlags {
  readonly select?: readonly string[];
  /** The times of day, separated by commas. */
  readonly at: string;
  /** The retention rule. */
  readonly keep: string;
  readonly timeZone?: string;
  readonly target?: string;
  /** Whether guests freeze their file systems for the snapshot. Default: if their agent answers. */
  readonly quiesce?: boolean | undefined;
}

/** The time zone of this machine. */
export function localZone(): string {
  return new Intl.DateTimeFormat().resolvedOptions().timeZone ?? 'UTC';
}

/** Reads `--at`. Throws `UsageError`. */
function readTimes(text: string): string[] {
  const times = text.split(',').map(normaliseTime);
  const wrong = times.find((time) => !/^(?:[01]\d|2[0-3])(?::[0-5]\d){1,2}$/.test(time));
  if (wrong !== undefined) throw new UsageError(`--at: "${wrong}" is not a time of day: write one like 02:30`);
  return [...new Set(times)].sort();
}

/** Reads `--keep`. Throws `UsageError`. */
function readKeep(text: string): Retention {
  const keep = parseRetention(text);
  if (!keep.ok) throw new UsageError(`--keep: ${keep.reason}`);
  return keep.retention;
}

/** Reads `--select`. Throws `UsageError`. */
function readSelect(texts: readonly string[]): Record<string, string> {
  return parseLabels(
    '--select',
    texts.flatMap((pairs) => (pairs === '' ? [] : pairs.split(','))),
  );
}

function readDays(flag: string, text: string): number {
  const span = parseDurationMs(text);
  const days = span.ok ? span.ms / 86_400_000 : 0;
  if (Number.isInteger(days) && days >= 1 && days <= 366) return days;
  throw new UsageError(
    `--${flag}: "${text}" is not a number of days: write 1d to 366d, or turn it off with --no-${flag}`,
  );
}

/** The changes that these flags ask for. Throws `UsageError` that names the flag. */
function maintenanceChanges({ copyTo, verify, test }: MaintenanceFlags): RouteBodyInput<'setBackupSchedule'> {
  return {
    ...(copyTo !== undefined && { copyTo: copyTo === false ? null : copyTo }),
    ...(verify !== undefined && { verifyDays: verify === false ? null : readDays('verify', verify) }),
    ...(test !== undefined && { testDays: test === false ? null : readDays('test', test) }),
  };
}

export type ScheduleChangeFlags = Partial<ScheduleFlags>;

/** The request that changes a schedule. Throws `UsageError` that names the flag. */
export function scheduleChanges(flags: ScheduleChangeFlags): RouteBodyInput<'setBackupSchedule'> {
  const { select = [], at, keep, timeZone, quiesce, target } = flags;
  return {
    ...(target === undefined ? {} : { target }),
    ...(select.length === 0 ? {} : { select: readSelect(select) }),
    ...(at === undefined ? {} : { at: readTimes(at) }),
    ...(keep === undefined ? {} : { keep: readKeep(keep) }),
    ...(timeZone === undefined ? {} : { timeZone }),
    ...(quiesce === undefined ? {} : { quiesce }),
    ...maintenanceChanges(flags),
  };
}

/** The request for a new schedule. Throws `UsageError` that names the flag. */
export function scheduleRequest(flags: ScheduleFlags): RouteBodyInput<'addBackupSchedule'> {
  const keep = readKeep(flags.keep);
  const { target, quiesce, timeZone = localZone() } = flags;
  const { copyTo, verifyDays, testDays } = maintenanceChanges(flags);
  return {
    target,
    select: readSelect(flags.select ?? []),
    at: readTimes(flags.at),
    timeZone,
    keep,
    quiesce,
    copyTo: copyTo ?? undefined,
    verifyDays: verifyDays ?? undefined,
    testDays: testDays ?? undefined,
  };
}
