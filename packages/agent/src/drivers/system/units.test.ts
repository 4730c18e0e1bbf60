import t from 'tap';
import { childEnvironment } from '../../base/exec.ts';
import { TestNixos } from './test-nixos.ts';
import { Units } from './units.ts';

t.test('guests and transient units do not count against a system', async (t) => {
  await using host = await TestNixos.create();
  const guests = ['microvm@web', 'microvm-virtiofsd@web', 'microvm-tap-interfaces@web'];
  for (const name of [...guests, 'backup-now', 'microvm-exporter'])
    await host.write(`states/${name}.service`, 'failed\n');
  for (const name of ['microvm@db', 'nginx']) await host.write(`states/${name}.service`, 'restarting 1\n');
  await host.write('transient-backup-now.service', '');
  const units = new Units(childEnvironment({ PATH: host.places.path }));
  t.same((await units.failed()).sort(), ['microvm-exporter.service', 'old.service']);
  t.same(await units.restarting(), ['nginx.service']);
});
