import t from 'tap';
import { checkDiskUnits } from './disk-units.ts';

const check = (size: string, hasDiskSize = true) =>
  checkDiskUnits([{ name: 'size', label: 'Size', hasDiskSize }], { size });

t.test('the size of a disk needs a unit', async (t) => {
  for (const text of ['20', '+20', 'data:20', 'logs:1G\ndata:20:/data', 'name=data,size=20,keep'])
    t.throws(() => check(text), { message: 'Size: 20 needs a unit, such as 20G for GiB or 20M for MiB' }, text);
  for (const text of ['', 'none', '20G', '+1.5T', 'data2:20G:/srv/20', 'name=d20,size=20M'])
    t.doesNotThrow(() => check(text), text);
  t.doesNotThrow(() => check('2048', false), 'another field takes a bare number');
});
