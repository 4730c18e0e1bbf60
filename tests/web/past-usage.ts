/** A month of usage for a host that was started a moment ago. It has a busy hour each night, and one outage. */
import { join } from 'node:path';
import { HistoryFiles } from '@n3x/agent/observe/history/history-files';
import { Archive } from '@n3x/core/history/archive';
import { MINUTE_MS, type Step, startOf } from '@n3x/core/history/steps';

const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** The busy hour and the outage, in hours before now. The busy hour repeats each day. */
export const PAST = { busy: [10, 9], outage: [5, 3.5] } as const;

/** The values of a minute. `effort` is 1 in the busy hour and near 0 otherwise. `share` of the month has passed. */
export type Course = (effort: number, share: number) => readonly number[];

/** An archive whose last step was five minutes ago. Its peaks are a tenth above its averages. */
export function pastArchive(course: Course): Archive {
  const nowMs = startOf(Date.now(), MINUTE_MS);
  const archive = new Archive();
  for (let dayMs = nowMs - 31 * DAY_MS; dayMs < nowMs; dayMs += DAY_MS) {
    const minutes: Step[] = [];
    for (let atMs = dayMs; atMs < Math.min(dayMs + DAY_MS, nowMs - 5 * MINUTE_MS); atMs += MINUTE_MS) {
      const hours = (nowMs - atMs) / HOUR_MS;
      if (hours <= PAST.outage[0] && hours > PAST.outage[1]) continue;
      const isBusy = hours % 24 <= PAST.busy[0] && hours % 24 > PAST.busy[1];
      const values = course(isBusy ? 1 : 0.1 + 0.05 * Math.sin(hours * 9), 1 - hours / (31 * 24));
      minutes.push({ atMs, figures: values.map((average) => ({ samples: 6, average, peak: 1.1 * average })) });
    }
    archive.add({ minutes }, dayMs + DAY_MS);
  }
  return archive;
}

/** Merges an archive into the files of a host, under a name from `history-files.ts`. */
export function givePast(dataDirectory: string, name: string, archive: Archive): Promise<void> {
  return new HistoryFiles(join(dataDirectory, 'usage'), { log: () => undefined }).merge(name, archive);
}

/** A VM that keeps 0.8 cores busy at night. */
export const VM_COURSE: Course = (effort) =>
  [0.8, 80 * 2 ** 20, 4e6, 9e6, 2e5, 3e6].map((one, at) => (at === 1 ? one * (1 + effort / 2) : one * effort));
