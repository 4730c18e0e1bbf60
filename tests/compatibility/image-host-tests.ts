/** From e5356626 on, the stored data of a release also has images, a runner and the resources of OpenTofu. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { consoleOf, ok } from '../e2e/backup-tools.ts';
import type { Release } from '../e2e/released.ts';
import { hardwareOf } from './used-host.ts';
import { testUsedHost } from './used-host-tests.ts';

const LISTS = {
  'project list': ['default', 'infra', 'shop'],
  'vm list -A': ['db', 'infra.db', 'infra.web-0', 'whole'],
  'image list -A': ['infra.base', 'sector'],
  'network list': ['lan'],
  'backup schedule list -A': ['infra.nightly'],
};

/** Adds the tests of such a release's `used.tgz`. */
export async function testImageHost(release: Release): Promise<void> {
  await testUsedHost(release, LISTS, (host) => {
    const hardware: string[] = JSON.parse(readFileSync(join(host.directory, 'hardware.json'), 'utf8'));
    const stored = join(host.directory, 'runner/microvm-qemu-whole');
    const runner = execFileSync('nix-store', ['--option', 'build-users-group', '', '--add', stored]).toString().trim();

    t.test('a VM from an image boots with its old runner, and has the same hardware after a rebuild', async (t) => {
      await ok(host, 'vm start whole --wait');
      t.equal((await host.vm('whole')).status.bootedRunner, runner);
      t.strictSame(await hardwareOf(host, 'whole'), hardware);
      await ok(host, 'vm update whole --rebuild --wait');
      t.strictSame(await hardwareOf(host, 'whole'), hardware);
      t.match((await host.call(['vm', 'delete', 'whole', '--yes'])).stderr, /is protected/);
    });

    t.test('a new VM boots from the old image', async (t) => {
      await ok(
        host,
        'vm create fresh --image sector --firmware bios --memory 64M --disk 256M --no-ssh --ready console:n3x-guest-ready',
      );
      t.match(await consoleOf(host, 'fresh'), /n3x-guest-ready/);
    });
  });
}
