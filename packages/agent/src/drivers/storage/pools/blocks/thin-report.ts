/** Reads what lvs(8) says about a thin pool and its volumes. */
import { z } from 'zod';
import { DriverFailure } from '../../../../base/failure.ts';
import type { DeviceSize, StoreState } from './device-store.ts';

/** A thin pool can no longer be changed once its metadata is full, so n3x stops at this percentage. */
const METADATA_PERCENT_MAX = 90;
/** Begins the tag with the bytes that a snapshot takes. LVM knows them only while a volume is active. */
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
});
const reportSchema = z.object({ report: z.array(z.object({ seg: z.array(rowSchema) })).length(1) });

/** The options of `lvs` for {@link parseReport}. */
export const REPORT_OPTIONS = [
  ...['--segments', '--reportformat', 'json', '--units', 'b', '--nosuffix'],
  ...['--options', Object.keys(rowSchema.shape).join(',')],
];

/** A thin volume. */
export interface ThinVolume extends DeviceSize {
  /** Its number in the pool's metadata. */
  readonly id: string;
  readonly isWritable: boolean;
}

/** A thin pool and its volumes. */
export interface ThinReport {
  /** Undefined while the pool is not active. */
  readonly state: StoreState | undefined;
  readonly volumes: ReadonlyMap<string, ThinVolume>;
}

/** Reads the report of a volume group. Throws `PoolMissing` when the group has no such thin pool. */
export function parseReport(text: string, group: string, pool: string): ThinReport {
  const rows = reportSchema.parse(JSON.parse(text)).report.flatMap(({ seg }) => seg);
  const own = rows.find(({ lv_name, lv_attr }) => lv_name === pool && lv_attr.startsWith('t'));
  if (own === undefined) {
    const message = `the volume group ${group} has no thin pool ${pool}: create it with lvcreate --type thin-pool`;
    throw new DriverFailure('PoolMissing', message, true);
  }
  const volumes = new Map<string, ThinVolume>();
  for (const row of rows.filter(({ pool_lv }) => pool_lv === pool)) {
    const tag = row.lv_tags.split(',').find((one) => one.startsWith(USED_TAG));
    const usedBytes = row.data_percent === '' ? Number(tag?.slice(USED_TAG.length)) || 0 : usedOf(row);
    const isWritable = row.lv_attr[1] === 'w';
    volumes.set(row.lv_name, { id: row.thin_id, bytes: Number(row.lv_size), usedBytes, isWritable });
  }
  return { state: stateOf(own, group), volumes };
}

type Row = z.infer<typeof rowSchema>;

function usedOf({ lv_size, data_percent }: Row): number {
  return Math.round((Number(lv_size) * Number(data_percent)) / 100);
}

function stateOf(pool: Row, group: string): StoreState | undefined {
  if (pool.lv_attr[4] === '-') return undefined;
  const sizeBytes = Number(pool.lv_size);
  const unit = { bytes: Number(pool.vg_extent_size), wayOut: `run vgchange -s 1m ${group}` };
  const refusal = refusalOf(pool, `${group}/${pool.lv_name}`);
  return { sizeBytes, freeBytes: sizeBytes - usedOf(pool), unit, ...(refusal === undefined ? {} : { refusal }) };
}

/** The letters of `lv_attr` are in lvs(8): the fifth is the state, the eighth means zeroing, the ninth is the health. */
function refusalOf({ lv_attr, metadata_percent }: Row, place: string): DriverFailure | undefined {
  if (Number(metadata_percent) >= METADATA_PERCENT_MAX) {
    const full = `the metadata of the thin pool ${place} is ${Math.floor(Number(metadata_percent))} % full`;
    return new DriverFailure('DiskFull', `${full}: enlarge it with lvextend --poolmetadatasize`, true);
  }
  if (/^.{4}[cC]|^.{8}[FMXp]/.test(lv_attr)) {
    const message = `the thin pool ${place} is damaged (${lv_attr} in lvs): repair it as lvmthin(7) describes`;
    return new DriverFailure('PoolFailed', message, true);
  }
  if (lv_attr[4] === 's') {
    return new DriverFailure(
      'PoolFailed',
      `the thin pool ${place} is suspended: run lvchange --refresh ${place}`,
      true,
    );
  }
  if (lv_attr[7] === 'z') return undefined;
  const message = `the thin pool ${place} does not zero new blocks, so guests could read each other's old data: run lvchange --zero y ${place}`;
  return new DriverFailure('Unsupported', message, true);
}
