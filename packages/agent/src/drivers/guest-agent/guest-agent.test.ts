/** The driver with the real qemu-ga, in one guest. What the guest has is read on its console. */

import { deepStrictEqual } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { ROUTES } from '@n3x/core/api/routes';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { keysHook, keysScript } from '@n3x/core/runner/seed-keys';
import t from 'tap';
import { FREEZE_LIMIT_MS, whileFrozen } from '../guests/guest-freeze.ts';
import { whilePaused } from '../guests/guest-pause.ts';
import type { RunningGuest } from '../guests/running-guests.ts';
import { eventually, inlineVm, TestHost } from '../vm/test-host.ts';
import { readClock } from './clock.ts';
import { abortAgentWork, agentAnswers, withAgent } from './port.ts';

t.setTimeout(600_000);
const WAIT_MS = 120_000;

const host = await TestHost.create();
const ended = new AbortController();
t.teardown(async () => {
  ended.abort();
  await host[Symbol.asyncDispose]();
});
const made = await inlineVm('db', {
  // Without `tsc=reliable`, a kernel on two emulated vCPUs counts timer ticks, and misses some on a busy machine.
  modules: '{ microvm.kernelParams = [ "tiny.agent" "tiny.ignore-shutdown" "tsc=reliable" ]; }',
  volumes: [{ name: 'data', sizeMib: 16, mountPoint: '/data' }],
  readiness: { type: 'agent' },
  health: { intervalSeconds: 1, failures: 2 },
});
// With one vCPU, the clock of the tiny guest counts instructions.
const vm = { ...made, spec: { ...made.spec, vcpu: 2 } };
for (const volume of vm.volumes ?? []) await host.volumes.store.create(volume);
host.driver.watch([{ vm, power: 'running' }]);
deepStrictEqual(await host.act({ type: 'build', vm }), { ok: true });
deepStrictEqual(await host.act({ type: 'start', vm, restarts: 0 }), { ok: true });
const guest = { name: 'db', pid: (await host.until('db', ({ ready }) => ready)).process?.pid ?? 0 };
await eventually(async () => (await host.log('db', 'console')).includes('a shell on this console'));
const terminal = await host.driver.openConsole('db', ended.signal);
let printed = '';
terminal.output.on('data', (chunk) => {
  printed += String(chunk).replaceAll('\r', '');
});

async function inGuest(line: string): Promise<string> {
  printed = '';
  terminal.input?.write(`echo; echo be''gin; ${line}; echo do''ne.\n`);
  await eventually(async () => printed.includes('done.\n'));
  return /begin\n(.*)done\.\n/s.exec(printed)?.[1]?.trim() ?? '';
}

/** Kills whatever has the agent's port, which one process can open at a time. */
async function freePort(): Promise<void> {
  await inGuest('port=$(echo /dev/vport*p1); killall -9 qemu-ga; kill -9 $!; until true <$port; do sleep 1; done');
}

async function restartAgent(flags = ''): Promise<void> {
  await freePort();
  await inGuest(`{ qemu-ga -p $port -t /run/n3x-agent ${flags} 2>/dev/null & }`);
  await eventually(() => agentAnswers(guest, 2000));
}

const holding = <T>(work: (running: RunningGuest) => Promise<T>) =>
  host.driver.guests.hold('db', (running) => (running ? work(running) : Promise.reject(new Error('db has ended'))));

/** The first report with this problem, or without any. On a busy machine, a guest may miss its time. */
async function report(code?: string, of: Parameters<typeof host.driver.agents.report>[0] = vm) {
  for (; ; await sleep(200)) {
    const said = ROUTES.getVmGuest.answer.schema.parse({ guest: await host.driver.agents.report(of) }).guest;
    if (said !== null && said.problem?.code === code) return said;
  }
}

const key = (name: string) => `ssh-ed25519 ${name.padEnd(32, 'A')} ${name}`;

/** The VM, as if it were image-based and had these keys. */
function keyed(generation: number, keys: string[], removed: string[] = []) {
  const spec = vmSpecSchema.parse({
    source: { kind: 'inline', boot: { firmware: 'bios', cdroms: ['iso'] }, sshKeys: keys },
  });
  return { ...vm, spec, keyChange: { generation, removed } };
}

async function giveKeys(generation: number, keys: string[], removed: string[] = []) {
  await host.act({ type: 'keys', name: 'db', uid: vm.uid, wanted: { generation, keys, removed } });
  return (await host.until('db', (seen) => seen.keys?.generation === generation && seen.keys.state !== 'asked')).keys
    ?.state;
}

const run = (script: string) => withAgent(guest, WAIT_MS, async (agent) => agent.ended(await agent.start(script)));
const keysOf = async (account: string) => (await inGuest(`cat ~${account}/.ssh/authorized_keys`)).split('\n');

t.test('the guest tells about itself, without control characters', async (t) => {
  await inGuest(String.raw`printf 'PRETTY_NAME="Tiny\033[2J%0999d"\n' 0 >/etc/os-release`);
  const said = await report();
  t.equal(said.system, 'Tiny [2J'.padEnd(256, '0'));
  t.equal(said.kernel, await inGuest('uname -r'));
  t.strictSame(said.addresses?.[0], { link: 'eth0', address: '10.0.2.15', prefix: 24 });
  t.equal(said.memory?.totalBytes, 1024 * Number(await inGuest("awk '/MemTotal/ { print $2 }' /proc/meminfo")));
  t.equal(await host.driver.agents.usedMemory(vm), undefined, 'its hardware has no balloon');
  const free = 1024 * Number(await inGuest("df -k /data | awk 'END { print $4 }'"));
  t.equal(said.fileSystems?.find(({ mountPoint }) => mountPoint === '/data')?.freeBytes, free);
});

t.test('its clock is right after twenty pauses, and after a pause in a freeze', async (t) => {
  const source = await inGuest('cat /sys/devices/system/clocksource/clocksource0/current_clocksource');
  t.match(source, /^(?:tsc|kvm-clock|arch_sys_counter)/m, 'its clock reads a counter, and so misses no ticks');
  const isRight = async () => {
    await sleep(200);
    const { offsetMs, errorMs } = await withAgent(guest, WAIT_MS, readClock);
    t.comment(`${Math.round(offsetMs)} ms, give or take ${Math.round(errorMs)}`);
    return Math.abs(offsetMs) + errorMs < 200;
  };
  for (let count = 0; count < 20; count += 1) await holding((running) => whilePaused(running, () => sleep(150)));
  await t.resolves(eventually(isRight));
  const freeze = await holding((running) =>
    whileFrozen(running, async () => void (await whilePaused(running, () => sleep(1000))), FREEZE_LIMIT_MS),
  );
  t.equal(freeze.problem, undefined);
  await t.resolves(eventually(isRight));
});

t.test('a long pause for a snapshot does not make it unhealthy', async (t) => {
  await host.until('db', ({ unhealthy }) => unhealthy === undefined);
  await holding((running) =>
    whilePaused(running, async () => {
      // An attempt at the clock may have reached the agent just before the pause, and probes would count its answer.
      abortAgentWork(guest.pid);
      // As long as three probes that get no answer.
      for (let count = 0; count < 3; count += 1) t.notOk(await agentAnswers(guest, 3000));
      t.equal(host.observed[0]?.unhealthy, undefined);
    }),
  );
});

t.test('a freeze takes the port from other work, which goes on afterwards', async (t) => {
  const order: string[] = [];
  const poll = withAgent(guest, WAIT_MS, async (agent) => {
    order.push('poll');
    while (!order.includes('frozen')) await agent.execute('guest-get-time').then(() => sleep(50));
  });
  await eventually(async () => order.length > 0);
  const work = async () => {
    t.ok(await agentAnswers(guest, 100), 'a probe passes meanwhile');
    order.push('frozen');
  };
  t.equal((await holding((running) => whileFrozen(running, work, FREEZE_LIMIT_MS))).problem, undefined);
  await poll;
  t.strictSame(order, ['poll', 'frozen', 'poll']);
});

t.test('a guest whose freeze hangs gets its snapshot without, and is thawed', async (t) => {
  const hook = 'echo $1 >>/run/calls; until [ -e /run/go ]; do sleep 1; done';
  await inGuest(`printf '#!/bin/sh\\n%s\\n' '${hook}' >/run/hook; chmod +x /run/hook`);
  await restartAgent('-F/run/hook');
  let calls = 0;
  const work = async () => {
    calls += 1;
  };
  t.match(await holding((running) => whileFrozen(running, work, 3_000)), { problem: /^the guest did not freeze/ });
  t.equal(calls, 1);
  await inGuest('touch /run/go');
  await eventually(async () => (await inGuest('echo $(cat /run/calls)')) === 'freeze thaw');
  t.equal(await inGuest('echo written >/data/file; sync; cat /data/file'), 'written');
  await restartAgent('-b guest-fsfreeze-freeze');
  t.has(await holding((running) => whileFrozen(running, work, FREEZE_LIMIT_MS)), { isUnable: true }, 'turned off');
  t.equal(calls, 2);
  await restartAgent();
});

t.test('a key is replaced in each account that has it, and other keys stay', async (t) => {
  const accounts = {
    root: [`no-pty ${key('old')}`, key('mine')],
    debian: [key('old')],
    git: [`command="serve" ${key('old')}`, key('friend')],
  };
  for (const [id, [name, lines]] of Object.entries(accounts).entries()) {
    await run(`chmod 755 / /etc /bin /bin/busybox; umask 022; echo ${name}:x:${id}:${id}::/${name}:/bin/sh >>/etc/passwd; mkdir -p /${name}/.ssh
      echo '${lines.join('\n')}' >/${name}/.ssh/authorized_keys; chown -R ${id} /${name}`);
  }
  const odd = `${key('new')} it's $(reboot) \\n`;
  const wanted = keyed(2, [odd], [key('old')]);
  t.match((await report(undefined, wanted)).login, { isConfirmed: false, message: /root still accepts old$/ });
  t.equal(await giveKeys(2, [odd], [key('old')]), 'confirmed');
  t.strictSame(await keysOf('root'), [key('mine'), `no-pty ${odd}`]);
  t.strictSame(await keysOf('debian'), [odd]);
  t.strictSame(await keysOf('git'), accounts.git);
  t.equal(await inGuest('stat -c %u:%a ~debian/.ssh/authorized_keys'), '1:600');
  const said = await report(undefined, wanted);
  t.equal(said.login?.isConfirmed, true);
  t.strictSame(
    said.rootKeys?.filter(({ isInSpec }) => !isInSpec).map(({ comment }) => comment),
    ['mine'],
  );

  await run(keysHook(keyed(0, [key('old')])).join());
  t.strictSame(await keysOf('debian'), [odd], 'the outdated seed of a reboot changes nothing');
  await run(keysHook({ ...keyed(0, [key('copy')]), uid: 'other' }).join());
  t.strictSame(await keysOf('debian'), [key('copy')], 'another VM with this disk needs no list of removed keys');
});

t.test('a new key has the limits of the one that it replaces, and a second file with that one is named', async (t) => {
  const backup = `command="rrsync /b" ${key('backup')}`;
  const wanted = { generation: 2, keys: [key('backup'), key('next')], removed: [key('last')] };
  await run(`tar -cf /before.tar ~root/.ssh /debian/.ssh /var/lib/n3x; cd ~root/.ssh
    echo '${backup}\nno-pty ${key('last')}' >authorized_keys; echo '${key('last')}' >authorized_keys2`);
  t.same(await run(keysScript(vm.uid, wanted)), {
    code: 1,
    said: `n3x: ${await inGuest('echo ~root')}/.ssh/authorized_keys2 has a removed key`,
    output: '',
  });
  t.strictSame(await keysOf('root'), [backup, `no-pty ${key('next')}`]);
  await run('rm ~root/.ssh/authorized_keys2; tar -xf /before.tar -C /');
});

t.test('keys that cannot be set are not confirmed', async (t) => {
  const login = async () => (await report(undefined, keyed(3, [key('third')]))).login?.message;
  await inGuest('chmod 500 ~debian/.ssh');
  t.equal(await giveKeys(3, [key('third')]), 'failed');
  t.match(await login(), /^not confirmed.*cannot write \/debian/);
  await restartAgent('-b guest-exec,guest-ssh-get-authorized-keys,guest-get-osinfo');
  t.equal(await giveKeys(4, [key('fourth')]), 'failed');
  t.match(await login(), /^not confirmed.*guest-exec/);
  t.strictSame(
    (await report()).rootKeys?.map(({ comment }) => comment),
    ['mine', 'third'],
    'it reads the file',
  );
});

t.test('an agent that hangs, is gone or sends 1 GiB gives one line, and the guest runs on', async (t) => {
  await inGuest('killall -STOP qemu-ga');
  t.match((await report('NoAnswer')).problem?.message, /does not answer/);
  t.equal((await host.until('db', (seen) => seen.unhealthy === true)).said, 'its guest agent does not answer');
  await freePort();
  t.match((await report('NoAgent')).problem?.message, /does not run in the guest/);
  t.equal(await giveKeys(5, [key('fifth')]), 'noAgent');
  for (const flood of ['dd if=/dev/zero bs=1M count=1024', "yes ''"]) {
    await freePort();
    await inGuest(`{ ${flood} >$port & }`);
    t.match((await report('BadAnswer')).problem?.message, /invalid or oversized answer/);
  }
  await restartAgent();
  const seen = await host.until('db', ({ unhealthy, keys }) => unhealthy === undefined && keys?.state === 'failed');
  t.equal(seen.process?.pid, guest.pid);
  t.strictSame(
    host.lines.filter((line) => !line.startsWith('info')),
    [],
  );
});

t.test('a clock that cannot be set is reported, until the agent allows it', async (t) => {
  await restartAgent('-b guest-set-time,guest-exec');
  await eventually(async () => {
    await holding((running) => whilePaused(running, () => sleep(500)));
    // A report waits for the attempt at the clock. An attempt that a pause overlaps is repeated, and only then counts.
    await report();
    await report();
    return host.observed[0]?.clockNotSet === true;
  });
  t.equal(host.lines.filter((line) => line.includes('microvm.clockNotSet')).length, 1);
  await restartAgent();
  await holding((running) => whilePaused(running, async () => undefined));
  await host.until('db', ({ clockNotSet }) => clockNotSet === undefined);
  await t.resolves(eventually(async () => Math.abs((await report()).clockOffsetMs ?? Number.NaN) < 200));
});

t.test('the agent shuts down a guest that ignores its power button, even one that somebody has frozen', async (t) => {
  await withAgent(guest, WAIT_MS, (agent) => agent.execute('guest-fsfreeze-freeze'));
  t.same(await host.act({ type: 'stop', name: 'db', uid: vm.uid, timeoutSeconds: 120 }), { ok: true });
  t.equal(host.observed[0]?.killed, undefined);
  t.match(await host.log('db', 'console'), /the agent shuts it down/);
});
