/** A real fencing watchdog when someone removes its files. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { RealHost } from './real-host.ts';

/** Long enough for a few files to be removed. */
const SOON_MS = 3_000;
const LATER_MS = 600_000;

/** Directories and files below the host's own. The VMs are `a`, `taken` and `released`. */
const REMOVED = {
  'the runtime directory, as systemd does when n3xd stops': ['run'],
  'the state directory': ['vms'],
  'the drop-ins of the units': ['units'],
} as const;

/** Runs the tests on hosts from `make`. */
export function removedDirectories(name: string, make: () => Promise<RealHost>): void {
  for (const [what, paths] of Object.entries(REMOVED)) {
    t.test(`${name}: fenced VMs end, and released ones run on, without ${what}`, { buffered: true }, async (t) => {
      const host = await make();
      t.teardown(() => host.stop());
      t.same(await host.arm(host.now() + LATER_MS), { ok: true });
      await host.startVm('a', true);
      await host.startVm('taken', false);
      await host.pass('taken', 'adopt');
      await host.startVm('released', true);
      await host.pass('released', 'release');
      const deadline = host.now() + SOON_MS;
      t.same(await host.arm(deadline), { ok: true });
      await host.loseDaemon('killed');
      for (const path of paths) await rm(join(host.base, path), { recursive: true, force: true });
      await host.until(async () => !(await host.runs('a')) && !(await host.runs('taken')));
      t.ok(host.now() >= deadline, 'not before the deadline');
      await host.until(async () => (await host.watchdogs()).length === 0);
      t.ok(await host.runs('released'));
    });
  }

  t.test(`${name}: an n3xd that lives makes its directory good`, { buffered: true }, async (t) => {
    const host = await make();
    t.teardown(() => host.stop());
    t.same(await host.arm(host.now() + LATER_MS), { ok: true });
    await host.startVm('taken', false);
    await host.pass('taken', 'adopt');
    await rm(join(host.base, 'run'), { recursive: true });
    t.same(await host.arm(host.now() + SOON_MS), { ok: true });
    t.ok(await host.runs('taken'));
    // Now only the directory names it.
    for (const path of ['vms', 'units']) await rm(join(host.base, path), { recursive: true, force: true });
    await host.until(async () => !(await host.runs('taken')));
    t.pass('and what it had listed is listed again');
  });

  t.test(`${name}: an n3xd whose directory is gone stops in order`, { buffered: true }, async (t) => {
    const host = await make();
    t.teardown(() => host.stop());
    t.same(await host.arm(host.now() + LATER_MS), { ok: true });
    await rm(join(host.base, 'run'), { recursive: true });
    await host.close(false);
    await host.until(async () => (await host.watchdogs()).length === 0);
    t.pass('and leaves no watchdog behind');
  });

  t.test(`${name}: without its directory nothing fenced starts`, { buffered: true }, async (t) => {
    const host = await make();
    t.teardown(() => host.stop());
    t.same(await host.arm(host.now() + LATER_MS), { ok: true });
    await rm(join(host.base, 'run'), { recursive: true });
    await host.startVm('late', true);
    await host.until(async () => !(await host.runs('late')));
    t.pass();
  });
}
