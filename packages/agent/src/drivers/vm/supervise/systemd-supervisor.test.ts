import { chmod, chown, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { bootMs } from '../../../base/boot-clock.ts';
import { type Exec, exec, signalProcess } from '../../../base/exec.ts';
import { FenceDirectory } from '../../fence/fence-directory.ts';
import { Layout } from '../../microvm/layout.ts';
import { eventually, isAlive } from '../test-host.ts';
import { readKilled } from './killed-file.ts';
import { hasLostLease } from './run-end.ts';
import { resolveSupervisor } from './supervisor-choice.ts';
import { SystemdSupervisor } from './systemd-supervisor.ts';
import { UNIT_STOP } from './unit-drop-in.ts';

t.setTimeout(300_000);

/**
 * Replaces systemctl, with the relevant behaviour of the real program: a unit has a main process and an
 * invocation, and it restarts when its process ends, unless a stop was requested first.
 */
const SYSTEMCTL = `#!/bin/sh
cd "$(dirname "$0")"
echo "$*" >>calls
verb=$1; unit=
for word; do unit=$word; done
alive() { [ -s pid ] && kill -0 "$(cat pid)" 2>/dev/null; }
begin() {
  ln -sfn "$(readlink vms/web/current)" vms/web/booted
  sh -c 'cd vms/web && exec ./current/bin/microvm-run' >/dev/null 2>&1 </dev/null &
  echo $! >pid
  cat /proc/sys/kernel/random/uuid | tr -d - >invocation
}
case $verb in
  cat) echo "ConditionPathExists=/state/%i/current/bin/microvm-run" ;;
  start) rm -f stopped; if [ -e late ]; then : >queued; elif [ ! -e fail ] && [ ! -e never ]; then begin; fi ;;
  daemon-reload) rm -f unloaded; cat units/*/50-n3x.conf 2>/dev/null | tee in-force >>loaded ;;
  is-system-running) if [ -e stopping ]; then echo stopping; exit 1; else echo running; fi ;;
  stop)
    case $unit in
      microvm@*) : >stopped; alive && [ -e gentle ] && kill "$(cat pid)"; : ;;
      *) [ -e vms/web/booted ] && echo "the scripts are there" >>calls ;;
    esac ;;
  kill) kill -9 "$(cat pid)" ;;
  show)
    case $2 in *,Environment) [ -e unloaded ] || grep -s ^Environment= in-force; exit 0 ;; esac
    echo "Type=$(cat type 2>/dev/null || echo simple)"
    if [ -e queued ]; then
      # Loaded anew for this start, with its conditions not looked at yet.
      echo "ActiveState=inactive"; echo "MainPID=0"; echo "ConditionResult=no"; echo "ConditionTimestampMonotonic=0"; echo "Job=7"
      rm queued; begin; exit
    fi
    [ ! -e late ] || { echo "ConditionResult=yes"; echo "ConditionTimestampMonotonic=500"; }
    if alive; then rm -f died
    elif [ -e pid ] && [ ! -e stopped ] && [ ! -e units/microvm@web.service.d/50-n3x.conf ]; then
      [ -e died ] || : >died
      if [ -z "$(find died -newermt '-2 seconds')" ]; then begin; rm -f died
      else echo "ActiveState=activating"; echo "MainPID=0"; exit; fi
    fi
    if alive; then
      echo "ActiveState=active"; echo "MainPID=$(cat pid)"
    elif [ -e fail ]; then echo "ActiveState=failed"; echo "MainPID=0"
    else echo "ActiveState=inactive"; echo "MainPID=0"; fi
    echo "ExecMainCode=2"; echo "ExecMainStatus=9"
    echo "InvocationID=$(cat invocation 2>/dev/null)"; echo "Result=exit-code" ;;
esac
`;

const RUNNER_RUN = `#!/bin/sh
rm -f off
while [ ! -e off ]; do sleep 0.02; done
`;
/** Waits for its standard input to end, as the scripts of older runners do. */
const RUNNER_SHUTDOWN = `#!/bin/sh
cd "$(dirname "$0")/../../vms/web"
if [ -e deaf ]; then cat; exit; fi
sleep 0.1
[ -n "$MAINPID" ] && : >off
cat
`;

function cause(restarts: number) {
  return { restarts, generation: 5, again: false, fenced: false };
}

async function setUp(t: { teardown(work: () => Promise<void>): void }) {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-systemd-'));
  const write = async (path: string, text: string) => {
    await mkdir(join(directory, path, '..'), { recursive: true });
    await writeFile(join(directory, path), text);
    await chmod(join(directory, path), 0o755);
  };
  await write('systemctl', SYSTEMCTL);
  await write('runner/bin/microvm-run', RUNNER_RUN);
  await write('runner/bin/microvm-shutdown', RUNNER_SHUTDOWN);
  const layout = new Layout({
    stateDir: join(directory, 'vms'),
    gcrootsDir: join(directory, 'roots'),
    owner: undefined,
  });
  await layout.create('web', {
    format: 1,
    uid: 'u',
    epoch: 1,
    builtGeneration: 1,
    restarts: 0,
    volumes: [],
    run: null,
  });
  await symlink(join(directory, 'runner'), layout.path('web', 'current'));
  const found: Exec = ([program, ...args], options) =>
    exec(program === 'systemctl' ? [join(directory, 'systemctl'), ...args] : [program, ...args], options);
  const log: string[] = [];
  const fence = await FenceDirectory.open(join(directory, 'run'), join(directory, 'vms'));
  const supervisor = new SystemdSupervisor({
    layout,
    fence,
    exec: found,
    environment: () => ({ N3X_KVM: 'yes' }),
    log: (event) => log.push(event),
    runtimeUnits: join(directory, 'units'),
  });
  const marker = async () => {
    const claim = await layout.claim('web');
    if (claim.kind !== 'managed') throw new Error(claim.kind);
    return claim.marker;
  };
  const pid = async () => Number(await readFile(join(directory, 'pid'), 'utf8'));
  t.teardown(async () => {
    const last = await pid().catch(() => 0);
    if (await isAlive(last)) signalProcess(last, 'SIGKILL');
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  return { directory, layout, fence, supervisor, marker, pid, log, exec: found, runner: join(directory, 'runner') };
}

t.test('which supervisor, and why', async (t) => {
  const { exec: run } = await setUp(t);
  const systemd = { exec: run, booted: async () => true };
  t.match(await resolveSupervisor('auto', '/state', systemd), { kind: 'systemd' });
  t.match(await resolveSupervisor('auto', '/other', systemd), {
    kind: 'direct',
    reason: /does not serve the state directory/,
  });
  t.match(await resolveSupervisor('direct', '/state', systemd), { kind: 'direct', reason: 'configured' });
  const none = { exec: run, booted: async () => false };
  t.match(await resolveSupervisor('auto', '/state', none), { kind: 'direct', reason: /not the init/ });
  await t.rejects(resolveSupervisor('systemd', '/state', none), { code: 'N3X_CONFIG' });
  const silent = async () => ({ code: null, signal: null, stdout: '', stderr: '', timedOut: true });
  await t.rejects(resolveSupervisor('auto', '/state', { ...systemd, exec: silent }), { code: 'N3X_TIMEOUT' });
});

t.test('a unit whose start waits in the queue of systemd has not been refused', async (t) => {
  const { supervisor, marker, pid, runner, directory } = await setUp(t);
  await writeFile(join(directory, 'late'), '');
  await supervisor.start('web', runner, cause(0));
  t.equal((await supervisor.inspect('web', await marker()))?.pid, await pid());
});

t.test('a look asks systemd only when a process has gone, or may have come', async (t) => {
  const { supervisor, marker, pid, runner, directory, layout, exec } = await setUp(t);
  const look = async () => {
    await writeFile(join(directory, 'calls'), '');
    const found = await supervisor.look('web', await marker());
    return [found?.pid, (await readFile(join(directory, 'calls'), 'utf8')) !== ''];
  };
  t.same(await look(), [undefined, false]);
  await supervisor.start('web', runner, cause(0));
  t.same(await look(), [await pid(), false]);
  await writeFile(layout.path('web', 'off'), '');
  await eventually(async () => !(await isAlive(await pid())));
  t.same(await look(), [undefined, true]);
  await exec(['systemctl', 'start', 'microvm@web.service'], { timeoutMs: 10_000 });
  t.same(await look(), [await pid(), true], 'started by hand');
});

t.test('a guest that obeys is stopped before systemd restarts it', async (t) => {
  const { layout, supervisor, marker, pid, runner, directory, log } = await setUp(t);
  await supervisor.start('web', runner, cause(3));
  const running = await supervisor.inspect('web', await marker());
  t.equal(running?.pid, await pid());
  t.match(await marker(), { restarts: 3, run: { supervisor: 'systemd', pid: running?.pid } });
  t.equal(await layout.readLink('web', 'booted'), runner);
  await supervisor.stop('web', 60_000);
  t.notOk(await isAlive(running?.pid ?? 0));
  t.equal(await supervisor.inspect('web', await marker()), undefined);
  t.match(await marker(), { run: null, lastExit: undefined });
  t.same(log, [], 'not stopped hard');
  const calls = await readFile(join(directory, 'calls'), 'utf8');
  t.notMatch(calls, /enable|^kill/m, 'only started and stopped');
  t.match(calls, /start --no-block microvm@web.service/);
  t.match(
    calls,
    /stop microvm-tap-interfaces@web.service microvm-macvtap-interfaces@web.service .*\nthe scripts are there/,
    'and nothing is left of what it made on the host',
  );
});

t.test('a guest that does not obey is killed, and stays down', async (t) => {
  const { supervisor, marker, runner, layout, log } = await setUp(t);
  await writeFile(layout.path('web', 'deaf'), '');
  await supervisor.start('web', runner, cause(0));
  const running = await supervisor.inspect('web', await marker());
  await supervisor.stop('web', 300);
  t.notOk(await isAlive(running?.pid ?? 0));
  t.same(log, ['microvm.stoppedHard']);
  t.equal(await supervisor.inspect('web', await marker()), undefined);
  await rm(layout.path('web', 'deaf'));
  await supervisor.start('web', runner, cause(0));
  t.same(await readKilled(layout, 'web'), { cause: 'timeout', seconds: 1, pid: running?.pid });
  await supervisor.stop('web', 60_000);
  t.equal(await readKilled(layout, 'web'), undefined, 'the next stop was clean');
  await rm(join(runner, 'bin/microvm-shutdown'));
  await supervisor.start('web', runner, cause(0));
  await supervisor.stop('web', 60_000);
  t.match(await readKilled(layout, 'web'), { cause: 'unasked' });
});

t.test('a spared guest that does not obey keeps running, and systemd gets no stop job', async (t) => {
  const { supervisor, marker, runner, layout, directory, pid } = await setUp(t);
  await writeFile(layout.path('web', 'deaf'), '');
  await supervisor.start('web', runner, cause(0));
  const main = await pid();
  await t.rejects(supervisor.stop('web', 300, undefined, true), {
    reason: 'StopIgnored',
    message: /did not shut down/,
  });
  t.match(await supervisor.inspect('web', await marker()), { pid: main });
  t.notMatch(await readFile(join(directory, 'calls'), 'utf8'), /^(stop|kill) /m);
  await supervisor.stop('web', 0);
});

t.test('a guest may shut down when systemd stops its unit, whether its runner waits for that or not', async (t) => {
  const { supervisor, runner, directory, pid, marker } = await setUp(t);
  const program = join(runner, 'bin/microvm-shutdown');
  for (const script of [': >off; cat', '(sleep 0.5; : >off) >/dev/null 2>&1 &']) {
    await writeFile(program, `#!/bin/sh\ncd "${join(directory, 'vms/web')}"\n${script}\n`);
    await supervisor.start('web', runner, cause(0));
    const main = await pid();
    const run = () =>
      exec([...UNIT_STOP, program], { timeoutMs: 60_000, env: { ...process.env, MAINPID: String(main) } });
    t.match(await run(), { code: 0 });
    t.notOk(await isAlive(main), 'systemd finds no process to end');
    t.match(await run(), { code: 0 }, 'there is nothing to do any more');
    await supervisor.stop('web', 0);
    t.equal(await supervisor.inspect('web', await marker()), undefined);
  }
  const dropIn = await readFile(join(directory, 'units/microvm@web.service.d/50-n3x.conf'), 'utf8');
  t.match(dropIn, /^Environment=N3X_KVM=yes$/m);
  t.match(dropIn, /^ExecStop=\nExecStop="\/bin\/sh" .*vms\/web\/booted\/bin\/microvm-shutdown"$/m);
});

t.test('systemd does not restart a process that ends on its own, and its end is reported', async (t) => {
  const { supervisor, marker, runner, pid, directory } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  t.match(await marker(), { startedGeneration: 5, again: { length: 0 } });
  process.kill(await pid(), 'SIGKILL');
  await eventually(async () => {
    await supervisor.inspect('web', await marker());
    return (await marker()).run === null;
  });
  t.match(await marker(), { lastExit: { code: null, signal: 'SIGKILL' } });
  t.match(
    await readFile(join(directory, 'calls'), 'utf8'),
    /^stop .* microvm-pci-devices@web\.service/m,
    'the next runner prepares its own devices',
  );
  await supervisor.start('web', runner, { ...cause(0), again: true });
  t.equal((await marker()).again?.length, 1);
  await supervisor.stop('web', 5000);
  await supervisor.forget('web');
  await supervisor.forget('web');
  const calls = await readFile(join(directory, 'calls'), 'utf8');
  t.equal(calls.split('\n').filter((line) => line === 'daemon-reload').length, 2, 'reloaded only after a change');
});

t.test('a guest that misses the request of its unit is asked again', async (t) => {
  const { supervisor, runner, pid, directory, layout } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  const program = join(directory, 'second-time');
  await writeFile(program, '#!/bin/sh\n[ ! -e asked ] || : >off\n: >asked\ncat\n', { mode: 0o755 });
  const env = { ...process.env, MAINPID: String(await pid()) };
  t.has(await exec([...UNIT_STOP, program], { timeoutMs: 120_000, cwd: layout.directory('web'), env }), { code: 0 });
  t.notOk(await isAlive(await pid()));
});

t.test('a guest that its keeper has killed for the lack of its storage daemon has crashed', async (t) => {
  const { supervisor, marker, runner, pid, layout } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  await writeFile(layout.path('web', 'n3x-served.lost'), '');
  await chown(layout.path('web', 'n3x-served.lost'), 65_534, 65_534);
  process.kill(await pid(), 'SIGKILL');
  await eventually(async () => {
    await supervisor.inspect('web', await marker());
    return (await marker()).run === null;
  });
  t.has(await marker(), { lastExit: { signal: 'disks-lost', unhealthy: true } });
});

t.test('no restart policy counts an end during a shutdown of the host', async (t) => {
  const { supervisor, marker, runner, pid, directory } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  await writeFile(join(directory, 'stopping'), '');
  process.kill(await pid(), 'SIGKILL');
  await eventually(async () => {
    await supervisor.inspect('web', await marker());
    return (await marker()).run === null;
  });
  t.equal((await marker()).lastExit, undefined);
});

t.test('a process that systemd restarted anyway is followed', async (t) => {
  const { supervisor, marker, runner, pid } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  await supervisor.forget('web');
  const first = await pid();
  process.kill(first, 'SIGKILL');
  await eventually(async () => {
    const running = await supervisor.inspect('web', await marker());
    return running !== undefined && running.pid !== first;
  });
  t.match(await marker(), { run: { pid: await pid() } });
  await supervisor.stop('web', 5000);
});

t.test('nothing is started where systemd cannot be kept from restarting it', async (t) => {
  const { supervisor, runner, directory, marker } = await setUp(t);
  await writeFile(join(directory, 'units'), 'no directory');
  await t.rejects(supervisor.start('web', runner, cause(0)), {
    reason: 'StartFailed',
    message: /^cannot stop systemd from restarting microvm@web.service: /,
  });
  t.equal((await marker()).run, null);
});

t.test('systemd waits for the guest only if its readiness depends on that', async (t) => {
  const { supervisor, runner, directory, marker } = await setUp(t);
  await writeFile(join(runner, 'bin/microvm-run'), `${RUNNER_RUN}# $NOTIFY_SOCKET\n`);
  const type = async () =>
    /^Type=.*/m.exec(await readFile(join(directory, 'units/microvm@web.service.d/50-n3x.conf'), 'utf8'))?.[0];
  await supervisor.start('web', runner, cause(0));
  t.equal(await type(), 'Type=simple');
  await supervisor.keepFenced('web', await marker(), { fenced: false, notified: true });
  t.equal(await type(), 'Type=notify');
});

t.test('what the guest told its unit', async (t) => {
  const { supervisor, runner, directory } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  t.match(await supervisor.notified('web'), { ok: false, said: /microvm@web.service has type simple/ });
  await writeFile(join(directory, 'type'), 'notify');
  t.same(await supervisor.notified('web'), { ok: true });
  await supervisor.stop('web', 5000);
  t.match(await supervisor.notified('web'), { ok: false, said: 'notify: microvm@web.service is inactive' });
});

t.test('the fencing watchdog knows a fenced unit before it starts, and a late unit does not start', async (t) => {
  const { supervisor, runner, directory, fence, log } = await setUp(t);
  const unit = 'microvm@web.service';
  await supervisor.start('web', runner, { ...cause(0), fenced: true });
  t.same(await readdir(join(fence.path, 'units')), [unit]);
  const dropIn = () => readFile(join(directory, 'units', `${unit}.d`, '50-n3x.conf'), 'utf8');
  const [gate = ''] = /^ExecCondition=.*$/m.exec(await dropIn()) ?? [];
  t.match(gate, /^ExecCondition="\/bin\/sh" ".*gate\.sh" ".*fence-/);
  const passes = () => exec(fence.gate as [string, ...string[]], { timeoutMs: 10_000 });
  const late = { code: null, signal: 'SIGKILL', stderr: /this host has no lease, or it has run out/ };
  t.match(await passes(), late, 'nothing would end it');
  await fence.write('deadline', String(Math.floor(bootMs() / 10) + 60_000));
  t.match(await passes(), { code: 0 });
  await fence.write('deadline', '1');
  t.match(await passes(), late);
  await supervisor.stop('web', 0);
  t.same(log, [], 'a wanted kill is no warning');
  t.same(await readdir(join(fence.path, 'units')), []);
  await supervisor.start('web', runner, cause(0));
  t.notMatch(await dropIn(), /ExecCondition/);
  await supervisor.stop('web', 0);
});

t.test('a unit ended by the fencing watchdog has not ended on its own', async (t) => {
  const { supervisor, runner, marker, pid, fence, layout } = await setUp(t);
  await supervisor.start('web', runner, { ...cause(0), fenced: true });
  const listed = await fence.read(join('units', 'microvm@web.service'));
  t.equal(listed, `${await pid()} ${(await marker()).run?.startTicks}`, 'the watchdog knows its process');
  await fence.write('ended', listed ?? '');
  process.kill(await pid(), 'SIGKILL');
  await eventually(async () => {
    await supervisor.inspect('web', await marker());
    return (await marker()).run === null;
  });
  t.match(await marker(), { lastExit: undefined });
  t.ok(await hasLostLease(layout, 'web'));
});

t.test('a unit that is stopped while it starts is not waited for', async (t) => {
  const { supervisor, runner, directory, marker } = await setUp(t);
  await writeFile(join(directory, 'never'), '');
  await t.rejects(supervisor.start('web', runner, cause(0)), { reason: 'StartFailed', message: /it was stopped/ });
  t.equal((await marker()).run, null);
});

t.test('a unit that fails is told', async (t) => {
  const { supervisor, runner, directory, marker } = await setUp(t);
  await writeFile(join(directory, 'fail'), '');
  await t.rejects(supervisor.start('web', runner, cause(0)), { reason: 'StartFailed', message: /exit-code/ });
  t.equal((await marker()).run, null);
});

t.test('the receiver of a switched guest starts the runner that this guest has booted', async (t) => {
  const { directory, layout, supervisor, runner } = await setUp(t);
  const booted = `${runner}-booted`;
  await supervisor.start('web', booted, cause(0));
  const [, setBooted, unit] =
    /^(.*?ln -sfT[^\n]*)\n(.*?)# Written by n3xd, so that only root/s.exec(
      await readFile(join(directory, 'loaded'), 'utf8'),
    ) ?? [];
  t.match(setBooted, `booted" "${booted}"`);
  t.match(unit, `"${booted}/bin/microvm-run"`);
  t.equal(await layout.readLink('web', 'booted'), booted);
  const afterwards = await readFile(join(directory, 'units/microvm@web.service.d/50-n3x.conf'), 'utf8');
  t.match(afterwards, 'web/current/bin/microvm-run');
});

t.test('a unit that runs comes onto the lists of the watchdog, and off them', async (t) => {
  const { supervisor, runner, directory, fence, marker, pid } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  const first = await pid();
  const listed = async () => [
    await fence.has('units/microvm@web.service'),
    await fence.has('freezes/web'),
    /^ExecCondition=./m.test(await readFile(join(directory, 'units/microvm@web.service.d/50-n3x.conf'), 'utf8')),
  ];
  for (const fenced of [true, false]) {
    t.ok(await supervisor.keepFenced('web', await marker(), { fenced, freezes: fenced }));
    t.same([await listed(), await pid()], [[fenced, fenced, fenced], first]);
  }
  await rm(join(directory, 'units'), { recursive: true });
  await writeFile(join(directory, 'units'), 'no directory');
  t.notOk(
    await supervisor.keepFenced('web', await marker(), { fenced: true, freezes: true }),
    'not without its drop-in',
  );
  await supervisor.stop('web', 5000);
});

t.test('systemd loads a drop-in that an earlier n3xd has only written, before a fence or a start counts', async (t) => {
  const { supervisor, runner, directory, marker } = await setUp(t);
  const fenced = { ...cause(0), fenced: true };
  const isLoaded = async () => !(await readdir(directory)).includes('unloaded');
  await supervisor.start('web', runner, fenced);
  await writeFile(join(directory, 'unloaded'), '');
  t.ok(await supervisor.keepFenced('web', await marker(), { fenced: true, freezes: true }, true));
  t.ok(await isLoaded());
  await supervisor.stop('web', 5000);
  await writeFile(join(directory, 'unloaded'), '');
  await supervisor.start('web', runner, fenced);
  t.ok(await isLoaded());
});

t.test('a run of an earlier boot ends without a question to systemd', async (t) => {
  const { supervisor, runner, directory, layout, marker, pid } = await setUp(t);
  await supervisor.start('web', runner, cause(0));
  signalProcess(await pid(), 'SIGKILL');
  await layout.updateMarker('web', (one) => ({ ...one, run: one.run && { ...one.run, bootId: 'earlier' } }));
  await writeFile(join(directory, 'calls'), '');
  t.equal(await supervisor.look('web', await marker()), undefined);
  const { run, lastExit } = await marker();
  t.strictSame([run, lastExit, await layout.readLink('web', 'booted')], [null, undefined, undefined]);
  t.equal(await readFile(join(directory, 'calls'), 'utf8'), '');
});
