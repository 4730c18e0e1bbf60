/**
 * Reads the health of a ZFS pool's disks from the table of `zpool status`, which versions without JSON output print
 * too.
 */
import { firstFew } from '@n3x/core/base/first-few';
import type { Exec } from '../../../base/exec.ts';
import { runTool } from './tool.ts';

/**
 * Matches the row of a device or of a group, as `print_status_config` of OpenZFS writes it: indent, name, state and
 * three error counters. Spares have no counters.
 */
const ROW = /^\t( *)(\S+) +([A-Z]+)(?: +(\d+) +(\d+) +(\d+))?/;
/** Matches the heading of a section whose devices hold no data of the pool. */
const AUXILIARY = /^\t(cache|spares)\s*$/;
/** The states of a disk that still takes part. A `DEGRADED` disk has had too many errors. */
const PRESENT = ['ONLINE', 'DEGRADED', 'AVAIL', 'INUSE'];

interface Row {
  readonly depth: number;
  readonly name: string;
  readonly state: string;
  readonly hasErrors: boolean;
  /** `cache` or `spares`. Undefined for a device that holds the pool's data. */
  readonly section: string | undefined;
}

function rowsOf(text: string): Row[] {
  const rows: Row[] = [];
  let section: string | undefined;
  for (const line of text.slice(text.indexOf('\nconfig:')).split('\n')) {
    section = AUXILIARY.exec(line)?.[1] ?? section;
    const [, indent, name = '', state = '', ...counters] = ROW.exec(line) ?? [];
    if (indent === undefined || state === 'STATE') continue;
    rows.push({ depth: indent.length, name, state, hasErrors: counters.some((count) => Number(count) > 0), section });
  }
  return rows;
}

/** Names the first row, and says how many more there are. */
function names(rows: readonly Row[]): string {
  return firstFew(
    rows.map(({ name }) => name),
    1,
  );
}

/**
 * Returns why a pool is degraded, given the output of `zpool status -p`, or undefined when it is healthy. It reports
 * only the worst problem.
 */
export function parseZpoolStatus(text: string, pool: string): string | undefined {
  // A pool without its disks counts every read as damaged data.
  if (/^ *state: SUSPENDED/m.test(text))
    return `ZFS has suspended the pool ${pool}, because it has lost too many disks: reconnect them, and run \`zpool clear ${pool}\``;
  const rows = rowsOf(text);
  // A disk is a row without deeper rows below it.
  const disks = rows.filter(({ depth }, at) => (rows[at + 1]?.depth ?? 0) <= depth);
  const absent = disks.filter(({ state }) => !PRESENT.includes(state));
  const lost = absent.filter(({ section }) => section === undefined);
  if (/^errors: \d+ data errors/m.test(text)) {
    const also = lost.length === 0 ? '' : `lost the disk ${names(lost)}, and `;
    return `ZFS has ${also}found damaged data: run \`zpool scrub ${pool}\`. If \`zpool status -v\` then still names volumes, restore them`;
  }
  if (lost.length > 0 && rows.some(({ name }) => /^replacing-\d+$/.test(name)))
    return `ZFS is replacing the disk ${names(lost)}: leave all disks connected until \`zpool status ${pool}\` shows the end`;
  if (lost.length > 0)
    return `ZFS has lost the disk ${names(lost)}: see \`zpool status ${pool}\`, and reconnect it or use \`zpool replace\``;
  const isFailing = ({ state, hasErrors }: Row) => hasErrors || state === 'DEGRADED';
  // Name the disks with errors, or if there are none, the groups with errors.
  const [failing] = [disks, rows].map((some) => some.filter(isFailing)).filter((some) => some.length > 0);
  if (failing !== undefined)
    return `ZFS has counted errors on ${names(failing)}: run \`zpool scrub ${pool}\`. Then replace the disk, or run \`zpool clear ${pool}\``;
  const [auxiliary] = absent;
  if (auxiliary === undefined) return undefined;
  const what = auxiliary.section === 'cache' ? 'cache device' : 'spare';
  return `ZFS has lost the ${what} ${auxiliary.name}: no data is at risk. Reconnect it, or use \`zpool remove ${pool}\``;
}

/** Why the pool that has this dataset is degraded; undefined when it is sound. */
export async function zpoolDegradation(exec: Exec, dataset: string): Promise<string | undefined> {
  const [pool = dataset] = dataset.split('/');
  return parseZpoolStatus(await runTool(exec, ['zpool', 'status', '-p', pool]), pool);
}
