/**
 * Parses what lvs(8) says about a thin pool and its volumes. The letters of `lv_attr`, by index: 0 the type, 1 the
 * permission, 4 the state (`-` is inactive), 7 zeroing, 8 the health (`p` means that a disk is missing).
 */
import { z } from 'zod';
import { DriverFailure } from '../../../../base/failure.ts';
import type { DeviceSize, StoreState } from './device-store.ts';

/** A thin pool can no longer be changed once its metadata is full, so n3x stops at this percentage. */
const METADATA_PERCENT_MAX = 90;
/** From this percentage on, the pool counts as degraded. */
const METADATA_PERCENT_DEGRADED = 80;
/** The types of segments that have no second copy of their data. */
const UNMIRRORED = /^(?:linear|striped|raid0)/;
/** The hidden volumes of a thin pool: its data, also below a cache or a write cache, and its metadata. */
const HIDDEN_SUFFIXES = ['tdata', 'tdata_corig', 'tdata_wcorig', 'tmeta'];
/**
 * Prefix of the LVM tag that records how many bytes a snapshot uses. LVM reports the usage only while a volume is
 * active.
 */
export const USED_TAG = 'n3x_used=';

const rowSchema = z.object({
  lv_name: z.string(),
  lv_attr: z.string(),
  lv_size: z.string().regex(/^\d+$/),
  pool_lv: z.string(),
  thin_id: z.string(),
  data_percent: z.string(),
  metadata_percent: z.string(),
  lv_tags: z.string(),
  vg_extent_size: z.string().regex(/^\d+$/),
  vg_missing_pv_count: z.string().optional(),
  segtype: z.string().optional(),
  devices: z.string().optional(),
});
const reportSchema = z.object({ report: z.array(z.object({ seg: z.array(rowSchema) })).length(1) });

/** The options of `lvs` for {@link parseReport}. By default, LVM 2.03.26 and later would print their errors into the report. */
export const REPORT_OPTIONS = [
  '--config',
  'log/report_command_log=0',
  '--all',
  '--segments',
  '--reportformat',
  'json',
  '--units',
  'b',
  '--nosuffix',
  ...['--options', Object.keys(rowSchema.shape).join(',')],
];

export interface ThinVolume extends DeviceSize {
  /** Its number in the pool's metadata. */
  readonly id: string;
  readonly isWritable: boolean;
  readonly isActive: boolean;
}

/** A thin pool and its volumes. */
export interface ThinReport {
  /** Undefined while the pool is not active. */
  readonly state: StoreState | undefined;
  /** Why the pool needs an admin's attention, although it may work. */
  readonly degraded: string | undefined;
  readonly volumes: ReadonlyMap<string, ThinVolume>;
  /** The disks of the volume group that are in use. */
  readonly disks: readonly string[];
}

/** Reads the report of a volume group. Throws `PoolMissing` when the group has no such thin pool. */
export function parseReport(text: string, group: string, pool: string): ThinReport {
  const rows = reportSchema.parse(JSON.parse(text)).report.flatMap(({ seg }) => seg);
  const poolRow = rows.find(({ lv_name, lv_attr }) => lv_name === pool && lv_attr.startsWith('t'));
  if (poolRow === undefined) {
    const message = `the volume group ${group} has no thin pool ${pool}: create it with lvcreate --type thin-pool`;
    throw new DriverFailure('PoolMissing', message, true);
  }
  const volumes = new Map<string, ThinVolume>();
  for (const row of rows.filter(({ pool_lv }) => pool_lv === pool)) {
    const tag = row.lv_tags.split(',').find((one) => one.startsWith(USED_TAG));
    // An inactive volume has no percentage, so use its tag.
    const usedBytes = row.data_percent === '' ? Number(tag?.slice(USED_TAG.length)) || 0 : usedOf(row);
    const isWritable = row.lv_attr[1] === 'w';
    const isActive = row.lv_attr[4] !== '-';
    volumes.set(row.lv_name, { id: row.thin_id, bytes: Number(row.lv_size), usedBytes, isWritable, isActive });
  }
  const parts = rows.filter(({ lv_name }) => HIDDEN_SUFFIXES.some((part) => lv_name === `[${pool}_${part}]`));
  const found = { row: poolRow, parts, group, place: `${group}/${pool}` };
  const disks = new Set(rows.flatMap(({ devices = '' }) => devices.match(/\/dev\/[^(,]+/g) ?? []));
  return { state: stateOf(found), degraded: degradationOf(found), volumes, disks: [...disks] };
}

type Row = z.infer<typeof rowSchema>;

/** The row of a thin pool, and those of the hidden volumes with its data and its metadata. */
interface PoolRows {
  readonly row: Row;
  readonly parts: readonly Row[];
  readonly group: string;
  /** `GROUP/POOL`. */
  readonly place: string;
}

function usedOf({ lv_size, data_percent }: Row): number {
  return Math.round((Number(lv_size) * Number(data_percent)) / 100);
}

function stateOf(pool: PoolRows): StoreState | undefined {
  const { row, group } = pool;
  if (row.lv_attr[4] === '-') return undefined;
  const sizeBytes = Number(row.lv_size);
  const unit = { bytes: Number(row.vg_extent_size), wayOut: `run vgchange -s 1m ${group}` };
  const refusal = refusalOf(pool);
  return { sizeBytes, freeBytes: sizeBytes - usedOf(row), unit, ...(refusal === undefined ? {} : { refusal }) };
}

function missingDiskText({ row, group }: PoolRows): string | undefined {
  if (row.lv_attr[8] !== 'p' && !(Number(row.vg_missing_pv_count) > 0)) return undefined;
  return `a disk of the volume group ${group} is missing, so LVM makes no volumes or snapshots: reconnect it, or replace it as lvmraid(7) describes. The thin pool needs no repair`;
}

function metadataText({ row, place }: PoolRows): string {
  const full = `the metadata of the thin pool ${place} is ${Math.floor(Number(row.metadata_percent))} % full`;
  return `${full}: enlarge it with lvextend --poolmetadatasize +256M ${place}`;
}

/**
 * Describes why the pool is degraded, if it is. In the ninth letter of a RAID's `lv_attr`, `r` means that a disk has
 * had an error, and `m` that a scrub has found a difference.
 */
function degradationOf(pool: PoolRows): string | undefined {
  const { row, parts, group } = pool;
  const missing = missingDiskText(pool);
  const isMetadataLow = Number(row.metadata_percent) >= METADATA_PERCENT_DEGRADED;
  // LVM enlarges nothing while a disk is missing. So if a disk has a problem too, that comes first, and the lack of
  // space for metadata follows without advice.
  const metadataNote = isMetadataLow ? `. Its metadata is ${Math.floor(Number(row.metadata_percent))} % full too` : '';
  if (missing !== undefined) return missing + metadataNote;
  const partWithHealth = (letter: string) => parts.find(({ lv_attr }) => lv_attr[8] === letter)?.lv_name.slice(1, -1);
  const failed = partWithHealth('r');
  if (failed !== undefined)
    return `a disk of the RAID ${group}/${failed} has failed: replace it as lvmraid(7) describes, or run lvchange --refresh if it works again${metadataNote}`;
  if (isMetadataLow) return metadataText(pool);
  const differing = partWithHealth('m');
  return (
    differing && `the disks of the RAID ${group}/${differing} differ: check them, and run lvchange --syncaction repair`
  );
}

/**
 * Returns why the pool must not get more volumes, if there is a reason. The letters of `lv_attr` are in lvs(8): the
 * fifth is the state, the eighth means zeroing, the ninth is the health.
 */
function refusalOf(pool: PoolRows): DriverFailure | undefined {
  const { row, parts, place } = pool;
  const { lv_attr, metadata_percent } = row;
  if (parts.some((part) => part.lv_attr[8] === 'p' && UNMIRRORED.test(part.segtype ?? ''))) {
    const message = `the thin pool ${place} has lost a disk that has no mirror: reconnect it, and run lvchange --refresh ${place}`;
    return new DriverFailure('PoolFailed', message, true);
  }
  const isMetadataFull = Number(metadata_percent) >= METADATA_PERCENT_MAX;
  // The state `c` or `C` means that the metadata needs a check. The kernel does not enlarge such metadata.
  const needsCheck = /^.{4}[cC]/.test(lv_attr);
  if (isMetadataFull && !needsCheck) return new DriverFailure('DiskFull', metadataText(pool), true);
  // The health `F` means failed, `M` read-only metadata, and `X` unknown.
  if (needsCheck || /^.{8}[FMX]/.test(lv_attr)) {
    const enlargeAdvice = isMetadataFull ? ', and then enlarge its full metadata with lvextend --poolmetadatasize' : '';
    const message = `the thin pool ${place} is damaged (${lv_attr} in lvs): repair it as lvmthin(7) describes${enlargeAdvice}`;
    return new DriverFailure('PoolFailed', message, true);
  }
  if (lv_attr[4] === 's') {
    return new DriverFailure(
      'PoolFailed',
      `the thin pool ${place} is suspended: run lvchange --refresh ${place}`,
      true,
    );
  }
  const missing = missingDiskText(pool);
  if (missing !== undefined) return new DriverFailure('HostError', missing, true);
  if (lv_attr[7] === 'z') return undefined;
  const message = `the thin pool ${place} does not zero new blocks, so guests could read each other's old data: run lvchange --zero y ${place}`;
  return new DriverFailure('Unsupported', message, true);
}
