/** The outputs here were printed by LVM 2.03.16 and thin-provisioning-tools 0.9.0. */
import { mkdir, mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Exec, RunResult } from '../../../../base/exec.ts';
import { scratch } from '../../../../base/test-scratch.ts';
import { usableFreeBytes } from '../pool-driver.ts';
import { DevicePool } from './device-pool.ts';
import { RECORD_FILE, writeRecord } from './device-record.ts';
import { BlockList } from './thin-metadata.ts';
import { ThinStore } from './thin-store.ts';

const MIB = 1_048_576;
const CHUNK = 65_536;
const NAME = 'n3x_0000000000000001';
const REPORT = `  {
      "report": [
          {
              "seg": [
                  {"lv_name":"n3x_0000000000000001", "lv_attr":"Vwi-a-tz--", "lv_size":"67108864", "pool_lv":"vms", "thin_id":"1", "data_percent":"0.00", "metadata_percent":"", "lv_tags":"", "vg_extent_size":"1048576"},
                  {"lv_name":"vms", "lv_attr":"twi-aotz--", "lv_size":"1073741824", "pool_lv":"", "thin_id":"", "data_percent":"0.00", "metadata_percent":"12.11", "lv_tags":"", "vg_extent_size":"1048576"}
              ]
          }
      ]
  }
`;
const DUMP = `<superblock uuid="" time="1" transaction="2" flags="0" version="1" data_block_size="128" nr_data_blocks="1000">
  <device dev_id="1" mapped_blocks="5" transaction="0" creation_time="0" snap_time="1">
    <range_mapping origin_begin="0" data_begin="0" length="4" time="0"/>
    <single_mapping origin_block="9" data_block="4" time="0"/>
  </device>
</superblock>
`;
const DELTA = `<superblock uuid="" time="1" transaction="2" data_block_size="128" nr_data_blocks="1000">
  <diff left="1" right="2">
    <same begin="0" length="3"/>
    <different begin="3" length="1"/>
    <left_only begin="9" length="1"/>
    <right_only begin="20" length="1"/>
  </diff>
</superblock>
`;

const root = await scratch(t);

/** A pool whose tools succeed unless `answer` says otherwise, and a directory with the volume of the report. */
async function setUp(report: string, answer: (call: string) => Partial<RunResult> | undefined = () => undefined) {
  const calls: string[] = [];
  const exec: Exec = async (argv, { output }) => {
    if (argv[1] !== 'lvs') calls.push(argv.join(' '));
    output?.write(DUMP);
    return { code: 0, signal: null, stdout: report, stderr: '', timedOut: false, ...answer(argv.join(' ')) };
  };
  const image = await mkdtemp(join(root, 'a'));
  const empty = await mkdtemp(join(root, 'b'));
  await writeRecord(image, { backend: 'lvm-thin', place: 'lab-vg/vms', name: NAME });
  return { pool: new DevicePool(new ThinStore('lab-vg/vms', exec), root), calls, image, empty };
}

function chunksOf(xml: string, kind: 'written' | 'freed' = 'written'): number[][] | undefined {
  const list = new BlockList();
  for (const piece of xml.match(/.{1,7}/gs) ?? []) list.write(piece);
  return list.effect()?.[kind].map(({ offset, length }) => [offset / CHUNK, length / CHUNK]);
}

t.test('lists of blocks are read, or not trusted at all', async (t) => {
  t.same(chunksOf(DUMP)?.flat(), [0, 4, 9, 1]);
  t.same(chunksOf(DELTA)?.flat(), [3, 1, 20, 1]);
  t.same(chunksOf(DELTA, 'freed')?.flat(), [9, 1]);
  t.equal(chunksOf(DELTA.replace('</superblock>', '')), undefined, 'cut off');
  t.equal(chunksOf(DELTA.replace('left_only', 'moved')), undefined, 'an unknown element');
  t.equal(chunksOf(DELTA.replace('begin="9"', 'start="9"')), undefined, 'an unknown attribute');
  t.equal(chunksOf(DUMP.replaceAll('\n', '')), undefined, 'another layout');
  t.equal(chunksOf(DUMP.replace(/ {2}<device.*<\/device>/s, '')), undefined, 'no volume');
});

t.test('a working pool reports its room and its images', async (t) => {
  const { pool, image, empty } = await setUp(REPORT);
  t.same(await pool.abilities(), { backend: 'lvm-thin', snapshots: 'instant', changes: true });
  const freeBytes = Math.floor(0.95 * 1024 * MIB);
  t.same(await pool.room(), { sizeBytes: 1024 * MIB, freeBytes, keptBytes: 1024 * MIB - freeBytes });
  t.same([await pool.size(image), await pool.size(empty)], [{ bytes: 64 * MIB, usedBytes: 0 }, undefined]);
});

t.test('a pool that would harm guests gets nothing new, and can be emptied', async (t) => {
  for (const [found, put, reason, message] of [
    ['"0.00", "metadata_percent":"12', '"95.10", "metadata_percent":"12', 'DiskFull', /lab-vg\/vms is 95 % full/],
    ['"12.11"', '"91.00"', 'DiskFull', /metadata .* is 91 % full/],
    ['twi-aotz--', 'twi-aot---', 'Unsupported', /lvchange --zero y lab-vg\/vms/],
    ['twi-aotz--', 'twi-cotzM-', 'PoolFailed', /is damaged/],
    ['twi-aotz--', 'twi-sotz--', 'PoolFailed', /is suspended: run lvchange --refresh lab-vg\/vms/],
  ] as const) {
    const { pool, calls, image, empty } = await setUp(REPORT.replace(found, put));
    const pair = { from: image, to: empty };
    await (reason === 'PoolFailed' ? t.rejects(pool.verify(), { message }) : t.resolves(pool.verify()));
    await t.rejects(pool.create(empty, MIB), { reason, message });
    await t.rejects(pool.snapshot([pair]), { reason, message });
    await t.rejects(pool.clone(pair), { reason, message });
    await t.rejects(pool.grow(image, 128 * MIB), { reason, message });
    t.same([calls, await readdir(empty)], [[], []]);
    if (String(message).includes('95')) t.equal(await usableFreeBytes(pool), 0);
    else await t.rejects(usableFreeBytes(pool), { reason, message }, 'the cause is not taken for a lack of space');
    await pool.remove(image);
    t.match(calls, [new RegExp(`lvremove .* lab-vg/${NAME}$`)]);
  }
});

t.test('a pool that needs a check is repaired before its metadata is enlarged', async (t) => {
  const { pool } = await setUp(REPORT.replace('twi-aotz--', 'twi-cotzM-').replace('"12.11"', '"100.00"'));
  await t.rejects(pool.verify(), { reason: 'PoolFailed', message: /repair it .*, and then enlarge/ });
});

t.test('each change is flushed to the disks', async (t) => {
  const { pool, calls, image } = await setUp(
    REPORT.replace('"12.11"', '"12.11", "devices":"/dev/sda2(0),x_rimage_0(0),/dev/sdb(7)"'),
  );
  await pool.grow(image, 128 * MIB);
  t.match(calls, [/^lvm lvextend/, /^sync \/dev\/sda2 \/dev\/sdb$/]);
});

t.test('a RAID below a cache is watched too', async (t) => {
  const row = /\{"lv_name":"vms".*/.exec(REPORT)?.[0] ?? '';
  const raid = row.replace('"vms"', '"[vms_tdata_corig]"').replace('twi-aotz--', 'rwi-aoC-r-');
  const { pool } = await setUp(REPORT.replace(row, `${row},${raid}`));
  t.match(await pool.health(), { degraded: /a disk of the RAID lab-vg\/vms_tdata_corig has failed/ });
});

t.test('a pool that is short of metadata is degraded, and has its free space', async (t) => {
  t.same(await (await setUp(REPORT.replace('"12.11"', '"79.00"'))).pool.health(), {});
  const { pool } = await setUp(REPORT.replace('"12.11"', '"91.00"'));
  t.match(await pool.health(), { degraded: /91 % full: enlarge it with lvextend --poolmetadatasize/, refusal: /91 %/ });
  t.equal((await pool.room()).freeBytes, Math.floor(0.95 * 1024 * MIB));
});

t.test('a device without a record is named', async (t) => {
  const exec: Exec = async () => ({ code: 0, signal: null, stdout: REPORT, stderr: '', timedOut: false });
  const path = await scratch(t);
  const pool = new DevicePool(new ThinStore('lab-vg/vms', exec), path);
  t.match(await pool.health(), { keptSpace: `n3x has no record of ${NAME} in lab-vg/vms` });
  const deepest = join(path, 'snapshots/s1/v1-0');
  await mkdir(deepest, { recursive: true });
  await writeRecord(deepest, { backend: 'lvm-thin', place: 'lab-vg/vms', name: NAME });
  t.same(await pool.health(), {});
});

t.test('a size that LVM would round is refused', async (t) => {
  const { pool, empty } = await setUp(REPORT.replaceAll('"1048576"', '"4194304"'));
  await t.rejects(
    pool.create(empty, 10 * MIB),
    /multiples of 4 MiB, and 10 MiB is not: set 12M .*vgchange -s 1m lab-vg/,
  );
});

t.test('a device has its record before it is made', async (t) => {
  const { pool, calls, empty } = await setUp(REPORT, (call) => (call.includes('lvcreate') ? { code: 5 } : undefined));
  await t.rejects(pool.create(empty, MIB), /lvm lvcreate failed/);
  t.match(calls[0], JSON.parse(await readFile(join(empty, RECORD_FILE), 'utf8')).name);
});

t.test('a missing pool is not mistaken for an empty one', async (t) => {
  for (const [answer, message] of [
    [{ code: 5, stderr: '  Volume group "lab-vg" not found\n' }, /has no volume group lab-vg/],
    [{ code: null, spawnError: 'ENOENT' }, /cannot run lvm/],
    [{ stdout: REPORT.replace('"lv_name":"vms"', '"lv_name":"other"') }, /has no thin pool vms/],
  ] as const) {
    const { pool, image } = await setUp(REPORT, () => answer);
    t.match(await pool.abilities(), { snapshots: 'none', note: message });
    await t.rejects(pool.verify(), { reason: 'PoolMissing', message });
    await t.rejects(pool.size(image), { reason: 'PoolMissing', message });
    await t.rejects(pool.remove(image), { reason: 'PoolMissing', message });
    t.same(await readdir(image), [RECORD_FILE]);
  }
});

t.test('a pool that LVM does not activate after a reboot names the way out', async (t) => {
  for (const [stderr, reason, message] of [
    [
      '  Activation of logical volume lab-vg/vms is prohibited while logical volume lab-vg/vms_tmeta is active.\n',
      'PoolMissing',
      /run lvchange --activate n lab-vg\/vms_tmeta lab-vg\/vms_tdata$/,
    ],
    ['  Check of pool lab-vg/vms failed (status:1). Manual repair required!\n', 'PoolFailed', /damaged .* lvmthin/],
  ] as const) {
    const inactive = REPORT.replace('twi-aotz--', 'twi---tz--');
    const { pool, calls } = await setUp(inactive, (call) =>
      call.includes('lvchange') ? { code: 5, stderr } : undefined,
    );
    await t.rejects(pool.verify(), { reason, message });
    t.notMatch(calls.join(), /--activate n/);
  }
});

t.test('only devices of this pool and of n3x are touched', async (t) => {
  const { pool, calls, image, empty } = await setUp(REPORT);
  await writeRecord(image, { backend: 'lvm-thin', place: 'old/vms', name: NAME });
  await t.rejects(pool.remove(image), /is in the lvm-thin pool old\/vms, but its pool is now/);
  await writeRecord(image, { backend: 'lvm-thin', place: 'lab-vg/vms', name: 'root' });
  await t.rejects(pool.remove(image), /device.json is damaged/);
  await writeFile(join(empty, 'volume.img'), '');
  await t.rejects(pool.size(empty), /is a file, but its pool is now lvm-thin/);
  t.same(calls, []);
});

t.test('a snapshot of the metadata that a crash has left is replaced', async (t) => {
  const stderr = 'device-mapper: message ioctl on lab--vg-vms-tpool  failed: Device or resource busy\n';
  const answers = [{ code: 1, stderr }];
  const { pool, calls, image } = await setUp(REPORT, (call) => (call.includes('reserve') ? answers.pop() : undefined));
  t.equal((await pool.data(image)).length, 2);
  const steps = calls.map((call) => /reserve|release|thin_dump/.exec(call)?.[0]);
  t.same(steps, ['reserve', 'release', 'reserve', 'thin_dump', 'release']);
});

t.test('a module that LVM may not load is named', async (t) => {
  const stderr =
    "modprobe: ERROR: could not insert 'dm_snapshot': Operation not permitted\n  /sbin/modprobe failed: 1\n";
  const { pool, image, empty } = await setUp(REPORT, (call) =>
    call.includes('lvcreate') ? { code: 3, stderr } : undefined,
  );
  await t.rejects(pool.snapshot([{ from: image, to: empty }]), {
    message: 'the kernel module dm_snapshot is not loaded: run modprobe -a dm_snapshot, also at each boot',
  });
});
