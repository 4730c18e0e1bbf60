/** Faults in a live migration of the guest `db`. QEMU's own control sockets say when to strike, and who executes. */
import { readdir, readFile, readlink } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { withControl } from '../../../packages/agent/src/drivers/guests/guest-pause.ts';
import { controlSocket } from '../../../packages/agent/src/drivers/qmp/process-arguments.ts';
import { Qmp } from '../../../packages/agent/src/drivers/qmp/qmp.ts';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import type { Login } from './login.ts';
import { PATIENCE_MS, type Scene } from './scene.ts';

/** The moments of a fault. The last two are short, so the move may be further when it hits. */
export const PHASES = ['disks', 'memory', 'switchover', 'completed'] as const;
export const FAULTS = ['kill QEMU', 'kill n3xd', 'freeze n3xd', 'cut'] as const;
/** The host that they hit. */
export const SIDES = ['source', 'target'] as const;
/** One fault. */
export type Strike = readonly [(typeof PHASES)[number], (typeof FAULTS)[number], (typeof SIDES)[number]];

/** Time in ms for which a freeze or a cut lasts. */
const LASTS_MS = 6_000;

/** The main process of a unit, as this machine numbers it. */
async function outerPid(host: Host, unit: string): Promise<number> {
  const inner = (await host.unit(unit, ['MainPID']))['MainPID'];
  const namespace = await host.must(['readlink', '/proc/1/ns/pid']);
  for (const pid of await readdir('/proc')) {
    if ((await readlink(`/proc/${pid}/ns/pid`).catch(() => '')) !== namespace.trim()) continue;
    const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
    if (new RegExp(`^NSpid:.*\\t${inner}$`, 'm').test(status)) return Number(pid);
  }
  throw new Error(`${unit} does not run on ${host.name}`);
}

/** False also for a process that has ended, or does not answer. */
async function executes(pid: number): Promise<boolean> {
  const monitor = await controlSocket(pid)
    .then((socket) => socket && Qmp.open(socket))
    .catch(() => undefined);
  const status = await monitor?.runState().catch(() => '');
  monitor?.close();
  return status === 'running';
}

/** Moves the guest under a fault, and checks the outcome. Returns its login, which is new if a QEMU was killed. */
export async function strike(t: Test, scene: Scene, login: Login, [phase, fault, side]: Strike): Promise<Login> {
  const { lab } = scene;
  // BusyBox's `head` copies single bytes, so an emulated guest needs minutes to write all of the 40 MB with it.
  const fill = 'yes | head -c 100000 >/data/part; cat $(yes /data/part | head -n 400) >/data/bulk';
  const size = await login.ask(`[ -e /data/bulk ] || { ${fill}; }; sync; stat -c %s /data/bulk`);
  t.equal(size, '40000000', 'the guest answers before the move, and has data to copy');
  const hosts = {
    source: lab.host((await scene.settled('db')).hostName ?? ''),
    target: lab.host(await scene.next('db')),
  };
  const source = await outerPid(hosts.source, 'microvm@db');
  const daemon = await outerPid(hosts[side], 'n3xd');
  await scene.ctl(`vm migrate db --live --to ${hosts.target.name} --bandwidth ${phase === 'disks' ? 4 : 8}M`);
  const copies = (part?: string) =>
    until(`db copies its ${part}`, PATIENCE_MS, async () => {
      const { moving } = await scene.vm('db');
      const now = moving && 'step' in moving ? moving.live?.progress?.part : undefined;
      return moving === undefined || (now !== undefined && now === (part ?? now));
    });
  await copies();
  t.equal((await scene.vm('db')).moveFailure, undefined);
  const qemus = { source, target: await outerPid(hosts.target, 'microvm@db') };
  if (phase !== 'disks') await copies('memory');
  if (phase !== 'disks' && phase !== 'memory') {
    // QEMU serves one client here, and the check of the disks needs the socket until now.
    await withControl({ name: 'db', pid: source }, async (control) => {
      if (phase === 'switchover') await control.event('STOP', PATIENCE_MS);
      else while ((await control.event('MIGRATION', PATIENCE_MS)).data.status !== 'completed');
    });
  }
  if (fault === 'cut') await hosts[side].cable(false);
  else process.kill(fault === 'kill QEMU' ? qemus[side] : daemon, fault === 'freeze n3xd' ? 'SIGSTOP' : 'SIGKILL');

  const beganMs = performance.now();
  // An incomplete receiver must end without its daemon and without the cluster.
  const oneIsLeft = Promise.withResolvers<void>();
  const isLasting = side === 'target' && phase === 'disks';
  const mended = (isLasting ? oneIsLeft.promise : sleep(LASTS_MS)).then<unknown>(() =>
    fault === 'cut' ? hosts[side].cable(true) : fault === 'freeze n3xd' && process.kill(daemon, 'SIGCONT'),
  );
  let hasTargetRun = false;
  let hasRunTwice = false;
  let ranAtMs = beganMs;
  let stoodMs = 0;
  const lives = (pid: number) =>
    readlink(`/proc/${pid}/cwd`).then(
      () => true,
      () => false,
    );
  await until('one QEMU is left', PATIENCE_MS, async () => {
    const there = await executes(qemus.target);
    const here = await executes(source);
    hasTargetRun ||= there;
    hasRunTwice ||= hasTargetRun && here;
    stoodMs = Math.max(stoodMs, performance.now() - ranAtMs);
    if (here || there) ranAtMs = performance.now();
    return !(await lives(qemus.target)) || (!(await lives(source)) && there);
  });
  const tookMs = performance.now() - beganMs;
  oneIsLeft.resolve();
  await mended;
  await lab.isWhole();
  const { hostName, moveFailure } = await scene.settled('db');
  t.comment(
    `on ${hostName}; over after ${Math.round(tookMs)} ms; not seen executing for ${Math.round(stoodMs)} ms; ${moveFailure?.message ?? ''}`,
  );
  t.notOk(hasRunTwice, 'the source never executes after the target');
  if (hostName === hosts.source.name) t.ok(moveFailure, 'the VM says why it has stayed');
  const hasSurvived = await lives(hostName === hosts.source.name ? source : qemus.target);
  t.ok(hasSurvived || fault === 'kill QEMU', 'n3x does not end the guest');
  if (!hasSurvived) login.close();
  const now = hasSurvived ? login : await scene.login('db');
  t.ok(await now.goesOn(), 'the login is open');
  t.equal(await now.lost(login), 0, 'no acknowledged write is lost');
  return now;
}
