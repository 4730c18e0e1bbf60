import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import type { Exec } from '../../base/exec.ts';
import { bindPci, VFIO } from './binding.ts';

t.test('no second process follows one that waits in a driver', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'n3x-binding-'));
  const address = '0000:01:00.0';
  t.teardown(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'sys/bus/pci/devices', address), { recursive: true });
  const entered = Promise.withResolvers<void>();
  const driver = Promise.withResolvers<void>();
  let processes = 0;
  const exec: Exec = async () => {
    const timedOut = ++processes === 1;
    entered.resolve();
    await driver.promise;
    return { code: timedOut ? null : 0, signal: timedOut ? 'SIGKILL' : null, stdout: '', stderr: '', timedOut };
  };
  const bind = () => bindPci({ name: 'n1', root, shareRoots: [], links: [], exec }, address, VFIO, VFIO);
  const first = bind();
  await entered.promise;
  await t.rejects(bind(), /a driver hangs.*reboot n1/);
  t.equal(processes, 1);
  driver.resolve();
  await t.rejects(first, /a driver hangs/);
  t.equal(await bind(), undefined);
});
