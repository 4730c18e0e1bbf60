/** The life of a cluster of k3s in VMs. README.md says what is real here. */
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Rollouts } from '../rollout.ts';
import { run } from '../run-command.ts';
import { BIN, etcdOf, guardedPod, HERE, STEP_MS, sh, startLab } from './scene.ts';

const lab = await startLab(t);
const n1 = lab.host('n1');
const ctl = (line: string) => sh(n1, `n3xctl ${line}`);
const tried = (line: string) => n1.ctl(line.split(' '), { timeoutMs: STEP_MS });
const kubectl = (line: string) => sh(n1, `${BIN}/kubectl --kubeconfig=/srv/lab.yaml ${line}`);
const GUEST = `--vcpu 1 --memory 256M --disk 1G --nixpkgs path:/srv/nixpkgs --module ${HERE}/guest.nix`;
const CREATE = `k3s create lab --servers 3 --agents 2 --version 1.35 ${GUEST}`;
const SERVERS = ['lab-server-0', 'lab-server-1', 'lab-server-2'];

interface Vm {
  readonly hostName: string;
  readonly allocation: { addresses: [{ ipv4: { address: string } }]; hostPorts: [number] };
}
const vm = (name: string) => n1.ask<Vm>(`/v1/vms/${name}`);
const etcd = async () => etcdOf(n1, (await vm('lab-server-0')).allocation.addresses[0].ipv4.address);
const objects = () => ctl('vm list -q; n3xctl network list -q; n3xctl secret list -q');
const nodes = async () =>
  (await kubectl('get nodes --no-headers'))
    .trim()
    .split('\n')
    .map((line) => line.split(/ +/));

await sh(n1, 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519');
await ctl('cluster set address=10.77.0.200');
let id = '';

await t.test('more servers than hosts are refused, and nothing is left', async (t) => {
  t.match(await tried(`k3s create lab --servers 5 ${GUEST}`), { code: 7, stderr: /^[^\n]*--share-hosts[^\n]*\n$/ });
  t.match(await ctl(`${CREATE} --dry-run`), /collection: lab-k3s/);
  t.equal(await objects(), '');
});

await t.test('one command brings up three servers and two agents', async (t) => {
  t.equal(await ctl(`${CREATE} --wait`), 'k3s lab: created; 3 of 3 servers and 2 of 2 agents are ready\n');
  await ctl('k3s kubeconfig lab >/srv/lab.yaml');
  t.match(await n1.read('srv/lab.yaml'), 'https://10.77.0.200:6443');
  t.same(
    (await nodes()).map((row) => row[1]),
    Array(5).fill('Ready'),
  );
  await kubectl('create configmap kept');
  ({ id } = await etcd());
  t.match(await ctl(CREATE), /unchanged/);
  t.match(await tried(`${CREATE} --agents 3`), { code: 4, stderr: /k3s scale/ });
  t.match(await ctl('k3s list'), /lab +1\.35 +3\/3 +2\/2/);
});

await t.test('repair brings back nodes that have lost their disk or their password', async (t) => {
  await ctl('vm exec lab-agent-1 -n -- rm /etc/rancher/node/password');
  await ctl('vm restart lab-agent-1');
  for (const name of ['lab-server-0', 'lab-agent-0']) {
    await ctl(`vm stop ${name} --wait; n3xctl vm recreate-volumes ${name} --yes; n3xctl vm start ${name}`);
  }
  const refusals = {
    'lab-server-0': 'duplicate node name',
    'lab-agent-0': 'password rejected',
    'lab-agent-1': 'password rejected',
  };
  for (const [name, words] of Object.entries(refusals)) {
    await until(`k3s refuses ${name}`, STEP_MS, async () =>
      (await pause(2_000).then(() => ctl(`vm logs ${name}`))).includes(words),
    );
  }
  t.match(await ctl('k3s status lab'), /lab-server-0 .* has no data.*lab-agent-1 .* not ready/s);
  t.match(await tried('k3s upgrade lab --to 1.36'), { code: 7, stderr: /lab-server-0 is not ready/ });
  t.match(await ctl('k3s repair lab'), 'repaired lab-server-0, lab-agent-0, lab-agent-1; 3 of 3');
  t.same(await etcd(), { id, voters: SERVERS });
  t.match(await ctl('k3s repair lab'), 'nothing to repair');
});

await t.test('no token is in a store, a command line or a log', async (t) => {
  const tokens = [await ctl('secret get lab-k3s-server'), await ctl('secret get lab-k3s-agent')].map((one) =>
    one.trim(),
  );
  t.match(tokens.join(), /^\w{64},\w{64}$/);
  const all =
    '{ journalctl -a; cat /proc/*/cmdline; find /nix/store /var/lib/n3x -type f -exec cat {} +; } 2>/dev/null';
  for (const host of lab.hosts) {
    await host.write({ 'srv/words': [...tokens, 'agent-token-file'].join('\n') });
    t.equal(await sh(host, `set +e; ${all} | grep -aoFf /srv/words | sort -u`), 'agent-token-file\n');
  }
  t.equal(await ctl('vm exec lab-agent-0 -n -- ls /run/n3x/secrets'), 'lab-k3s-agent\n');
});

await t.test('an agent goes only when its pods may', async (t) => {
  await guardedPod(kubectl, 'lab-agent-1');
  t.match(await tried('k3s scale lab --agents 1'), { code: 2, stderr: /--yes/ });
  t.match(await tried('k3s scale lab --servers 5'), { code: 7, stderr: /no capacity for 5/ });
  t.match(await tried('k3s scale lab --agents 0 --yes --timeout 60s'), { stderr: /disruption budget/ });
  t.match(await nodes(), [
    ['lab-agent-0', /^Ready$/],
    ['lab-agent-1', /^Ready$/],
  ]);
  await kubectl('delete pdb db');
  t.match(await ctl('k3s scale lab --agents 1 --yes'), '1 of 1 agents');
  t.same([(await nodes()).length, await kubectl('get pods -o name')], [4, '']);
});

await t.test('a rollout that reboots all hosts leaves two servers ready', async (t) => {
  const urls: string[] = [];
  for (const { hostName, allocation } of await Promise.all(SERVERS.map(vm))) {
    urls.push(`https://${await lab.host(hostName).address()}:${allocation.hostPorts[0]}/readyz`);
  }
  const [, key = ''] = /client-key-data: (\S+)/.exec(await n1.read('srv/lab.yaml')) ?? [];
  await n1.write({ 'srv/admin.pem': atob(key) });
  const curl = [
    'curl',
    '-sk',
    '--noproxy',
    '*',
    '--connect-timeout',
    '5',
    '--cert',
    `${lab.place.directory}/n1/srv/admin.pem`,
  ];
  // An election of etcd holds up the check of etcd, though both servers take part in it.
  const ask = async (url: string) =>
    (await run([...lab.enter(), ...curl, '-m', '30', `${url}?exclude=etcd&exclude=etcd-readiness`])).stdout;
  const counts = new Set<number>();
  let isOver = false;
  await ctl('rollout start --reboot-only --name all --soak 1s');
  const ended = new Rollouts(lab).ended(t, 'all').finally(() => {
    isOver = true;
  });
  while (!isOver) {
    counts.add((await Promise.all(urls.map(ask))).filter((text) => text === 'ok').length);
    await pause(1_000);
  }
  t.same(await ended, { n1: 'updated', n2: 'updated', n3: 'updated' });
  t.same([...counts].sort(), [2, 3]);
  // The last reboot may have ended etcd's leader. The next leader can then leave reads unanswered for 15 s.
  for (const name of SERVERS) {
    await until(
      `${name} is ready`,
      60_000,
      async () => (await ctl(`vm exec ${name} -n -- n3x-k3s state`)) === 'ready\n',
    );
  }
  t.same(await etcd(), { id, voters: SERVERS });
});

await t.test('servers leave etcd before they are deleted', async (t) => {
  t.match(await ctl('k3s scale lab --servers 1 --yes'), '1 of 1 servers');
  t.same(await etcd(), { id, voters: ['lab-server-0'] });
});

await t.test('an upgrade takes one step forward', async (t) => {
  t.match(await tried('k3s upgrade lab --to 1.37'), { code: 2, stderr: /from 1.35 to 1.36 first/ });
  t.match(await ctl('k3s upgrade lab --to 1.36'), 'at version 1.36');
  t.match(await tried('k3s upgrade lab --to 1.35'), { code: 2, stderr: /cannot roll back/ });
  t.match(await tried('vm rollback lab-server'), { code: 2, stderr: /has k3s 1.35/ });
  t.equal(await ctl('vm exec lab-server-0 -n -- ls /var/lib/rancher/k3s/server/db/snapshots'), 'before-1-36\n');
  t.match(await tried('k3s upgrade lab --to 1.37'), { stderr: /nixpkgs has no k3s 1.37/ });
  t.match(await ctl('k3s upgrade lab --to 1.36'), 'at version 1.36');
  t.same(
    (await nodes()).map((row) => row.at(-1)),
    ['v1.36.0+k3s1', 'v1.36.0+k3s1'],
  );
  t.match(await kubectl('get configmap kept'), 'kept');
});

await t.test('new servers join the same etcd, under the names of former ones', async (t) => {
  t.match(await ctl('k3s scale lab --servers 3'), '3 of 3 servers');
  t.same(await etcd(), { id, voters: SERVERS });
  await ctl('k3s scale lab --servers 1 --yes');
});

await t.test('a cluster that has lost all its data is not founded again', async (t) => {
  await ctl('vm stop lab-server-0 --wait; n3xctl vm recreate-volumes lab-server-0 --yes; n3xctl vm start lab-server-0');
  await until('the server answers', STEP_MS, async () =>
    (await pause(2_000).then(() => ctl('k3s status lab'))).includes('has no data'),
  );
  t.match(await tried('k3s repair lab'), { code: 7, stderr: /no server is ready/ });
});

await t.test('delete goes on after a break, and leaves nothing', async (t) => {
  await ctl('k3s delete lab --yes --no-wait');
  t.equal(await ctl('k3s delete lab --yes'), 'k3s lab: deleted\n');
  t.equal(await objects(), '');
  t.match(await tried('k3s status lab'), { code: 3 });
});
