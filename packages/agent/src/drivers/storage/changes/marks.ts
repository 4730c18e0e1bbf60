/**
 * A mark is a past moment of a volume, since which its changes are known: that of a snapshot, or the one at which it
 * left another host. docs/internals/decisions/changed-blocks.md has the rules.
 */
import { z } from 'zod';
import { joinRanges } from '../../guests/nbd-client.ts';
import type { ByteRange } from '../pools/pool-driver.ts';

/** Maximum number of marks that a volume keeps across a stop or a move. */
const MARKS_MAX = 24;
/** Maximum number of ranges of one mark in a file, and of all marks in a message. */
const RANGES_MAX = 25_000;

/** The ranges that have changed since each mark, by its name. */
export type Marks = ReadonlyMap<string, readonly ByteRange[]>;

/** Marks as JSON. A list has an offset and a length for each range. */
export const packedMarksSchema = z.custom<Record<string, number[]>>((marks) => {
  // The VMs' user writes some of these, and a schema for each number would describe each wrong one.
  const lists: unknown[] = typeof marks === 'object' && marks !== null ? Object.values(marks) : [undefined];
  const isList = (list: unknown) =>
    Array.isArray(list) && list.length <= 2 * RANGES_MAX && list.every((one) => Number.isSafeInteger(one) && one >= 0);
  return lists.length <= 4 * MARKS_MAX && lists.every(isList);
});
export type PackedMarks = z.infer<typeof packedMarksSchema>;

/** What a mark says about its moment. */
export interface MarkFacts {
  /** The id of the cluster. Another one numbers its snapshots anew. */
  readonly cluster: string;
  /** The id of a snapshot, or a name from {@link leftAs}. */
  readonly moment: string;
  /** The place of the volume among those of the snapshot. */
  readonly position: number;
  readonly bytes: number;
}

/** No name begins with another, and each may be an id in QEMU. */
export function markName({ cluster, moment, position, bytes }: MarkFacts): string {
  return `${cluster}_${moment}_${position}_${bytes}_`;
}

export function markFacts(name: string): MarkFacts {
  const [cluster = '', moment = '', position, bytes] = name.split('_');
  return { cluster, moment, position: Number(position), bytes: Number(bytes) };
}

/** The moment at which a volume left the image with this identity behind. */
export function leftAs(identity: string): string {
  return `left-${identity}`;
}

/** Adds the mark of a volume's departure from a host, in the place of an earlier one. */
export function withDeparture(marks: Marks, cluster: string, identity: string, bytes: number): Marks {
  const kept = [...marks].filter(([name]) => !markFacts(name).moment.startsWith(leftAs('')));
  return new Map([...kept, [markName({ cluster, moment: leftAs(identity), position: 0, bytes }), []]]);
}

function pack(marks: Marks, rangesMax: (marks: number) => number): PackedMarks {
  const age = (name: string) => -Number(/^s(\d+)$/.exec(markFacts(name).moment)?.[1] ?? Number.MAX_SAFE_INTEGER);
  const newest = [...marks].sort(([one], [other]) => age(one) - age(other)).slice(0, MARKS_MAX);
  return Object.fromEntries(
    newest.map(([name, all]) => {
      let ranges = all;
      for (let gap = 16_384; ranges.length > Math.max(1, rangesMax(newest.length)); gap *= 2)
        ranges = joinRanges(ranges, gap);
      return [name, ranges.flatMap(({ offset, length }) => [offset, length])];
    }),
  );
}

/** Packs the newest marks for a file. Where they have too many ranges, nearby ones are joined. */
export function packForFile(marks: Marks): PackedMarks {
  return pack(marks, () => RANGES_MAX);
}

/** Like {@link packForFile}, for a message that has the marks of so many volumes. */
export function packForMessage(marks: Marks, volumes = 1): PackedMarks {
  return pack(marks, (count) => RANGES_MAX / count / volumes);
}

export function unpack(packed: PackedMarks): Marks {
  const rangesOf = (numbers: readonly number[]) =>
    numbers.flatMap((length, at) => (at % 2 === 1 && length > 0 ? { offset: numbers[at - 1] ?? 0, length } : []));
  return new Map(Object.entries(packed).map(([name, numbers]) => [name, rangesOf(numbers)]));
}
