import t from 'tap';
import { versionHas } from './versions.ts';

t.test('only some releases of QEMU 10 abort on short zeros', async (t) => {
  const versions = [
    '9.2.4',
    '10.0.2',
    '10.0.17',
    '10.1.0',
    '10.1.4',
    '10.1.5',
    '10.2.1',
    '10.2.2',
    '10.2.90',
    '11.0.0',
  ];
  const has = (text: string) =>
    versionHas(text.split('.').map(Number) as [number, number, number], 'abortsOnShortZeros');
  t.same(versions.filter(has), ['10.1.0', '10.1.4', '10.2.1', '10.2.90']);
});
