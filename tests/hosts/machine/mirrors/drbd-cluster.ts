/**
 * A real cluster with a real guest on DRBD, on three machines: `drbd-cluster.ts [--hold]`. The third one only votes. The
 * VM has no lease, because a busy emulated machine is too slow for the fencing watchdog. With `--hold` the machines stay
 * after a failure, until Ctrl-C.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { DRBD_DIRECTORY } from '@n3x/agent/drivers/storage/mirrors/drbd-engine';
import type { VmView } from '@n3x/core/api/schemas';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { until } from '../../../e2e/until.ts';
import { say } from '../../../lab/rounds.ts';
import type { Host } from '../../host.ts';
import { CHECKOUT, type Files, unitFiles } from '../../host-root.ts';
import { Lab } from '../../lab.ts';
import { n3xdConfiguration, n3xdUnits } from '../../n3xd-unit.ts';

const PATIENCE_MS = 30 * 60_000;
const LIMIT = { timeoutMs: PATIENCE_MS };
/** Each look takes the processor from what it waits for. */
const LOOK_MS = 10_000;
const POOL = '/srv/safe';
const RAFT = '[raft]\ntick_ms = 500\nelection_ticks = 30\n';
const MIRRORED = `${RAFT}[[pools]]\nname = "safe"\ntype = "drbd"\npath = "${POOL}"\nreserve = "16M"\n`;

async function filesWithPool(name: string): Promise<Files> {
  return {
    ...unitFiles(await n3xdUnits(CHECKOUT, 'blockDevices = true;')),
    ...n3xdConfiguration(name, MIRRORED),
    'etc/drbd.conf': `global { usage-count no; }\ninclude "${DRBD_DIRECTORY}/*.res";\n`,
    // NixOS loads them at boot. n3xd may not.
    'etc/systemd/system/n3xd.service.d/drbd.conf': '[Service]\nExecStartPre=+/usr/sbin/modprobe --all drbd loop\n',
    [`${POOL.slice(1)}/.keep`]: '',
    'srv/writer.nix': '{ microvm.kernelParams = [ "tiny.write" ]; }',
  };
}

function ctl(host: Host, words: string): Promise<string> {
  return host.must(['n3xctl', ...words.split(' '), '--timeout', '20m'], LIMIT);
}

async function waitFor(what: string, isSo: () => Promise<boolean>): Promise<void> {
  await until(what, PATIENCE_MS, async () => {
    await sleep(LOOK_MS);
    return await isSo();
  });
  say(what);
}

/** Waits until the guest has mounted its volume on this host, for the nth time in all, and writes to it. */
async function writesOn(host: Host, boot: number): Promise<void> {
  await waitFor(`db runs on ${host.name}`, async () => {
    const { phase, hostName } = await host.ask<VmView>('/v1/vms/db');
    return phase === 'running' && hostName === host.name;
  });
  const printed = () => host.must(['sh', '-c', 'cat /var/lib/microvms/db/*console.log'], LIMIT);
  await waitFor('its guest writes', async () => {
    const [, since] = (await printed()).split(`boot ${boot} of this volume`);
    return since?.includes('writes to its volumes') === true;
  });
}

function inSync(asked: Host, peer: Host, isSo: boolean): Promise<void> {
  return waitFor(`the log says that ${peer.name} is ${isSo ? 'in sync' : 'behind'}`, async () => {
    const { mirror } = await asked.ask<VolumeView>('/v1/volumes/db-data');
    return mirror?.peer?.host === peer.name && mirror.peer.inSync === isSo;
  });
}

/** KiB that the DRBD device of a host has written to its disk. */
async function writtenKib(host: Host): Promise<number> {
  return Number(/ dw:(\d+)/.exec(await host.read('/proc/drbd'))?.[1]);
}

/** The first handshake of an emulated n3xd may take too long, so a join is repeated. */
async function form(lab: Lab): Promise<void> {
  const first = lab.host('n1');
  const others = [lab.host('n2'), lab.host('n3')];
  await Promise.all(lab.hosts.map((host) => host.answers()));
  await ctl(first, 'cluster init');
  for (const host of others) {
    const { token } = JSON.parse(await ctl(first, 'token create -o json')) as { token: string };
    await waitFor(`${host.name} has joined`, () => ctl(host, `cluster join ${token}`).then(() => true));
  }
  await lab.isWhole();
}

async function trial(lab: Lab): Promise<void> {
  const n1 = lab.host('n1');
  const n2 = lab.host('n2');
  await form(lab);
  const volume = '--volume name=data,size=16M,mount=/data,pool=safe';
  const guest = '--memory 128M --no-ssh --module /srv/writer.nix --ready-timeout 30m';
  await ctl(n1, `vm create db --prefer name=n1:1000 ${volume} ${guest}`);
  await writesOn(n1, 1);
  await inSync(n1, n2, true);

  say('the peer loses its cable');
  await n2.cable(false);
  await inSync(n1, n2, false);
  const before = await writtenKib(n1);
  await waitFor('the guest goes on alone', async () => (await writtenKib(n1)) > before);
  await n2.cable(true);
  await inSync(n1, n2, true);

  say('the VM moves to the peer');
  await ctl(n1, 'vm migrate db --to n2');
  await writesOn(n2, 2);
  await inSync(n1, n1, true);

  say('its host loses its power, and is removed');
  await n2.crash();
  await waitFor('n2 is lost', async () => (await n1.ask<VmView>('/v1/vms/db')).phase === 'lost');
  await ctl(n1, 'host delete n2 --yes');
  await ctl(n1, 'vm start db');
  await writesOn(n1, 3);

  await ctl(n1, 'vm delete db --yes');
  await waitFor('nothing is left', async () => {
    const left = await n1.must(['sh', '-c', `grep cs: /proc/drbd; losetup --all; ls ${POOL}`], LIMIT);
    return left.trim() === '';
  });
  assert.deepEqual((await n1.ask<{ items: unknown[] }>('/v1/volumes')).items, []);
  say('passed');
}

const files = { n1: await filesWithPool('n1'), n2: await filesWithPool('n2') };
const lab = await Lab.start({ kind: 'machine', configuration: RAFT, files, say });
try {
  // It cannot see into machines.
  await lab.watch.stop();
  await trial(lab);
} catch (error) {
  console.error(error);
  process.exitCode = 1;
  if (process.argv.includes('--hold')) await once(process, 'SIGINT');
} finally {
  await lab.destroy();
}
