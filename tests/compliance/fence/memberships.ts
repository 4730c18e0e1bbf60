/** The fencing watchdog of a host that moves from one cluster to another. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { signalGroup } from '@n3x/agent/base/exec';
import t from 'tap';
import type { RealHost } from './real-host.ts';

/** Long enough for another daemon to start and arm its watchdog. */
const SOON_MS = 10_000;
/** Duration of each lease renewal. */
const LEASE_MS = 60_000;

const FIRST = 'aaaaaaaaaaaaaaaa';
const SECOND = 'bbbbbbbbbbbbbbbb';

/** Runs the tests on hosts from `make`. */
export function memberships(name: string, make: () => Promise<RealHost>): void {
  const cases = [
    // From a build that did not name the watchdogs of memberships.
    { first: undefined, isCounted: true, what: 'unnamed' },
    { first: FIRST, isCounted: false, what: 'named, without a running watchdog' },
  ];
  for (const { first, isCounted, what } of cases) {
    t.test(`${name}: no other membership moves a deadline (${what})`, { buffered: true }, async (t) => {
      const host = await make();
      t.teardown(() => host.stop());
      if (first !== undefined) await host.changeMembership(first);
      t.same(await host.arm(host.now() + LEASE_MS), { ok: true });
      await host.startVm('a', true);
      await host.startVm('taken', false);
      await host.pass('taken', 'adopt');
      const deadline = host.now() + SOON_MS;
      t.same(await host.arm(deadline), { ok: true });
      if (!isCounted) for (const pid of await counting(host)) signalGroup(pid, 'SIGKILL');

      await host.changeMembership(SECOND);
      t.same(await host.arm(host.now() + LEASE_MS), { ok: true });
      await host.startVm('b', true);
      await host.startVm('late', false);
      await host.pass('late', 'adopt');
      await host.until(async () => {
        t.same(await host.arm(host.now() + LEASE_MS), { ok: true });
        return !(await host.runs('a')) && !(await host.runs('taken'));
      });
      t.ok(host.now() >= deadline, 'not before the deadline');
      // The watchdog that killed them has finished once its directory is removed.
      await host.until(async () => (await watchdogs(host)).length === 1);
      t.ok((await host.runs('b')) && (await host.runs('late')), 'and nothing of the second one');
      t.same(await host.arm(host.now() + 1_000), { ok: true });
      await host.until(async () => !(await host.runs('b')) && !(await host.runs('late')));
    });
  }
}

/** Pids of all running watchdogs: processes, and services of the scripts that replace systemd. */
async function counting(host: RealHost): Promise<number[]> {
  const services = join(host.base, 'services');
  const files = (await readdir(services).catch(() => [])).filter((entry) => entry.endsWith('.service'));
  const pids = await Promise.all(files.map(async (file) => Number(await readFile(join(services, file), 'utf8'))));
  return [...(await host.watchdogs()), ...pids];
}

async function watchdogs({ base }: RealHost): Promise<string[]> {
  return (await readdir(join(base, 'run'))).filter((entry) => entry.startsWith('fence-'));
}
