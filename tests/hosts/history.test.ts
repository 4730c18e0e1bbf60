/** What events, situations and channels tell of reboots, shutdowns and outages, on three hosts with a real systemd. */
import type { VmView } from '@n3x/core/api/schemas';
import type { ClusterEvent } from '@n3x/core/model/event';
import t from 'tap';
import { until } from '../e2e/until.ts';
import type { Host } from './host.ts';
import { Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';
import { createVm } from './vm.ts';
import { noticesOf, openChannel } from './webhook.ts';

const timeoutMs = 120_000;
/** A shorter time without a quorum may be an election, in ms. */
const OUTAGE_MS = 10_000;

t.setTimeout(900_000);
const lab = await Lab.start();
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
await lab.form();
await openChannel(lab, '--after', '1s');
await createVm(lab, 'db', { args: ['--failover', 'stay', '--host', 'n2'] });
await createVm(lab, 'web', { args: ['--host-loss-grace', '15s'] });

const othersOf = (host: Host) => lab.hosts.filter((one) => one !== host);
const staleVm = (host: Host, name: string) => host.ask<VmView>(`/v1/vms/${name}?consistency=stale`);

/** Waits until all is well. Returns the host of `web`, and readers of what is told from now on. */
async function calm() {
  await lab.isWhole();
  await until('both VMs run, and all hosts are up', timeoutMs, async () => {
    const phases = await Promise.all(
      ['db', 'web'].map(async (name) => (await n1.ask<VmView>(`/v1/vms/${name}`)).phase),
    );
    const hosts = await n1.must(['n3xctl', 'host', 'list']);
    return phases.every((phase) => phase === 'running') && hosts.match(/^n\d +up /gm)?.length === 3;
  });
  await until("the channel has heard of each host's return", timeoutMs, async () => {
    const notices = (await noticesOf(lab)).filter(({ code }) => code?.startsWith('Host'));
    return notices.length === 2 * notices.filter(({ event }) => event === 'ended').length;
  });
  const allEvents = async (host: Host) =>
    (await host.json<{ items: ClusterEvent[] }>(['events', '--lines', '500'])).items;
  const lastIndex = Math.max(...(await allEvents(n1)).map(({ index }) => index));
  const known = (await noticesOf(lab)).length;
  const events = async (host: Host) => (await allEvents(host)).filter(({ index }) => index > lastIndex);
  const notices = async () => (await noticesOf(lab)).slice(known).filter(({ event }) => event === 'began');
  return {
    home: lab.host((await staleVm(n1, 'web')).hostName ?? ''),
    events,
    notices,
    event: (host: Host, wanted: string, name?: string) =>
      until(`the event ${wanted}`, timeoutMs, async () =>
        (await events(host)).find(({ reason, about }) => reason === wanted && about.name === (name ?? about.name)),
      ),
    notice: (wanted: string, about: string) =>
      until(`the notice ${wanted}`, timeoutMs, async () =>
        (await notices()).find(({ code, name }) => code === wanted && name === about),
      ),
  };
}

/** Waits until a host has known for long enough that there is no quorum. */
async function outageOn(host: Host): Promise<void> {
  const hasNoQuorum = async () => /No quorum/.test((await host.ctl(['cluster', 'status', '--stale'])).stdout);
  await until('there is no quorum', timeoutMs, hasNoQuorum);
  const sinceMs = performance.now();
  await until('that is an outage', timeoutMs, async () => performance.now() - sinceMs > OUTAGE_MS);
}

await t.test('a planned reboot is no error, and leaves the event Booted', async (t) => {
  const { event, notice, notices } = await calm();
  await n2.powerOff();
  t.match((await notice('HostOff', 'n2')).message, /db waits for n2/);
  await n2.boot();
  t.equal((await event(n1, 'Booted', 'n2')).severity, 'info');
  await calm();
  t.same(
    (await notices()).filter(({ severity }) => severity === 'error'),
    [],
  );
});

await t.test('an orderly restart of n3xd without VMs is no crash, and no boot', async (t) => {
  const { home, event, events, notices } = await calm();
  const [idle = n1] = othersOf(home).filter((host) => host !== n2);
  await idle.daemon('stop');
  await event(n2, 'HostAway', idle.name);
  await idle.daemon('start');
  await event(n2, 'Restarted', idle.name);
  await calm();
  const told = (await events(n2)).filter(({ about }) => about.name === idle.name).map(({ reason }) => reason);
  t.same(told.sort(), ['HostAway', 'HostBack', 'Restarted', 'Restarting']);
  t.same(await notices(), []);
});

await t.test('a planned shutdown of all hosts raises no alarm', async (t) => {
  const { event, events, notices } = await calm();
  // The shutdown may end n3xctl before it prints.
  await n1.ctl(['cluster', 'shutdown', '--yes'], { timeoutMs });
  await Promise.all(lab.hosts.map((host) => host.isOff()));
  await n1.boot();
  await outageOn(n1);
  await Promise.all(othersOf(n1).map((host) => host.boot()));
  for (const { name } of lab.hosts) await event(n1, 'Booted', name);
  t.equal((await event(n1, 'QuorumLost')).severity, 'info');
  await calm();
  t.same(
    (await events(n1)).filter(({ severity }) => severity !== 'info'),
    [],
  );
  t.same(
    (await notices()).filter(({ code }) => code !== 'HostOff'),
    [],
  );
});

await t.test('a freeze is announced, and recorded although its host loses its power', async (t) => {
  await n1.must(['n3xctl', 'cluster', 'set', 'restart-lease=15s']);
  const { home, event, notice } = await calm();
  for (const host of othersOf(home)) await host.daemon('stop');
  const dueMs = await until('the freeze is announced', timeoutMs, async () => {
    const { code, next } = (await staleVm(home, 'web')).situation ?? {};
    return code === 'LeaseEnding' && next?.inMs !== undefined && Date.now() + next.inMs;
  });
  t.match(await home.must(['n3xctl', 'vm', 'show', 'web', '--stale']), /gets no new lease\. web is frozen in \d:\d\d/);
  await until('web is frozen', timeoutMs, async () => (await staleVm(home, 'web')).status.reason === 'Frozen');
  await until('the watchdog has noted that', timeoutMs, () =>
    home.must(['readlink', `${STATE_DIRECTORY}/web/switch-froze`]),
  );
  await home.crash();
  await Promise.all([home.boot(), ...othersOf(home).map((host) => host.daemon('start'))]);
  const { atMs, message } = await event(home, 'Frozen', 'web');
  t.match(message, /did not resume before that host went down$/);
  t.ok(Math.abs(atMs - dueMs) < 3_000, `the freeze came ${atMs - dueMs} ms after its announced time`);
  await notice('VmWasFrozen', 'web');
});

await t.test('a host is down since it went with the quorum, and channels hear where its VM starts', async (t) => {
  const { home, event, notice } = await calm();
  const [witness = n1, other = n2] = othersOf(home);
  await Promise.all([other.crash(), home.crash()]);
  await outageOn(witness);
  const returnMs = Date.now();
  await other.boot();
  const { message = '' } = await notice('HostUnreachable', home.name);
  const [, promised] = /web starts on (n\d) at \d\d:\d\d:\d\d UTC/.exec(message) ?? [];
  await event(witness, 'QuorumLost');
  const { sinceMs = returnMs } = (await staleVm(witness, 'web')).situation ?? {};
  t.ok(sinceMs < returnMs, 'the situation began before the quorum was back');
  const failover = await event(witness, 'FailedOver', 'web');
  t.equal(failover.message, `from ${home.name} to ${promised}`);
  t.ok((await event(witness, 'LeaseEnded', 'web')).index < failover.index);
  t.same(lab.watch.violations, []);
});
