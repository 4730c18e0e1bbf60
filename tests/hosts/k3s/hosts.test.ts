/** k3s on the hosts, and the hooks of rollouts, under the real systemd. n1 is the server. */
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import type { Settings } from '../../nixos/settings.ts';
import type { Host } from '../host.ts';
import { Rollouts } from '../rollout.ts';
import { CLONE, guardedPod, HERE, STEP_MS, sh, startLab } from './scene.ts';

const lab = await startLab(t);
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');
const rollouts = new Rollouts(lab);
const kubectl = (line: string) => sh(n1, `/srv/n3x-k3s kubectl ${line}`);
const isCordoned = async () => (await kubectl('get node n2 -o jsonpath={.spec.unschedulable}')) === 'true';
const bootOf = (host: Host) => sh(host, 'cat /proc/sys/kernel/random/boot_id');
const slowly = (what: string, holds: () => Promise<boolean>) => until(what, STEP_MS, () => pause(1_000).then(holds));

async function nodeSettings(host: Host, role: string): Promise<Settings> {
  const build = `nix-build ${HERE}/host.nix -o /srv/node --argstr role ${role} --arg servers '[ "10.77.0.1" ]'`;
  const { program, units } = JSON.parse(await sh(host, `cat $(${build})`));
  await sh(host, `ln -s ${program} /srv/n3x-k3s`);
  return { units, etc: { 'n3x/hooks/before': `${program} before "$1"`, 'n3x/hooks/after': `${program} after` } };
}

const reboot = (name: string, more: string) =>
  sh(n1, `n3xctl rollout start --reboot-only --name ${name} --soak 1s ${more}`);

await t.test('a rollout brings k3s, which waits for its tokens and for init', async (t) => {
  const etc = {
    'n3x/hooks/before': 'echo "before $1" >>/srv/hooks; while [ -e /srv/hold ]; do sleep 1; done',
    'n3x/hooks/after': 'echo "after $1" >>/srv/hooks; test ! -e /srv/fail',
  };
  const each = { n1: await nodeSettings(n1, 'server'), n2: await nodeSettings(n2, 'agent'), n3: { etc } };
  await sh(n1, `install -Dt /var/lib/rancher/k3s/server/manifests ${CLONE}/nix/k3s-drain.json`);
  await sh(
    n1,
    `n3xctl rollout start --name k3s --soak 1s --flake ${await lab.configuration('k3s', { label: 'k3s' }, each)}`,
  );
  t.same(await rollouts.ended(t, 'k3s'), { n1: 'updated', n2: 'updated', n3: 'updated' });
  t.match(await sh(n1, 'journalctl -u k3s'), 'waiting for the secret');
  await sh(
    n1,
    `for role in server agent; do n3xctl secret create k3s-$role --random; done
    n3xctl secret deliver k3s-server n1; n3xctl secret deliver k3s-agent n1 n2`,
  );
  await slowly('the server waits for init', async () => (await sh(n1, 'journalctl -u k3s')).includes('n3x-k3s init'));
  t.match(await n2.run(['/srv/n3x-k3s', 'init']), { code: 1, stderr: /this is an agent/ });
  t.match(await n1.run(['/srv/n3x-k3s', 'init', '10.77.0.1', '10.77.0.3']), {
    code: 1,
    stderr: /10.77.0.3 does not answer/,
  });
  t.match(await n1.run(['/srv/n3x-k3s', 'init', '10.77.0.2', '10.77.0.1']), { code: 1, stderr: /only the first/ });
  await sh(n1, '/srv/n3x-k3s init');
  await slowly('the agent is ready', async () => (await sh(n2, '/srv/n3x-k3s state')) === 'ready\n');
  t.match(await n1.run(['/srv/n3x-k3s', 'init']), { code: 1, stderr: /has a cluster already/ });
});

await t.test('a disruption budget keeps a host from rebooting, and the node ends uncordoned', async (t) => {
  await guardedPod(kubectl, 'n2');
  const boot = await bootOf(n2);
  await reboot('budget', '--host-timeout 30s n2');
  t.same(await rollouts.ended(t, 'budget'), { n2: 'returned' });
  t.match(
    await rollouts.reason('budget', n2),
    /^the hook that runs before its update failed: it did not end within 30 s/,
  );
  t.match(await sh(n1, 'n3xctl rollout logs n2'), 'disruption budget');
  t.same([await isCordoned(), await bootOf(n2), await kubectl('get pods -o name')], [false, boot, 'pod/db\n']);
});

await t.test('an agent drains itself with the rights of its kubelet', async (t) => {
  await kubectl('delete pdb db');
  await reboot('drain', 'n2');
  t.same(await rollouts.ended(t, 'drain'), { n2: 'updated' });
  t.same(
    [await isCordoned(), await kubectl('get pods -o name'), await sh(n2, '/srv/n3x-k3s state')],
    [false, '', 'ready\n'],
  );
});

await t.test("an admin's cordon stays", async (t) => {
  await kubectl('cordon n2');
  await sh(n2, '/srv/n3x-k3s before; /srv/n3x-k3s after');
  t.ok(await isCordoned());
});

await t.test('a server reboots only if etcd can spare it', async (t) => {
  const gone = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'gone', labels: { 'node-role.kubernetes.io/etcd': 'true' } },
  };
  await n1.write({ 'srv/gone.json': JSON.stringify(gone) });
  await kubectl('create --validate=false -f /srv/gone.json');
  t.match(await n1.run(['/srv/n3x-k3s', 'before', 'live']), { code: 1, stderr: /the server gone is not ready/ });
  await sh(n1, '/srv/n3x-k3s after; /srv/n3x-k3s forget gone');
  await reboot('server', 'n1');
  t.same(await rollouts.ended(t, 'server'), { n1: 'updated' });
  t.match(await kubectl('get node n1'), / Ready /);
});

await t.test('a hook is repeated after the death of n3xd, and a failed second hook pauses the rollout', async (t) => {
  await n3.write({ 'srv/hold': '', 'srv/fail': '' });
  await reboot('own', 'n3');
  await slowly('the hook runs', async () => (await n3.read('srv/hooks')) === 'before reboot\n');
  await n3.signalDaemon('SIGKILL');
  await slowly('it runs again', async () => (await n3.read('srv/hooks')) === 'before reboot\n'.repeat(2));
  await sh(n3, 'rm /srv/hold');
  await slowly(
    'the rollout pauses',
    async () => (await n1.ask<{ state: string }>('/v1/rollouts/own')).state !== 'running',
  );
  t.match(await sh(n1, 'n3xctl rollout status own'), /paused.*the hook that runs after its update failed/s);
  t.equal(await n3.read('srv/hooks'), 'before reboot\nbefore reboot\nafter reboot\n');
});
