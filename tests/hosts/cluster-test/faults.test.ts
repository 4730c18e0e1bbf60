/** `cluster test` fails for each fault of a cluster, names its cause, and still cleans up. */
import type { HostView } from '@n3x/core/api/schemas';
import t, { type Test } from 'tap';
import { tool } from '../../compliance/pools/loop-disk.ts';
import { until } from '../../e2e/until.ts';
import { startScene, timeoutMs } from './scene.ts';

t.setTimeout(2 * timeoutMs);
const { lab, n1, bulk3, ctl, test, state, destroy } = await startScene();
t.teardown(destroy);
const before = await state();
const onN3 = (script: string) => lab.host('n3').must(['sh', '-ec', script]);
const n3Has = (what: string, holds: (host: HostView) => unknown) =>
  until(`n3 ${what}`, timeoutMs, async () => Boolean(holds(await n1.ask<HostView>('/v1/hosts/n3'))));

/** Runs the test, which must fail with these rows and no others. */
async function fails(t: Test, flags: string, causes: Readonly<Record<string, RegExp>>): Promise<void> {
  const exported = await ctl('export');
  const { code, stderr, failures } = await test(flags);
  const found = Object.fromEntries(failures.map(({ host, check, details }) => [`${host} ${check}`, details]));
  t.equal(code, 1, stderr);
  t.same(Object.keys(found), Object.keys(causes));
  t.match(found, causes);
  t.equal(await ctl('export'), exported);
}

await t.test('a host without KVM', { timeout: timeoutMs }, (t) =>
  fails(t, '--host n1 --only boot', { 'n1 kvm': /the guest is emulated, because KVM does not work on this host/ }),
);

await t.test('a blocked VXLAN port', { timeout: timeoutMs }, async (t) => {
  await onN3(
    "echo 'table inet block { chain in { type filter hook input priority -10; udp dport 7421 drop; }; }' | nft -f -",
  );
  t.teardown(() => onN3('nft delete table inet block'));
  await fails(t, '--host n1 --host n3 --only network --network backend', {
    'n1 link': /^to n3: no packet arrives: allow UDP port 7421/,
    'n3 link': /^to n1: no packet arrives: allow UDP port 7421/,
  });
});

await t.test('a wrong MTU, which on a bridge only the guests notice', { timeout: timeoutMs }, async (t) => {
  // As a switch would. Networks follow an MTU that a host's own link has.
  const rule = 'iifname host0 ip protocol != tcp ip length > 1400 drop';
  await onN3(
    `echo 'table bridge block { chain in { type filter hook prerouting priority -300; ${rule}; }; }' | nft -f -`,
  );
  t.teardown(() => onN3('nft delete table bridge block'));
  await fails(t, '--host n1 --host n3 --only network', {
    'n1 link': /^to n3: only packets of up to 13\d\d bytes arrive, and VMs send up to 1430/,
    'n3 link': /^to n1: only packets of up to 13\d\d bytes arrive, and VMs send up to 1430/,
    'n3 network': /^only packets of up to 1400 bytes reach the guest on n1, and VMs send up to 1500: correct the MTU/,
  });
});

await t.test('a bridge that does not lead to the router', { timeout: timeoutMs }, async (t) => {
  await onN3(
    "echo 'table bridge block { chain in { type filter hook forward priority -10; udp dport 67 drop; }; }' | nft -f -",
  );
  t.teardown(() => onN3('nft delete table bridge block'));
  await fails(t, '--host n3 --only network --network home', { 'n3 network': /^no DHCP server has answered the guest/ });
});

await t.test('a path that carries pings, but no TCP', { timeout: timeoutMs }, async (t) => {
  await onN3(
    "echo 'table bridge block { chain in { type filter hook forward priority -10; tcp dport 80 tcp dport set 81; }; }' | nft -f -",
  );
  t.teardown(() => onN3('nft delete table bridge block'));
  await fails(t, '--host n1 --host n3 --only network --network home', {
    'n3 network': /a download from it by TCP fails/,
  });
});

await t.test('a missing bridge', { timeout: timeoutMs }, async (t) => {
  await n1.must(['sh', '-c', 'ip link add br9 up type bridge']);
  await until('n1 has told of its bridge', timeoutMs, () => ctl('network create office --bridge br9 --dhcp external'));
  t.teardown(() => ctl('network delete office --yes'));
  await fails(t, '--host n3 --only network --network office', { 'n3 link': /^it has no bridge br9: make the bridge/ });
});

await t.test('a pool that is read-only, before and after n3xd has noticed it', { timeout: timeoutMs }, async (t) => {
  const flags = '--host n3 --pool bulk --only disk --without-kvm';
  await tool('mount', '-o', 'remount,ro', bulk3.path);
  t.teardown(() => tool('mount', '-o', 'remount,rw', bulk3.path));
  const { code, failures } = await test(flags);
  t.same([code, failures.length], [1, 1]);
  t.match(failures[0], { host: /^n3$/, pool: /^bulk$/, details: /read-only file system/ });
  await n3Has('has a failed pool', ({ pools }) => pools.some(({ failure }) => failure));
  await fails(t, flags, { 'n3 disk': /^the pool has failed: .*read-only file system/ });
});

await t.test('a backup target that is away', { timeout: timeoutMs }, async (t) => {
  await onN3('mv /mnt/nas/backups /mnt/nas/away');
  t.teardown(() => onN3('mv /mnt/nas/away /mnt/nas/backups'));
  await fails(t, '--host n1 --only backup --without-kvm', {
    'n1 backup': /finds no repository at \/mnt\/nas\/backups/,
  });
  t.notMatch(await n1.read('srv/report.txt'), '/mnt/nas');
});

await t.test('a host that is off', { timeout: timeoutMs }, async (t) => {
  await lab.host('n3').crash();
  t.teardown(() => lab.host('n3').boot());
  await n3Has('is unreachable', ({ reachable }) => !reachable);
  await fails(t, '--host n3', { 'n3 host': /^it is unreachable/ });
});

await t.test('after the repairs, nothing stays', { timeout: timeoutMs }, async (t) => {
  await t.resolves(until('the cluster is as before', timeoutMs, async () => (await state()) === before));
});

await t.test("a lower MTU of a host's own link is no fault of a VXLAN", { timeout: timeoutMs }, async (t) => {
  await onN3('ip link set host0 mtu 1400');
  for (const host of lab.hosts)
    await until(`${host.name} follows the path`, timeoutMs, async () =>
      /n3-br\d+: .* mtu 1350 /.test(await host.must(['ip', 'link'])),
    );
  const { code, stderr, failures } = await test('--host n1 --host n3 --only network --network backend');
  t.same({ code, failures }, { code: 0, failures: [] }, stderr);
});
