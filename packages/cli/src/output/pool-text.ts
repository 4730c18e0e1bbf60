/** What pools can do, as text for people. */
import type { PoolView } from '@n3x/core/api/schemas';
import type { PublicPool } from '@n3x/core/api/volume-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { formatMemory } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { exactSpan } from './replica-text.ts';
import { type Column, renderTable } from './table.ts';

const SNAPSHOT_TEXTS = {
  instant: { cell: 'instant', tone: 'good', text: 'instant snapshots' },
  copy: { cell: 'full copy', tone: 'busy', text: 'snapshots as full copies' },
  none: { cell: 'no', tone: 'bad', text: 'no snapshots' },
} as const;

/**
 * Describes the pool's default replication, like `every 5m to 2`, where 2 is the number of hosts. Undefined if it is
 * off.
 */
function replicateText({
  replicateSeconds,
  replicas = 1,
}: Pick<PoolView, 'replicateSeconds' | 'replicas'>): string | undefined {
  return replicateSeconds === undefined ? undefined : `every ${exactSpan(replicateSeconds)} to ${replicas}`;
}

const COPY_TEXTS = {
  changes: 'copies read only the changes',
  recorded: 'copies read only the changes that QEMU or a storage daemon has recorded',
  all: 'copies read all data',
};

function copiesRead(can: NonNullable<PoolView['can']>): keyof typeof COPY_TEXTS {
  if (can.changes) return 'changes';
  return can.replicates === true ? 'recorded' : 'all';
}

/** Says in one line what a pool can do, or why it has failed. Undefined until its host has reported that. */
export function abilitiesText(pool: PoolView): string | undefined {
  const { can, failure } = pool;
  if (failure !== undefined) return printable(`nothing, because it has failed: ${failure.message}`);
  if (can === undefined) return undefined;
  const parts = [SNAPSHOT_TEXTS[can.snapshots].text, COPY_TEXTS[copiesRead(can)]];
  const replicate = replicateText(pool);
  if (replicate !== undefined) parts.push(`replicas ${replicate} of the other hosts`);
  return printable(`${can.backend}: ${parts.join('; ')}${can.note === undefined ? '' : ` (${can.note})`}`);
}

/** A pool of a host. Only users who may see hosts get its space. */
export type PoolRow = PublicPool & Partial<PoolView & { readonly freeBytes: number | null }>;

/**
 * Shows the pool's most serious problem or note. `keptSpace` reports data that n3x has deleted, or has no record of.
 */
function noteCell({ can, failure, health }: PoolRow, paint: Paint): string {
  if (failure !== undefined) return paint('bad', printable(`failed: ${failure.message}`));
  if (health?.degraded !== undefined) return paint('bad', printable(`degraded: ${health.degraded}`));
  return printable(health?.keptSpace ?? can?.note ?? '');
}

/** The pools of several hosts as a table. */
export function poolTable(pools: readonly PoolRow[], paint: Paint, wide: boolean): string {
  const size = (mib: number | null = null): string => (mib === null ? '-' : formatMemory(mib));
  const columns: Column<PoolRow>[] = [
    { head: 'HOST', cell: ({ host }) => host },
    { head: 'POOL', cell: ({ name }) => name },
    { head: 'BACKEND', cell: ({ can }) => printable(can?.backend ?? '-') },
    { head: 'SIZE', cell: ({ capacityMib }) => size(capacityMib) },
    { head: 'ASSIGNED', cell: ({ usedMib }) => size(usedMib) },
    { head: 'UNASSIGNED', cell: ({ freeMib }) => size(freeMib) },
    {
      head: 'FREE',
      cell: ({ freeBytes = null }) => (freeBytes === null ? '-' : roughSizeMib(Math.floor(freeBytes / 2 ** 20))),
    },
    {
      head: 'SNAPSHOTS',
      cell: ({ can, failure }) => {
        const shown = can && SNAPSHOT_TEXTS[failure === undefined ? can.snapshots : 'none'];
        return shown ? paint(shown.tone, shown.cell) : '-';
      },
    },
    { head: 'COPIES READ', cell: ({ can }) => (can === undefined ? '-' : copiesRead(can)) },
    { head: 'REPLICAS', cell: (pool) => replicateText(pool) ?? '-' },
    { head: 'PATH', wide: true, cell: ({ path }) => printable(path ?? '-') },
    { head: 'NOTE', cell: (pool) => noteCell(pool, paint) },
  ];
  return renderTable(columns, pools, wide);
}
