/**
 * The order of test files. A long file that begins last would leave the processor idle at the end. `order.json` is
 * committed, so that a fresh clone has it too. `node scripts/reporting/order.ts` writes it from the stored results.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type FileRecord, readResults } from './results.ts';
import { ROOT } from './suites.ts';

const ORDER = join(import.meta.dirname, 'order.json');
/** The place of a shorter file does not matter. */
const LONG_MS = 15_000;

function stored(): string[] {
  return JSON.parse(readFileSync(ORDER, 'utf8')) as string[];
}

/** Whether a file is one of the long ones. */
export function isLong(file: string): boolean {
  return stored().includes(file);
}

/** Puts the long files first, and keeps the order of the others. */
export function longestFirst(files: readonly string[], order: readonly string[] = stored()): string[] {
  return [...order.filter((file) => files.includes(file)), ...files.filter((file) => !order.includes(file))];
}

/** Part `number` of `count`, from 1. The files are dealt out back and forth, so that each part gets its share of long ones. */
export function shardOf(files: readonly string[], number: number, count: number): string[] {
  return longestFirst(files.toSorted()).filter((_, at) => {
    const turn = at % (2 * count);
    return turn === number - 1 || turn === 2 * count - number;
  });
}

/** The long files, by the last of `records` that passed. Files of `former` without one stay in front. */
export function orderOf(records: readonly FileRecord[], former: readonly string[]): string[] {
  const times = new Map(records.filter(({ result }) => result === 'passed').map(({ name, wallMs }) => [name, wallMs]));
  const long = [...times].filter(([, ms]) => ms >= LONG_MS).sort(([, a], [, b]) => b - a);
  return [...former.filter((file) => !times.has(file)), ...long.map(([file]) => file)];
}

if (import.meta.main) {
  const records = readResults().flatMap(({ files }) => files);
  const order = orderOf(records, stored()).filter((file) => existsSync(join(ROOT, file)));
  writeFileSync(ORDER, `${JSON.stringify(order, null, 2)}\n`);
  console.log(`${order.length} long files are in ${ORDER}`);
}
