/**
 * Faults as text, one per line: `at TIME WHAT`. Text after a `#` is ignored.
 *
 *     at 10s partition n1 | n2 n3 for 8s
 *     at 12s cut n1 > n2               # one direction
 *     at 13s cut n1 - n3               # both
 *     at 14s crash leader for 3s
 *     at 20s heal
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import {
  type Fault,
  type FaultLink,
  type FaultSchedule,
  LASTING_FAULTS,
  MISBEHAVIOURS,
  SUDDEN_FAULTS,
  type TimedFault,
} from './fault-kinds.ts';

export type { Fault, FaultSchedule, FaultTarget, TimedFault } from './fault-kinds.ts';

/** The syntax of each kind, by its first word. For messages and for `list`. */
export const FAULT_FORMS: Readonly<Record<Fault['type'], string>> = {
  partition: 'partition n1 | n2 n3 [for 5s]',
  cut: 'cut n1 > n2 [for 5s]',
  mend: 'mend n1 > n2',
  flap: 'flap n1 - n2 every 300ms for 5s',
  'slow-link': 'slow-link n1 - n2 by 20 for 5s',
  heal: 'heal',
  isolate: 'isolate n1 for 5s',
  deaf: 'deaf n1 for 5s',
  mute: 'mute n1 for 5s',
  'small-packets': 'small-packets n1 for 20s',
  stall: 'stall n1 for 2s',
  'slow-disk': 'slow-disk n1 for 5s',
  'stuck-disk': 'stuck-disk n1 for 5s',
  'full-disk': 'full-disk n1 for 5s',
  'broken-disk': 'broken-disk n1 for 5s',
  'slow-driver': 'slow-driver n1 for 30s',
  'failing-driver': 'failing-driver n1 for 30s',
  'hanging-driver': 'hanging-driver n1 for 30s',
  'full-driver': 'full-driver n1 for 30s',
  'broken-switch': 'broken-switch n1 for 30s',
  'late-switch': 'late-switch n1 for 30s',
  'dead-switch': 'dead-switch n1 for 30s',
  'no-fence': 'no-fence n1 for 30s',
  'broken-pool': 'broken-pool n1 for 30s',
  'cut-storage': 'cut-storage n1 for 10s',
  'lose-mirrors': 'lose-mirrors n1 for 10s',
  restart: 'restart n1',
  rot: 'rot n1',
  wipe: 'wipe n1',
  remove: 'remove n1',
  upgrade: 'upgrade n1',
  downgrade: 'downgrade n1',
  crash: 'crash n1 [for 3s]',
  stop: 'stop n1 [for 3s]',
  power: 'power n1 [for 3s]',
  shutdown: 'shutdown n1 [for 20s]',
  join: 'join',
  drift: 'drift n1 50000ppm',
  jump: 'jump n1 -30s',
  misbehave: `misbehave n1 ${MISBEHAVIOURS[0]} for 5s`,
};

/** The line for a fault, in the form that {@link parseSchedule} reads. */
export function formatFault({ atMs, fault }: TimedFault): string {
  return `at ${formatTime(atMs)} ${faultText(fault)}`;
}

/** The text of a schedule, in the form that {@link parseSchedule} reads: one line per fault. */
export function formatSchedule(schedule: FaultSchedule): string {
  return schedule.map((fault) => `${formatFault(fault)}\n`).join('');
}

function formatTime(ms: number): string {
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

function durationSuffix(forMs: number | undefined): string {
  return forMs === undefined ? '' : ` for ${formatTime(forMs)}`;
}

function linkText({ from, to, both }: FaultLink): string {
  return `${from} ${both ? '-' : '>'} ${to}`;
}

function faultText(fault: Fault): string {
  switch (fault.type) {
    case 'partition':
      return `partition ${fault.groups.map((group) => group.join(' ')).join(' | ')}${durationSuffix(fault.forMs)}`;
    case 'cut':
      return `cut ${linkText(fault)}${durationSuffix(fault.forMs)}`;
    case 'mend':
      return `mend ${linkText(fault)}`;
    case 'flap':
      return `flap ${linkText(fault)} every ${formatTime(fault.everyMs)}${durationSuffix(fault.forMs)}`;
    case 'slow-link':
      return `slow-link ${linkText(fault)} by ${fault.by}${durationSuffix(fault.forMs)}`;
    case 'heal':
    case 'join':
      return fault.type;
    case 'crash':
    case 'stop':
    case 'power':
    case 'shutdown':
      return `${fault.type} ${fault.host}${durationSuffix(fault.downMs)}`;
    case 'drift':
      return `drift ${fault.host} ${fault.ppm}ppm`;
    case 'jump':
      return `jump ${fault.host} ${formatTime(fault.byMs)}`;
    case 'misbehave':
      return `misbehave ${fault.host} ${fault.how}${durationSuffix(fault.forMs)}`;
    default:
      return `${fault.type} ${fault.host}${'forMs' in fault ? durationSuffix(fault.forMs) : ''}`;
  }
}

/** Parses a schedule and sorts it by time. Throws `N3X_INVALID` naming the line and the problem. */
export function parseSchedule(text: string): TimedFault[] {
  const faults: TimedFault[] = [];
  text.split('\n').forEach((line, at) => {
    const words = line.replace(/#.*$/, '').trim().split(/\s+/);
    if (words[0] === '') return;
    const fault = parseLine(words);
    if (typeof fault === 'string') {
      throw new N3xError(ERROR_CODES.invalid, `line ${at + 1}: ${fault}: ${line.trim()}`, {
        details: { line: at + 1 },
      });
    }
    faults.push(fault);
  });
  return faults.sort((a, b) => a.atMs - b.atMs);
}

/** Milliseconds in `10s`, `1.5s`, `-3s`, `250ms` or `2m`. Undefined for anything else. */
export function parseTime(text: string): number | undefined {
  const match = /^(-?\d+(?:\.\d+)?)(ms|s|m)$/.exec(text);
  if (match === null) return undefined;
  const unit = match[2] === 'ms' ? 1 : match[2] === 's' ? 1_000 : 60_000;
  return unit === 1 ? Number(match[1]) : Math.round(Number(match[1]) * unit * 1_000) / 1_000;
}

function isKind(type: string): type is Fault['type'] {
  return Object.hasOwn(FAULT_FORMS, type);
}

/** Parses the words of one line. Returns an error message if the line is invalid. */
function parseLine([at, when = '', type = '', ...rest]: readonly string[]): TimedFault | string {
  const atMs = parseTime(when);
  if (at !== 'at' || atMs === undefined) return 'it must begin with a time, as in `at 10s heal`';
  if (atMs < 0) return 'its time is negative';
  if (!isKind(type)) return `unknown fault ${type || '(none named)'}: choose ${Object.keys(FAULT_FORMS).join(', ')}`;
  const fault = parseFault(type, rest);
  return fault === undefined ? `write ${type} as in \`at ${formatTime(atMs)} ${FAULT_FORMS[type]}\`` : { atMs, fault };
}

const TARGET_PATTERN = /^[a-z][a-z0-9-]*$/;

function parseTarget(word: string | undefined): string | undefined {
  return word !== undefined && TARGET_PATTERN.test(word) ? word : undefined;
}

/** Removes `KEYWORD TIME` from the end. If the words end differently, returns them unchanged and without a time. */
function takeTime(words: readonly string[], keyword: string): readonly [rest: readonly string[], ms?: number] {
  const ms = parseTime(words.at(-1) ?? '');
  return words.at(-2) === keyword && ms !== undefined && ms >= 0 ? [words.slice(0, -2), ms] : [words];
}

function parseLink([first, arrow, second, ...rest]: readonly string[]): FaultLink | undefined {
  const from = parseTarget(first);
  const to = parseTarget(second);
  if (from === undefined || to === undefined || rest.length > 0 || (arrow !== '>' && arrow !== '-')) return undefined;
  return { from, to, both: arrow === '-' };
}

function parseFault(type: Fault['type'], words: readonly string[]): Fault | undefined {
  switch (type) {
    case 'heal':
    case 'join':
      return words.length === 0 ? { type } : undefined;
    case 'partition':
      return parsePartition(words);
    case 'cut':
    case 'mend':
    case 'flap':
    case 'slow-link':
      return parseLinkFault(type, words);
    case 'drift':
    case 'jump':
      return parseClockFault(type, words);
    case 'misbehave':
      return parseMisbehaviour(words);
    default:
      return parseHostFault(type, words);
  }
}

function parseLinkFault(type: 'cut' | 'mend' | 'flap' | 'slow-link', all: readonly string[]): Fault | undefined {
  const [words, forMs] = takeTime(all, 'for');
  switch (type) {
    case 'cut': {
      const link = parseLink(words);
      return link === undefined ? undefined : { type, ...link, ...(forMs !== undefined && { forMs }) };
    }
    case 'mend': {
      const link = parseLink(all);
      return link === undefined ? undefined : { type, ...link };
    }
    case 'flap': {
      const [rest, everyMs = 0] = takeTime(words, 'every');
      const link = parseLink(rest);
      return link === undefined || forMs === undefined || everyMs < 1 ? undefined : { type, ...link, everyMs, forMs };
    }
    case 'slow-link': {
      const link = words.at(-2) === 'by' ? parseLink(words.slice(0, -2)) : undefined;
      const by = Number(words.at(-1));
      return link === undefined || forMs === undefined || !(by >= 1 && by <= 1_000)
        ? undefined
        : { type, ...link, by, forMs };
    }
  }
}

function parseClockFault(type: 'drift' | 'jump', all: readonly string[]): Fault | undefined {
  const [words, forMs] = takeTime(all, 'for');
  const [name, amount = ''] = words;
  const host = parseTarget(name);
  if (host === undefined || words.length !== 2 || forMs !== undefined) return undefined;
  if (type === 'jump') {
    const byMs = parseTime(amount);
    return byMs === undefined ? undefined : { type, host, byMs };
  }
  const ppm = Number(/^(-?\d+)ppm$/.exec(amount)?.[1]);
  return ppm > -1_000_000 && ppm <= 10_000_000 ? { type, host, ppm } : undefined;
}

function parseMisbehaviour(all: readonly string[]): Fault | undefined {
  const [words, forMs] = takeTime(all, 'for');
  const host = parseTarget(words[0]);
  const how = MISBEHAVIOURS.find((one) => one === words[1]);
  if (host === undefined || how === undefined || words.length !== 2 || forMs === undefined) return undefined;
  return { type: 'misbehave', host, how, forMs };
}

/** Parses a fault whose arguments are one host and an optional duration. */
function parseHostFault(type: Fault['type'], all: readonly string[]): Fault | undefined {
  const [words, forMs] = takeTime(all, 'for');
  const host = parseTarget(words[0]);
  if (host === undefined || words.length !== 1) return undefined;
  if (type === 'crash' || type === 'stop' || type === 'power' || type === 'shutdown') {
    return forMs === undefined ? { type, host } : { type, host, downMs: forMs };
  }
  if (forMs === undefined) {
    const sudden = SUDDEN_FAULTS.find((kind) => kind === type);
    return sudden && { type: sudden, host };
  }
  const lastingFault = LASTING_FAULTS.find((kind) => kind === type);
  return lastingFault && { type: lastingFault, host, forMs };
}

function parsePartition(all: readonly string[]): Fault | undefined {
  const [words, forMs] = takeTime(all, 'for');
  const groups = words
    .join(' ')
    .split('|')
    .map((group) => group.trim().split(/\s+/));
  const hostNames = groups.flat();
  const isValid =
    groups.length > 1 &&
    hostNames.every((name) => TARGET_PATTERN.test(name)) &&
    new Set(hostNames).size === hostNames.length;
  return isValid ? { type: 'partition', groups, ...(forMs !== undefined && { forMs }) } : undefined;
}
