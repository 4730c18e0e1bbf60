/** What a real watchdog does with VMs that are listed for freezing, and who can thaw them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { signalGroup } from '@n3x/agent/base/exec';
import t, { type Test } from 'tap';
import type { RealHost } from './real-host.ts';

const SOON_MS = 500;
const LEASE_MS = 5_000;
const LATER_MS = 600_000;

/** Runs the tests on hosts from `make`. Each begins with the freezable VM `a`. */
export function frozenProcesses(name: string, make: () => Promise<RealHost>): void {
  const test = (what: string, body: (t: Test, host: RealHost) => Promise<void>) =>
    t.test(`${name}: ${what}`, { buffered: true }, async (t) => {
      const host = await make();
      t.teardown(() => host.stop());
      t.same(await host.arm(host.now() + LATER_MS), { ok: true });
      await host.order({ type: 'startFreezable', name: 'a', graceMs: 0 });
      await body(t, host);
    });
  const isWhollyFrozen = async (host: RealHost, vm: string) =>
    (await host.isFrozen(vm)) && (await host.isFrozen(`${vm}-helper`));
  const freeze = async (host: RealHost): Promise<void> => {
    await host.arm(host.now() + SOON_MS);
    await host.until(() => isWhollyFrozen(host, 'a'));
  };
  const thaw = (host: RealHost, untilMs = host.now() + LATER_MS) => host.order({ type: 'thaw', name: 'a', untilMs });

  test('a listed VM is frozen with its helper, without the daemon, and others are killed', async (t, host) => {
    await host.startVm('b', true);
    const deadline = host.now() + 3 * SOON_MS;
    await host.arm(deadline);
    await host.loseDaemon('killed');
    await host.until(async () => (await isWhollyFrozen(host, 'a')) && !(await host.runs('b')));
    t.ok(host.now() >= deadline, 'not before the deadline');
    await host.nextDaemonAfterLoss();
    t.same(await host.arm(host.now() + LATER_MS), { ok: true });
    t.ok(await isWhollyFrozen(host, 'a'), 'a new lease alone thaws nothing');
    await thaw(host);
    t.same([await host.isFrozen('a'), await host.isFrozen('a-helper'), await host.runs('a')], [false, false, true]);
    await freeze(host);
  });

  test('nothing is thawed without a lease, or by a decision from an earlier lease', async (t, host) => {
    await freeze(host);
    await thaw(host);
    t.ok(await isWhollyFrozen(host, 'a'), 'the deadline has passed');
    await host.arm(host.now() + LATER_MS);
    await thaw(host, host.now() - 1);
    t.ok(await isWhollyFrozen(host, 'a'), 'the lease of the decision is over');
  });

  test('a slow daemon thaws within a lease, however many processes the host has', async (t, host) => {
    const crowd = spawn('sh', ['-c', 'for i in $(seq 200); do sleep 1000 & done; echo; wait'], { detached: true });
    t.teardown(() => void signalGroup(crowd.pid, 'SIGKILL'));
    await once(crowd.stdout, 'data');
    await freeze(host);
    await host.arm(host.now() + LATER_MS);
    await host.order({ type: 'slowDown', turnMs: 20 });
    for (let leases = 0; leases < 3 && (await host.isFrozen('a')); leases++) await thaw(host, host.now() + LEASE_MS);
    t.same([await host.isFrozen('a'), await host.isFrozen('a-helper')], [false, false]);
  });

  test('a VM is still thawed after the directory of the watchdog was removed', async (t, host) => {
    await freeze(host);
    await host.until(async () => (await readdir(join(host.base, 'vms', 'a'))).includes('switch-froze'));
    await host.arm(host.now() + LATER_MS);
    await rm(join(host.base, 'run'), { recursive: true });
    await host.arm(host.now() + 2 * LATER_MS);
    await thaw(host);
    t.notOk(await host.isFrozen('a'));
  });

  test('what a user has stopped is not thawed', async (t, host) => {
    signalGroup(await host.pid('a'), 'SIGSTOP');
    await host.until(() => host.isFrozen('a'));
    await thaw(host);
    t.ok(await host.isFrozen('a'));
  });

  test('a VM with a grace runs on for that long, without the daemon', async (t, host) => {
    await host.order({ type: 'startFreezable', name: 'b', graceMs: 4 * SOON_MS });
    const deadline = host.now() + SOON_MS;
    await host.arm(deadline);
    await host.loseDaemon('killed');
    await host.until(async () => (await host.isFrozen('b')) || (await host.isFrozen('b-helper')));
    t.ok(host.now() >= deadline + 4 * SOON_MS - 10, 'not before');
    await host.until(() => isWhollyFrozen(host, 'b'));
    t.ok(await isWhollyFrozen(host, 'a'));
  });

  test('a new lease within the grace counts it anew', async (t, host) => {
    const graceMs = 30 * SOON_MS;
    await host.order({ type: 'startFreezable', name: 'b', graceMs });
    await freeze(host);
    const overMs = host.now() + graceMs;
    await host.arm(host.now() + LATER_MS);
    await host.until(async () => host.now() > overMs + SOON_MS);
    t.same([await host.isFrozen('b'), await host.runs('b')], [false, true]);
  });

  test('a VM that was handed back is left alone', async (t, host) => {
    await host.order({ type: 'startFreezable', name: 'b', graceMs: 0 });
    await host.pass('b', 'release');
    await freeze(host);
    await host.arm(host.now() + LATER_MS);
    t.same([await host.isFrozen('b'), await host.runs('b')], [false, true]);
  });

  test('the next membership ends what is frozen, since nobody will thaw it', async (t, host) => {
    await freeze(host);
    await host.changeMembership('next');
    await host.until(async () => !(await host.runs('a')));
    t.pass();
  });
}
