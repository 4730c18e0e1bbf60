/** The flags that change lists, and the words for sets and failover, against the real API and state machine. */
import { guarded } from '@n3x/agent/access/test-access';
import { withData } from '@n3x/agent/access/test-data';
import { sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import t, { type Test } from 'tap';
import { runCli } from '../../testing/run-cli.ts';

/** The blob of an Ed25519 key is its type and 32 bytes. */
function key(comment: string): string {
  const blob = Buffer.concat([Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0\x20'), Buffer.alloc(32, comment)]);
  return `ssh-ed25519 ${blob.toString('base64')} ${comment}`;
}

async function setUp(t: Test) {
  const lab = await guarded(t);
  const { state } = withData(lab, 100_000);
  const run = (line: string, ...words: string[]) =>
    runCli([...line.split(' '), ...words, '--socket', lab.one.socket], { cwd: lab.one.directory });
  /** Returns the notes. */
  const must = async (line: string, ...words: string[]) => {
    const { code, stderr } = await run(line, ...words);
    t.equal(code, 0, `${line}: ${stderr}`);
    return stderr;
  };
  const spec = () => state.vm('web')?.spec;
  const guest = () => {
    const source = spec()?.source;
    return source?.kind === 'inline' ? source : undefined;
  };
  return { lab, state, run, must, spec, guest };
}

t.test('exchanging the only item of a list gets no note about a flag that was not used', async (t) => {
  const { must } = await setUp(t);
  await must('vm create web --no-ssh --no-start --label a=1 --net tap');
  t.notMatch(await must('vm update web --remove-net tap --add-net user --remove-label a --add-label b=2'), 'replaces');
  t.match(await must('vm update web --net tap'), '--net replaces the list');
});

t.test('--label replaces the labels and says so, and --add-label keeps them', async (t) => {
  const { must, spec } = await setUp(t);
  await must('vm create web --no-ssh --no-start --label a=1 --label b=2');
  t.notMatch(await must('vm update web --add-label c=3 --add-label a=9'), 'loses');
  t.strictSame(spec()?.labels, { a: '9', b: '2', c: '3' });
  await must('vm update web --remove-label b --remove-label c=3 --add-label d=4');
  t.strictSame(spec()?.labels, { a: '9', d: '4' });
  t.match(await must('vm update web --label e=5'), 'web loses its labels (a=9, d=4): --label replaces the list');
  t.strictSame(spec()?.labels, { e: '5' });
  t.notMatch(await must('vm update web --label e=6'), 'loses');
  await must('vm update web --remove-label e');
  t.strictSame(spec()?.labels, {});
});

t.test('ports, networks, keys and rules of placement change one by one', async (t) => {
  const { run, must, spec, guest } = await setUp(t);
  await must('vm create web --no-start --net none --ssh-key', key('ann'));
  await must('vm update web --add-forward 8080:80 --add-forward 53/udp');
  t.same(guest()?.interfaces, [{ type: 'user' }]);
  await must('vm update web --add-forward 443 --add-forward 8080:80 --remove-forward 53/udp');
  t.same(
    guest()?.forwards.map(({ hostPort, guestPort }) => [hostPort, guestPort]),
    [
      [8080, 80],
      [undefined, 443],
    ],
  );
  t.match(await must('vm update web --forward 22'), 'web loses its ports (80, 443)');

  await must('network create lan --ipv4 10.9.0.0/24');
  await must('vm update web --add-net lan');
  t.equal(guest()?.interfaces.length, 2);
  await must('vm update web --remove-net user');
  t.same(guest()?.interfaces, [{ type: 'tap', network: 'lan' }]);
  await must('vm update web --net lan --net lan');
  t.match(await run('vm update web --remove-net lan'), { code: 2, stderr: /web has 2 NICs on "lan"/ });

  await must('vm update web --add-ssh-key', key('bob'));
  t.same(guest()?.sshKeys, [key('ann'), key('bob')]);
  await must('vm update web --remove-ssh-key ann');
  t.same(guest()?.sshKeys, [key('bob')]);
  await must('vm update web --remove-ssh-key', key('bob'));
  t.equal(guest()?.sshKeys, undefined);

  for (const name of ['db', 'dns', 'kv']) await must(`vm create ${name} --no-ssh --no-start`);
  await must('vm update web --after dns --after kv');
  await must('vm update web --add-after db --remove-after kv');
  t.same(spec()?.after, ['db', 'dns']);

  await must('vm update web --add-apart app=db --add-require rack=a --add-prefer disk=ssd');
  await must('vm update web --add-apart app=kv --remove-require rack --remove-prefer disk=ssd');
  t.strictSame(spec()?.placement, { requireLabels: {}, apart: ['app=db', 'app=kv'] });
});

t.test('a wrong edit of a list gets one line, and changes nothing', async (t) => {
  const { must, run, state } = await setUp(t);
  await must('vm create web --no-ssh --no-start --label a=1 --forward 80');
  const { index } = state;
  for (const [flags, text] of [
    ['--remove-label b', '--remove-label: web has no "b": its labels are a'],
    ['--remove-forward 80/udp', 'its ports are 80'],
    ['--remove-secret pw', 'it has no secrets'],
    ['--add-label b', /label.*"b"/],
    ['--add-net none', '"none" adds nothing'],
    ['--add-label b=2 --label c=3', '--add-label cannot go with --label'],
    ['--add-forward 81 --net none', 'cannot go with --net none'],
    ['--add-ssh-key k.pub --no-ssh', 'cannot go with --no-ssh'],
    ['--add-forward 81 --flake github:me/vms', 'cannot go with --flake'],
  ] as const) {
    const { code, stderr } = await run(`vm update web ${flags}`);
    t.same([code, stderr.trim().split('\n').length], [2, 1], flags);
    t.match(stderr, text);
  }
  t.equal(state.index, index);
});

t.test('a port never costs a VM its card, and only a VM without cards gets one unasked', async (t) => {
  const { must, run, guest } = await setUp(t);
  await must('vm create web --no-ssh --no-start --net none');
  await must('vm update web --forward 80');
  t.same(guest()?.interfaces, [{ type: 'user' }]);
  for (const card of ['bridge:br0,mac=02:00:00:00:00:07', 'macvtap:eno1', 'tap']) {
    for (const flag of ['--forward', '--add-forward']) {
      await must(`vm update web --forward none --net ${card}`);
      const before = guest();
      const { code, stderr } = await run(`vm update web ${flag} 80`);
      t.same([code, guest()], [2, before], `${card} ${flag}`);
      await must(`vm update web ${flag} 80 ${/--net .*/.exec(stderr)?.[0]}`);
      t.same(guest()?.interfaces, [before?.interfaces[0], { type: 'user' }]);
    }
  }
});

t.test('the advice for a network keeps the cards, addresses and ports of its VMs', async (t) => {
  const { lab, must, run, guest, state } = await setUp(t);
  const facts = sampleFacts({ trunk: { name: 'eth0', state: 'up', mtu: 1500, vlans: [] } });
  lab.cluster.apply({ type: 'hostReport', hostId: 1, addresses: [], settings: sampleSettings(), facts });
  const follow = async (refused: string, values: Readonly<Record<string, string>>) => {
    for (const [, line = ''] of (await run(refused)).stderr.matchAll(/`n3xctl ([^`]+)`/g)) {
      // No host acts here, so nothing can be waited for.
      await must(line.replace(' --wait', '').replaceAll(/\b[A-Z]+\b|\.\.\./g, (word) => values[word] ?? word));
    }
  };
  await must('network create lan --ipv4 10.7.0.0/24 --vxlan auto');
  const mac = '02:00:00:00:00:07';
  await must(`vm create web --no-ssh --no-start --forward 80 --net lan,address=10.7.0.5,mac=${mac} --net bridge:br0`);
  const before = guest();
  const same = { SPARE: 'spare', SUBNET: '10.99.0.0/24', ADDRESS: '10.7.0.5' };
  await follow('network set lan --gateway external', { ...same, VM: 'web', '...': '--ipv4 10.7.0.0/24 --vlan 20' });
  t.same(guest(), before);
  t.match(await must('network set lan --mtu 1300'), 'vm update VM --rebuild');
  t.match((await run('network set lan --mtu 9000')).stderr, /trunk eth0 carries packets of up to 1500 bytes/);
  await must('vm update web --rebuild');
  t.has(state.vm('web')?.allocation.addresses, [{ network: 'lan', vlan: 20, mtu: 1300 }]);
  await follow('network set lan --ipv4 10.8.0.0/24', {
    VM: 'web',
    NEW: 'wide',
    '...': '--ipv4 10.8.0.0/24 --vxlan auto',
  });
  t.same(guest()?.interfaces, [{ type: 'tap', network: 'wide', mac }, before?.interfaces[1]]);
});

t.test('the lists of a network', async (t) => {
  const { must, run, state } = await setUp(t);
  const spec = () => state.table('network').get('lan')?.spec;
  await must('network create lan --ipv4 10.9.0.0/24 --dns 10.9.0.2 --exclude 10.9.0.8/30');
  await must('network set lan --add-dns 10.9.0.3 --add-exclude 10.9.0.20');
  t.same([spec()?.dns, spec()?.ipv4?.exclude?.length], [['10.9.0.2', '10.9.0.3'], 2]);
  t.match(await must('network set lan --dns 10.9.0.4'), 'loses its name servers (10.9.0.2, 10.9.0.3)');
  t.match(await run('network set lan --remove-dns 10.9.0.2'), { code: 2, stderr: /it has 10\.9\.0\.4/ });
  await must('network set lan --remove-dns 10.9.0.4 --remove-exclude 10.9.0.8/30');
  t.same([spec()?.dns ?? [], spec()?.ipv4?.exclude], [[], ['10.9.0.20']]);
});

t.test('--count and --replicas make the same set, which has no replicas of its data', async (t) => {
  const { must, state } = await setUp(t);
  t.match(await must('vm create db --replicas 2 --disk 1G --no-ssh --no-start'), /2 separate VMs.*--max-loss/);
  t.notMatch(await must('vm create api --count 2 --no-ssh --no-start'), 'separate');
  await must('vm scale db --count 3');
  await must('vm scale api --replicas 3');
  t.same(
    ['db', 'api'].map((name) => state.table('vmset').get(name)?.replicas),
    [3, 3],
  );
});

t.test('the failover that vm show names can be typed, and only stay keeps a VM in a drain', async (t) => {
  const { must, run, spec } = await setUp(t);
  await must('vm create web --disk 1G --no-ssh --no-start');
  t.match((await run('vm show web')).stdout, /Failover: +off: /);
  t.notMatch(await must('vm update web --failover off'), 'drains');
  t.match(await must('vm update web --failover stay'), /drains and evacuations leave the VM.*--failover off/);
  t.equal(spec()?.failover, 'stay');
  t.match(await run('vm update web --failover off --max-loss 5m'), { code: 2, stderr: /with --failover off/ });
});
