/** The guests of six kinds of homelab move and fail over, with their blocks unchanged. Each is asked itself. */
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { LAB_ADDRESS } from '../lab.ts';
import { STEP_MS, sh } from '../own-data/wiki.ts';
import { ADDRESSES, type Guest, Homelab, lanBridge } from './homelab.ts';

t.setTimeout(12 * STEP_MS);
const home = await Homelab.start();
const { lab } = home;
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');

const GUESTS = Object.keys(ADDRESSES) as Guest[];
const WITH_DATA = GUESTS.slice(0, 6);
const SECRETS: Partial<Record<Guest, string>> = {
  nat: '/sys/firmware/qemu_fw_cfg/by_name/opt/token/raw',
  direct: '/secrets/key',
  etc: '/secrets/key',
};
const isOnLan = (guest: Guest) => ADDRESSES[guest].startsWith('10.77.');
const settings = (of: (guest: Guest) => object) => Object.fromEntries(GUESTS.map((one) => [one, of(one)]));

async function refusal(line: string, pattern: RegExp): Promise<string> {
  await until(`the gaps name ${pattern}`, STEP_MS, async () =>
    pattern.test(await home.ctl(`vm explain ${line.split(' ')[2]}`)),
  );
  const { code, stderr } = await n2.ctl(line.split(' '));
  if (code === 0) throw new Error(`${line} has succeeded`);
  return stderr;
}

function untilOn(guest: Guest, ...hosts: string[]) {
  return until(`${guest} runs on ${hosts}`, STEP_MS, async () => {
    const { phase, hostName = '' } = await home.vm(guest);
    return phase === 'running' && hosts.includes(hostName ?? '');
  });
}

async function step(name: string, run: (t: Test) => Promise<void>): Promise<void> {
  if (t.passing()) await t.test(name, { timeout: 4 * STEP_MS }, run);
}

await step('n3x records where each interface leads', async (t) => {
  await home.deploy({ vms: settings(() => ({ failover: 'off' })) });
  for (const guest of GUESTS) {
    const script = WITH_DATA.includes(guest) ? `echo record-of-${guest} >/data/record; sync` : 'true';
    await home.ask(isOnLan(guest) ? 'lan' : n1, guest, script);
    await until(`${guest} has its setup`, STEP_MS, async () => (await home.vm(guest)).setup?.attachments.length === 1);
  }
  const shown = async (guest: Guest, text: string) =>
    t.resolves(
      until(`vm show ${guest} has "${text}"`, STEP_MS, async () => (await home.ctl(`vm show ${guest}`)).includes(text)),
    );
  await shown('nat', 'to the NAT bridge br-nat (10.1.0.1/24)');
  await shown('inner', 'to the host-only bridge br-inner (10.2.0.1/24)');
  await shown('lan', 'to the bridge br-lan (10.77.0.0/24)');
  await shown('routed', 'to a route with NAT (10.3.0.0/32)');
});

await step('a host that lacks something is refused, with what it lacks', async (t) => {
  for (const guest of WITH_DATA) await home.ctl(`volume adopt ${guest}`);
  t.match(await refusal('vm migrate nat --to n2', /token/), 'it lacks the credential /run/agenix/token');
  t.match(await refusal('vm migrate direct --to n2', /secrets/), 'it lacks the share /run/secrets/direct');
  t.match(
    await refusal('vm migrate lan --to n3', /br-lan/),
    'has no bridge like the bridge br-lan (10.77.0.0/24) of n1. To make it fit: make the bridge br-lan, and move the address of host0 to it on n3, with `networking.bridges."br-lan".interfaces = [ "host0" ];`',
  );
  await sh(n3, `ip route add 10.1.0.0/25 via ${LAB_ADDRESS}`);
  t.match(
    await refusal('vm migrate peer --to n3', /routes/),
    `it routes 10.1.0.0/25 through ${LAB_ADDRESS}, but the tap vm-peer`,
  );
  await sh(n3, 'ip route delete 10.1.0.0/25; ip link add br-nat up type bridge; ip address add 10.1.0.1/24 dev br-nat');
  await sh(n3, `ip neighbour add ${ADDRESSES.peer} lladdr 02:00:00:00:00:99 dev br-nat; ip link set br-nat mtu 1499`);
  t.match(
    await refusal('vm migrate peer --to n3', /another guest/),
    `it has another guest at ${ADDRESSES.peer}, on br-nat`,
  );
  await sh(n3, 'ip link delete br-nat');
  await until(
    'n3 has what peer needs',
    STEP_MS,
    async () => !(await home.ctl('vm explain peer')).includes('another guest'),
  );
});

await step('a moved guest keeps its gateway and its neighbours, and every host reaches it', async (t) => {
  await home.deploy({ vms: settings((one) => ({ failover: 'off', carrySecrets: one in SECRETS })) });
  await until('n2 is ready for nat', STEP_MS, async () => !(await home.ctl('vm explain nat')).includes('token'));
  for (const guest of ['nat', 'routed', 'lan', 'direct'] as const) await home.ctl(`vm migrate ${guest} --to n2 --wait`);
  await home.ctl('vm migrate etc --to n3 --wait');
  for (const [guest, gateway] of [
    ['nat', '10.1.0.1'],
    ['routed', '10.3.0.0'],
    ['etc', '10.2.0.1'],
  ] as const) {
    for (const host of lab.hosts) {
      t.equal((await home.ask(host, guest, 'true')).client, gateway, `${host.name} reaches ${guest} as its gateway`);
      await t.resolves(sh(host, `ping -c 1 -w 20 ${ADDRESSES[guest]}`));
    }
  }
  await home.reached(n3, 'nat', ['10.1.0.1', ADDRESSES.peer, LAB_ADDRESS]);
  await home.reached(n3, 'routed', ['10.3.0.0', ADDRESSES.hop, LAB_ADDRESS]);
  await home.reached(n2, 'etc', ['10.2.0.1', ADDRESSES.inner]);
  for (const guest of ['lan', 'direct'] as const) await home.reached('lan', guest, [LAB_ADDRESS, '10.77.0.1']);
  const forwarded = await home.ask('lan', '10.77.0.1:8080', 'hostname; head -c 3000000 /dev/zero | tr -c x y');
  t.same([forwarded.client, forwarded.output.slice(0, 4), forwarded.output.length], [LAB_ADDRESS, 'nat\n', 3_000_004]);
});

await step('back on their first host, nothing of that is left', async (t) => {
  for (const guest of ['nat', 'routed', 'lan', 'direct', 'etc'] as const)
    await home.ctl(`vm migrate ${guest} --to n1 --wait`);
  await home.reached(n1, 'routed', [ADDRESSES.hop, LAB_ADDRESS]);
  const traces = `ip -o link | grep -E 'n3-|n3x-carried|altname br-lan' || true; nft list tables | grep carried || true`;
  for (const host of lab.hosts)
    await t.resolves(until(`${host.name} is clean`, STEP_MS, async () => (await sh(host, traces)) === ''));
});

await step('each gets a backup, and survives the loss of its host', async (t) => {
  await n3.write(lanBridge('br-lan', 3));
  await sh(n3, 'networkctl reload');
  await sh(
    n1,
    'umask 077; echo a-key-for-the-test >/etc/vault-key; n3xctl backup target create vault /var/lib/vault --key-file /etc/vault-key',
  );
  for (const guest of WITH_DATA) await sh(n1, `n3xctl --timeout 3m backup create ${guest}`);
  await home.deploy({
    vms: settings((one) => ({
      failover: 'restart',
      carrySecrets: one in SECRETS,
      ...(WITH_DATA.includes(one) && { maxLoss: '5min' }),
    })),
  });
  await home.ctl('cluster set replica-wait=0');
  for (const guest of GUESTS) {
    await until(`${guest} is ready to fail over`, STEP_MS, async () => {
      const { standby, replicas } = await home.vm(guest);
      return (standby?.ready.length ?? 0) > 0 && (!WITH_DATA.includes(guest) || Boolean(replicas?.newest));
    });
  }
  await n1.crash();
  for (const guest of GUESTS) await untilOn(guest, 'n2', 'n3');
  for (const [one, other] of [
    ['nat', 'peer'],
    ['inner', 'etc'],
    ['routed', 'hop'],
  ] as const) {
    const { hostName } = await home.vm(one);
    if (hostName === (await home.vm(other)).hostName)
      await home.ctl(`vm migrate ${other} --to ${hostName === 'n2' ? 'n3' : 'n2'} --wait`);
  }
  for (const guest of WITH_DATA) {
    for (const from of isOnLan(guest) ? (['lan'] as const) : [n2, n3]) {
      const { output } = await home.ask(from, guest, `cat /data/record ${SECRETS[guest] ?? ''}`);
      t.equal(output, `record-of-${guest}${guest in SECRETS ? `\nof-${guest}` : ''}`);
    }
  }
  await home.reached(n2, 'nat', ['10.1.0.1', ADDRESSES.peer, LAB_ADDRESS]);
  await home.reached(n2, 'peer', ['10.1.0.1', ADDRESSES.nat, LAB_ADDRESS]);
  await home.reached(n3, 'routed', ['10.3.0.0', ADDRESSES.hop, LAB_ADDRESS]);
  const inside = ['10.2.0.1', ADDRESSES.etc];
  t.same(await home.reached(n3, 'inner', inside, [LAB_ADDRESS, ADDRESSES.nat]), inside, 'host-only stays host-only');
  for (const guest of ['lan', 'direct'] as const) await home.reached('lan', guest, [LAB_ADDRESS]);
});

await step('the old host returns, and nothing answers twice', async (t) => {
  await n1.boot();
  t.equal((await home.ask('lan', '10.77.0.1:8080', 'hostname')).output, 'nat', 'its port forward works again');
  t.equal((await home.ask(n1, 'routed', 'hostname')).output, 'routed');
  await home.reached(n1, 'nat', ['10.1.0.1', ADDRESSES.peer, LAB_ADDRESS]);
  await home.reached(n1, 'routed', [ADDRESSES.hop, LAB_ADDRESS]);
  const { output } = await home.ask(
    n1,
    'nat',
    `for one in 10.1.0.1 ${ADDRESSES.peer}; do arping -b -c 3 -w 4 -I eth0 $one | grep -o "[[].*[]]" | sort -u | wc -l; done`,
  );
  t.equal(output, '1\n1', 'one MAC answers for the gateway, and one for the neighbour');
  for (const host of [n2, n3])
    t.notMatch(await sh(host, 'ip -4 -o address'), / 10\.[123]\.0\./, `${host.name} is no gateway`);
  t.same(lab.watch.violations, []);
});
