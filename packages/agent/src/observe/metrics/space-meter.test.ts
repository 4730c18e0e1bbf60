import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { SpaceMeter, type SpaceMeterOptions } from './space-meter.ts';

const GIB = 2 ** 30;
const journal = { log: () => undefined };

async function hostOf(t: Test) {
  const root = await scratch(t);
  return { root, config: { dataDir: join(root, 'data'), microvm: { stateDir: join(root, 'vms') } } };
}

t.test('places on one file system are measured as one, and /boot only on NixOS', async (t) => {
  const { root, config } = await hostOf(t);
  const meter = new SpaceMeter({ config, journal, root });
  const places = async () => (await meter.measure()).map((one) => one.places);
  t.same(await places(), [['store', 'data', 'state']]);
  await mkdir(join(root, 'run/current-system'), { recursive: true });
  t.same(await places(), [['store', 'boot', 'data', 'state']]);
  const [{ bytes } = { bytes: { size: 0, free: 0 } }] = await meter.measure();
  t.ok(bytes.free > 0 && bytes.size >= bytes.free);
});

t.test('a shortage lasts until there is clearly room, also while its disk fails', async (t) => {
  const { root, config } = await hostOf(t);
  let free: number | undefined = 4 * GIB;
  const measure: SpaceMeterOptions['measure'] = async (path, places) => {
    const isData = places.includes('data');
    const left = isData ? free : 50 * GIB;
    if (left === undefined) throw new Error('EIO');
    return {
      places,
      path,
      device: Number(isData),
      bytes: { size: 100 * GIB, free: left },
      inodes: { size: 0, free: 0 },
    };
  };
  const meter = new SpaceMeter({ config, journal, root, measure });
  const short = { shortages: [{ places: ['data'], path: config.dataDir, resource: 'bytes', isExhausted: false }] };
  for (free of [4 * GIB, 3 * GIB, undefined, 6 * GIB]) t.same(await meter.poll(), short);
  free = 8 * GIB;
  t.same(await meter.poll(), {});
});
