import t from 'tap';
import type { Exec } from '../../base/exec.ts';
import { PoolMeter } from './pool-meter.ts';

const GIB = 2 ** 30;

t.test('a pool of block devices has the space of its storage, and not that of its directory', async (t) => {
  const stdout = `filesystem\t${GIB}\t0\tdev\n`;
  const exec: Exec = async () => ({ code: 0, signal: null, stdout, stderr: '', timedOut: false });
  const logged: string[] = [];
  const path = import.meta.dirname;
  const rooms = await new PoolMeter(exec, { log: (_, event) => void logged.push(event) }).measure([
    { name: 'full', path, keys: { type: 'zfs', dataset: 'tank/vms' } },
    { name: 'gone', path: `${path}/gone` },
    { name: 'files', path },
  ]);
  t.same(rooms[0], { name: 'full', sizeBytes: GIB, freeBytes: 0 });
  t.match(rooms, { length: 2, 1: { name: 'files' } });
  t.same(logged, ['metrics.notMeasured']);
});
