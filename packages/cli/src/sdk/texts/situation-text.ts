/** Situations in words, for n3xctl and the web UI. */
import type { Remedy, Situation } from '@n3x/core/api/situation-schemas';
import { formatTime } from './age.ts';

const DAY_MS = 86_400_000;

/** The label of each action, and its arguments for n3xctl before and after its target. */
export const REMEDIES: Readonly<Record<Remedy['name'], readonly [label: string, verb: string, rest?: string]>> = {
  failover: ['Fail over now', 'vm failover'],
  acceptLoss: ['Fail over anyway', 'vm failover', '--accept-loss'],
  restore: ['Choose a backup', 'backup list'],
  buildLog: ['Read the build log', 'vm logs', '--build'],
  consoleLog: ['Read the console log', 'vm logs'],
  explain: ['See each host', 'vm explain'],
  switchOn: ['Switch on', 'host power', 'on'],
  evacuate: ['Stop waiting', 'host evacuate'],
  runAlone: ['Run alone', 'host run-alone'],
};

/** The time of a replica, with its date if it is older than a day. */
export function copyTime(atMs: number, nowMs: number): string {
  return formatTime(atMs)
    .slice(nowMs - atMs < DAY_MS ? 11 : 0, 16)
    .replace('T', ' ');
}

/** `web starts on n3 in 1:56, from its copy of 14:44.` The situation was read `elapsedMs` ago. */
export function nextText({ next }: Situation, nowMs: number, elapsedMs = 0): string {
  if (next === undefined) return '';
  const { message, inMs, copyAtMs } = next;
  const seconds = Math.ceil(((inMs ?? 0) - elapsedMs) / 1000);
  const countdown = seconds > 0 ? ` in ${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}` : ' now';
  const copy = copyAtMs === undefined ? '' : `, from its copy of ${copyTime(copyAtMs, nowMs)}`;
  return `${message}${inMs === undefined ? '' : countdown}${copy}.`;
}

/** Situations with one fact, which is told once. `lead` is the one whose next step follows the fact in the first line. */
export function situationGroups(situations: readonly Situation[]) {
  return [...Map.groupBy(situations, ({ fact }) => fact).values()].flatMap((all) => {
    const lead = all.find(({ next }) => next) ?? all[0];
    return lead === undefined ? [] : { lead, all: [lead, ...all.filter((one) => one !== lead)] };
  });
}
