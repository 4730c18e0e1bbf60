/** Reboots, shutdowns and running alone over the API. No test here runs a program. */
import { sampleRolloutSpec, sampleSystem } from '@n3x/core/machine/sample-rollout';
import { NIXOS } from '@n3x/core/model/host/host';
import t, { type Test } from 'tap';
import { guarded } from '../access/test-access.ts';
import { HostPower } from '../drivers/host/host-shutdown.ts';

/** Three voters. n1 takes the requests, and n2 has a systemd that records its orders. */
async function lab(t: Test) {
  const all = await guarded(t);
  all.cluster.addHost('n3', 'peer-3');
  const systemd = { orders: [] as string[], state: 'running', error: '' };
  all.two.host.power = new HostPower(
    async ([, verb = '']) => {
      const ended = { code: 0, signal: null, stdout: '', stderr: '', timedOut: false };
      if (verb === 'is-system-running') return { ...ended, stdout: systemd.state };
      if (systemd.error !== '') return { ...ended, code: 1, stderr: systemd.error };
      systemd.orders.push(verb);
      systemd.state = 'stopping';
      return ended;
    },
    { NOTIFY_SOCKET: '/run/systemd/notify' },
  );
  const post = async (path: string, body = {}) => (await all.root('POST', `/v1/${path}`, body)).json;
  return { ...all, systemd, post };
}

const refused = (message: RegExp, code = 'N3X_REFUSED') => ({ error: { code, message } });

t.test('a host without systemd refuses, and so does one whose systemd fails', async (t) => {
  const { post, root, systemd } = await lab(t);
  t.match((await root('GET', '/v1/hosts/n1/power')).json, { problem: /service of systemd/, obstacle: null });
  for (const verb of ['reboot', 'poweroff']) t.match(await post(`hosts/n1/${verb}`), refused(/^host n1 .* systemd/));
  t.match(await post('hosts/n9/reboot'), refused(/n9/, 'N3X_NOT_FOUND'));
  systemd.error = 'Operation inhibited by "backup"\nmore';
  t.match(await post('hosts/n2/reboot'), refused(/failed on host n2: Operation inhibited by "backup"$/, 'N3X_DRIVER'));
});

t.test('a reboot that the quorum cannot spare needs force', async (t) => {
  const { post, cluster, systemd, must } = await lab(t);
  const third = cluster.state?.host(3);
  if (third === undefined) throw new Error('no third host');
  cluster.state?.put({ ...third, shutdownIndex: 5 });
  t.match(await post('hosts/n2/reboot'), refused(/^n2 votes, and n3 is away.*--force$/));
  cluster.state?.put(third);
  must({ type: 'hostReachable', hostId: 3, reachable: false });
  t.match(await post('hosts/n2/reboot'), refused(/n3 is away/));
  cluster.quorum = false;
  t.match(await post('hosts/n2/reboot'), refused(/./, 'N3X_NO_QUORUM'));
  t.same(systemd.orders, []);
  t.same(await post('hosts/n2/reboot', { force: true }), { host: 'n2', changed: true });
  t.same(systemd.orders, ['reboot']);
});

t.test('of two orders at once for voters, one is refused', async (t) => {
  const { post, systemd } = await lab(t);
  const [first, second] = await Promise.all([post('hosts/n2/reboot'), post('hosts/n3/reboot')]);
  t.same(first, { host: 'n2', changed: true });
  t.match(second, refused(/^n3 votes, and n2 is away.*--force$/));
  t.same(systemd.orders, ['reboot']);
});

t.test('a host is not rebooted during its turn in a rollout', async (t) => {
  const { post, cluster, must, systemd } = await lab(t);
  const { addresses = [], settings, facts } = cluster.state?.host(2) ?? {};
  if (settings === undefined || facts === undefined) throw new Error('n2 has reported nothing');
  must({ type: 'hostReport', hostId: 2, addresses, settings, facts: { ...facts, features: [NIXOS] } });
  must({ type: 'rolloutCreate', name: 'r1', spec: sampleRolloutSpec(), hosts: ['n2'], plan: false });
  const about = { name: 'r1', createdIndex: cluster.state?.index ?? 0 };
  const systems = { from: sampleSystem('old'), to: sampleSystem('new') };
  const report = { type: 'built', ...systems, way: 'live', changes: '', unchanged: false } as const;
  must({ type: 'rolloutReport', ...about, hostId: 2, report });
  must({ type: 'rolloutControl', ...about, step: { type: 'begin', hostId: 2, lost: [] } });
  t.match(await post('hosts/n2/reboot'), refused(/^n2 is being updated by rollout r1/));
  t.same(systemd.orders, []);
});

t.test('an order takes effect once, needs no quorum to power off, and leaves only an audit line', async (t) => {
  const { post, root, cluster, systemd, one } = await lab(t);
  cluster.quorum = false;
  const index = cluster.state?.index;
  const bootId = (await root('GET', '/v1/hosts/n2/power')).at('bootId');
  t.same(await post('hosts/n2/poweroff', { bootId: 'an earlier boot' }), { host: 'n2', changed: false });
  t.same(await post('hosts/n2/poweroff', { bootId }), { host: 'n2', changed: true });
  t.same(await post('hosts/n2/poweroff', { bootId }), { host: 'n2', changed: false });
  t.match(await post('hosts/n2/reboot', { force: true }), refused(/already shutting down/));
  t.same(systemd.orders, ['poweroff']);
  t.equal(cluster.state?.index, index);
  t.match(one.host.notes[0], { action: 'host.poweroff', object: 'n2', decision: 'allowed' });
});

t.test('only an admin lets a host run alone, and only a member without a quorum', async (t) => {
  const { post, cluster, one, user } = await lab(t);
  const member = user('kim', { role: 'member' });
  const admin = user('sam', { role: 'admin' });
  const body = { name: 'n1' };
  t.match(await post('local/run-alone', body), refused(/^host n1 has a quorum/));
  cluster.quorum = false;
  t.match(await post('local/run-alone', { name: 'n2' }), refused(/went to host n1/));
  t.equal((await member.ask('POST', '/v1/local/run-alone', body)).status, 403);
  for (const standing of [{ takenOut: true }, { superseded: true }] as const) {
    one.host.standing = standing;
    t.match(await post('local/run-alone', body), refused(/was removed/));
  }
  one.host.standing = {};
  t.same((await admin.ask('POST', '/v1/local/run-alone', body)).json, { host: 'n1', changed: true });
  t.match(one.host.notes.at(-1), { action: 'host.alone', principal: /sam/, decision: 'allowed' });
  t.same(await post('local/run-alone', body), { host: 'n1', changed: false });
});
