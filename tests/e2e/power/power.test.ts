/** `host power` with three real daemons, ipmitool and ipmi_sim. The test starts and kills n3xd as the power would. */
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { HostView } from '@n3x/core/api/schemas';
import t from 'tap';
import { Cluster, run, until } from '../cluster.ts';
import { startBmc } from './bmc.ts';

const WAIT_MS = 120_000;
const PASSWORD = randomBytes(8).toString('hex');

const cluster = await Cluster.formed(3);
t.teardown(() => cluster.destroy());
const bmc = await startBmc(join(cluster.directory, 'bmc'), PASSWORD);
t.teardown(() => bmc.stop());
const card = createSocket('udp4').bind(0, '127.0.0.1').unref();
await once(card, 'listening');
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const IPMI = `--bmc 127.0.0.1 --port ${bmc.port} --user n3x --secret infra.bmc`;
let printed = '';

/** The exit code and all output. */
async function ctl(line: string, host = n1): Promise<string> {
  const { code, stdout, stderr } = await host.call(line.split(' '), { timeoutMs: WAIT_MS });
  printed += stdout + stderr;
  return `${code} ${stdout}${stderr}`.trimEnd();
}

async function store(value: string): Promise<void> {
  const file = join(cluster.directory, 'password');
  await writeFile(file, value);
  await n1.json(['secret', 'set', 'infra.bmc', '--file', file]);
}

function isLost(name: string): Promise<boolean> {
  return until(`${name} is lost`, WAIT_MS, async () => !(await n1.json<HostView>(['host', 'show', name])).reachable);
}

function post(order: string, body: object, more: Record<string, string>): Promise<unknown> {
  const headers = { 'content-type': 'application/json', 'n3x-timeout-ms': '40000', ...more };
  const options = { socketPath: n1.socket, method: 'POST', path: `/v1/hosts/n3/power-switch/${order}`, headers };
  return new Promise((resolve, reject) => {
    request(options, (answer) => resolve(json(answer)))
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

await t.test('methods are stored and shown', async (t) => {
  t.match(await ctl('host power n3 on'), /^7 n3xctl: host n3 has no power method/);
  t.match(await ctl('host power n9 on'), /^3 /);
  t.match(await ctl(`host power-method set n3 ${IPMI}`), /^3 .*infra.bmc/);
  await ctl('project create infra');
  await store(`${PASSWORD}\n`);
  t.match(await ctl(`host power-method set n3 ${IPMI}`), /^0 /);
  t.match(await ctl('host show n3', n2), /Power method.*IPMI at 127.0.0.1 port \d+, user n3x, secret infra.bmc/);
  t.equal(await ctl('host power n3 status', n2), '0 host n3: on');
  t.match(await ctl('secret delete infra.bmc --yes'), /^7 n3xctl: the BMC of host n3 uses secret/);
  await ctl(`host power-method set n2 --mac 3C-EC-EF-12-AB-CD --broadcast 127.0.0.1 --port ${card.address().port}`);
  t.match(await ctl('host power n2 off'), /^7 .*"off" needs a BMC$/);
  t.match(await ctl('host power n2 on --pxe uefi'), /^7 .*--pxe needs a BMC$/);
});

await t.test('a BMC that refuses or hangs gives one line', async (t) => {
  await ctl(`host power-method set n3 ${IPMI} --cipher 17`);
  t.match(await ctl('host power n3 status'), /^1 .*refuses the cipher suite.*$/);
  await ctl(`host power-method set n3 ${IPMI.replace('n3x', 'nobody')} --cipher 3`);
  t.match(await ctl('host power n3 status'), /^1 .*has no user nobody.*$/);
  await ctl(`host power-method set n3 ${IPMI} --cipher 3`);
  await store('wrong');
  t.match(await ctl('host power n3 status'), /^1 .*refuses the password of user n3x.*$/);
  for (const value of [`${PASSWORD}\0`, PASSWORD.repeat(2)]) {
    await store(value);
    t.match(await ctl('host power n3 status'), /^7 .*one line of 1 to 20 bytes.*$/);
  }
  await store(PASSWORD);
  await bmc.refuse('boot');
  t.match(await ctl('host power n3 cycle --pxe bios --force -y'), /^1 .*refuses "bootdev pxe".*$/);
  await bmc.refuse('power');
  t.match(await ctl('host power n3 off --force -y'), /^1 .*refuses "power off".*$/);
  await bmc.refuse('');
  bmc.child.kill('SIGSTOP');
  const hanging = ctl('host power n3 status');
  const line = await until('ipmitool runs', WAIT_MS, async () => {
    const pids = (await readFile(`/proc/${n1.pid}/task/${n1.pid}/children`, 'utf8')).trim().split(' ');
    const lines = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8')));
    return lines.find((one) => one.startsWith('ipmitool'));
  });
  t.notMatch(line, /\0-P|XXXX/, 'ipmitool would overwrite a password in its arguments');
  printed += line;
  t.match(await hanging, /^\d+ n3xctl: the BMC of host n3 at 127.0.0.1 does not answer n1 in time.*$/);
  bmc.child.kill('SIGCONT');
  t.same(await bmc.orders(0), []);
});

await t.test('a cut needs consent and another host, and the quorum must spare the host', async (t) => {
  t.match(await ctl('host power n3 off --force'), /^2 n3xctl: nothing was changed/);
  t.match(await ctl('host power n3 off --force -y', n3), /^7 .*cannot cut its own power/);
  t.equal(await ctl('host power n3 on'), '0 host n3: is on already');
  t.match(await ctl('host power n3 on --pxe uefi'), /^7 .*cycle --pxe uefi/);
  await n2.kill('SIGKILL');
  await isLost('n2');
  t.match(await ctl('host power n3 cycle -y'), /^7 n3xctl: n3 votes, and n2 is away.*--force$/);
  t.same(await bmc.orders(0), []);
});

await t.test('Wake-on-LAN sends the magic packet, and waits for the host', async (t) => {
  t.match(await ctl('host power n2 status'), /^0 host n2: unknown/);
  const waiting = ctl('host power n2 on --wait');
  const [packet]: Buffer[] = await once(card, 'message');
  t.match(packet?.toString('hex'), /^f{12}(3cecef12abcd){16}$/);
  await n2.start();
  t.equal(await waiting, '0 host n2: is up');
});

await t.test('a host that hangs is cycled once, and boots from the network', async (t) => {
  await n3.kill('SIGKILL');
  await isLost('n3');
  t.equal(await ctl('host power n3 status'), '0 host n3: on, but its n3xd is unreachable');
  const again = () => post('cycle', {}, { 'n3x-request-id': 'once' });
  t.match([await again(), await again()], [{ changed: true }, { changed: true }]);
  t.same(await bmc.orders(2), ['power 0', 'power 1']);
  const waiting = ctl('host power n3 cycle --pxe uefi --wait -y');
  t.same(await bmc.orders(3), ['boot pxe', 'power 0', 'power 1']);
  await n3.start();
  t.equal(await waiting, '0 host n3: is up');
});

await t.test('a spare host goes off, and counts as away immediately', async (t) => {
  await cluster.takesVms();
  t.equal(await ctl('host power n3 off --wait -y'), '0 host n3: switched off');
  t.match(await ctl('api GET /v1/hosts/n2/power'), /n3 is away/);
  t.equal(await ctl('host power n3 off -y'), '0 host n3: is off already');
  t.same(await bmc.orders(1), ['power 0']);
});

await t.test('a host that has started without a quorum switches the others on', async (t) => {
  for (const host of cluster.hosts) await host.kill('SIGKILL');
  await n1.start();
  t.equal(await ctl('host power n3 status'), '0 host n3: off');
  t.equal(await ctl('host power n2 on'), '0 host n2: n1 has sent the Wake-on-LAN packet');
  t.equal(await ctl('host power n3 on'), '0 host n3: switched on');
  t.match(await ctl('host power n3 off -y'), /^7 n3xctl: host n1 has no quorum.*--force$/);
  t.equal(await ctl('host power n3 off -y --force'), '0 host n3: switched off');
  const waiting = ctl('host power n3 on --wait');
  t.same(await bmc.orders(3), ['power 1', 'power 0', 'power 1']);
  await Promise.all([n2.start(), n3.start()]);
  t.equal(await waiting, '0 host n3: is up');
});

await t.test('orders are audited, and the password is nowhere', async (t) => {
  const audit = await ctl('audit -o json');
  for (const action of ['host.poweron', 'host.powercut', 'host.powercycle']) t.match(audit, action);
  t.notMatch(printed, PASSWORD);
  t.match(await run('grep', ['-r', PASSWORD, n1.directory, n2.directory, n3.directory]), { stdout: /^$/, code: 1 });
});

await t.test('an operator may only switch on', async (t) => {
  const [key] = /n3xk_[\w-]+/.exec(await ctl('key create night --role operator')) ?? [];
  const as = { authorization: `Bearer ${key}` };
  const forbidden = { error: { code: 'N3X_FORBIDDEN' } };
  t.match(await post('on', {}, as), { changed: false });
  t.match(await post('on', { pxe: 'uefi' }, as), forbidden);
  for (const order of ['off', 'cycle']) t.match(await post(order, { force: true }, as), forbidden);
});

await t.test('a deleted method frees its secret', async (t) => {
  t.equal(await ctl('host power-method delete n3'), '0 host n3: power method deleted');
  t.match(await ctl('secret delete infra.bmc --yes'), /^0 /);
});
