/** The verbs of follows against the real API, state machine and worker. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { closedWindow, servedFollow } from '@n3x/agent/api/test-follow';
import { BROKEN_MIB, declaredVm } from '@n3x/core/host/follow/test-cluster';
import t, { type Test } from 'tap';
import { localZone } from '../../sdk/requests/schedule-request.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

const FLAKE = 'git+ssh://git.example/shop?ref=main';
const SIGNER = 'me@example.org ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl';
const BOTH = [declaredVm('web'), declaredVm('db')];

async function setUp(t: Test, settings?: Parameters<typeof servedFollow>[1]) {
  const { lab, socket, directory } = await servedFollow(t, settings);
  const ctl = (line: string, ...more: string[]) =>
    runCli([...line.split(' '), ...more, '--socket', socket], { cwd: directory });
  /** Runs a command, and lets the cluster work once that has changed something. */
  const waited = async (line: string) => {
    const { index } = lab.state;
    const result = ctl(`${line} --wait`);
    await until(() => lab.state.index > index);
    lab.run();
    return await result;
  };
  const settingsOf = (name: string) => lab.state.table('follow').get(name)?.settings;
  return { lab, socket, directory, ctl, waited, settingsOf };
}

t.test('wrong input gets one line, and changes nothing', async (t) => {
  const { lab, directory, ctl } = await setUp(t);
  writeFileSync(join(directory, 'private'), '-----BEGIN OPENSSH PRIVATE KEY-----\nhush\n');
  writeFileSync(join(directory, 'empty'), '');
  writeFileSync(join(directory, 'key.pub'), SIGNER.replace(/^\S+ /, ''));
  const before = lab.follow;
  const create = `create shop --flake ${FLAKE}`;
  const cases = [
    ['create shop', 2, /--flake/],
    [`${create} --signers private`, 2, /private is a private key/],
    [`${create} --signers empty`, 2, /empty is empty/],
    [`${create} --signers missing`, 2, /--signers: cannot read /],
    [`${create} --signers key.pub`, 2, /signers: line 1 /],
    [`${create} --time-zone UTC`, 2, /name that with --window/],
    [`${create} --window 03:00-05:00 --time-zone Mars/Base`, 2, /Mars\/Base is not a time zone/],
    [`${create} --interval 0`, 2, /--interval: "0" is out of range: 1s to 1d/],
    [`${create} --rollback some`, 2, /--rollback: "some" is unknown: write failed or all/],
    [`${create} --lock-slots 2`, 2, /name the lock as well/],
    [`${create} --key nobody`, 7, /no valid machine key nobody/],
    [`create infra --flake ${FLAKE}`, 4, /exists with other settings/],
    ['set', 2, /say what to change/],
    ['set --time-zone UTC', 2, /name that with --window/],
    ['set --health none --health unit:sshd', 2, /"none" cannot be combined with/],
    ['approve --commit main', 2, /not the id of a commit/],
    ['approve --yes', 4, /no commit of follow infra waits for an approval/],
    ['show infr', 3, /follow infr does not exist/],
    ['delete', 2, /follow/],
  ] as const;
  for (const [line, code, message] of cases) {
    const result = await ctl(`follow ${line}`);
    t.match(result, { code, stderr: message }, line);
    t.match(result.stderr, /^n3xctl: .*\n(?:hint: .*\n)?$/);
  }
  t.same([...lab.state.table('follow').all()], [before]);
});

t.test('create sends only what was given, and set changes only that', async (t) => {
  const { directory, ctl, settingsOf } = await setUp(t);
  writeFileSync(join(directory, 'signers'), `\ufeff# team\r\n${SIGNER}\r\n`);
  const line = `follow create shop --flake ${FLAKE} --signers signers --take --no-hosts --soak 0 --health unit:sshd --lock reboots --window`;
  t.match(await ctl(line, 'sun 3:00-5:00'), {
    code: 0,
    stdout: /^follow shop: created, with the window Sun 03:00-05:00 /,
  });
  t.match(await ctl(line, 'Sun 03:00-05:00'), { code: 0, stdout: 'follow shop: unchanged\n' });
  const plain = { flake: FLAKE, intervalSeconds: 60, stepSeconds: 3600, rollback: 'failed' };
  const window = { days: ['Sun'], from: '03:00', until: '05:00', timeZone: localZone() };
  const rollout = { soakSeconds: 0, checks: [{ type: 'unit', unit: 'sshd' }], lock: 'reboots' };
  const all = { ...plain, window, signers: `# team\n${SIGNER}\n`, take: true, skipsHosts: true, rollout };
  t.strictSame(settingsOf('shop'), all);
  t.match((await ctl('follow show shop')).stdout, /\nSigners: +me@example\.org\n/);
  t.match(await ctl('follow pause'), { code: 2, stderr: /name one of the follows: infra, shop/ });
  await ctl('follow set shop --time-zone Asia/Tokyo');
  await ctl('follow set shop --window', 'Sat 03:00-05:00');
  t.strictSame(settingsOf('shop'), { ...all, window: { ...window, days: ['Sat'], timeZone: 'Asia/Tokyo' } });
  t.equal((await ctl('follow set shop --no-window --signers none --no-take --hosts --no-health --lock none')).code, 0);
  t.strictSame(settingsOf('shop'), { ...plain, rollout: { soakSeconds: 0, checks: [] } });
  await ctl('follow set shop --rollback all');
  t.match((await ctl('follow show shop')).stdout, /\nA failure: +rolls back all hosts and guests of the commit\n/);
  t.equal((await ctl('follow list -q')).stdout, 'infra\nshop\n');
  t.equal(
    (await runCli(['__complete', '--', '--socket', join(directory, 'n3xd.sock'), 'follow', 'show', 's'])).stdout,
    'shop\t\n',
  );
  for (const name of ['shop', 'infra']) t.equal((await ctl(`follow delete ${name}`)).code, 0);
  t.match(await ctl('follow show'), { code: 3, stderr: /the cluster follows no branch/ });
});

t.test('show tells what is deployed, what waits and why, and drift', async (t) => {
  const { lab, ctl, waited } = await setUp(t);
  lab.push({ objects: BOTH, systems: { n1: 'a', n2: 'a' }, subject: 'begin \u001b[2J' });
  lab.apply({ type: 'followSet', name: 'infra', changes: { window: closedWindow() } });
  lab.systems.set('n1', 'by-hand');
  t.match((await ctl('vm update db --memory 300M')).stderr, /follow infra manages db: its next commit undoes/);
  lab.run();
  t.match(
    (await ctl('follow show')).stdout,
    /\nn1 +1aaaaaa +- +it runs another system.*\nvm\/db +home +1aaaaaa +- +it was changed by hand/s,
  );
  lab.push({ objects: [declaredVm('web', 512), declaredVm('db', 300)], systems: { n1: 'a', n2: 'kernel' } });
  const { stdout } = await ctl('follow show');
  for (const line of [
    /^State: +waiting: commit 2aaaaaa restarts or stops host n2, vm web, so it waits for the window /m,
    /^Deployed: +1aaaaaa "begin {2}\[2J", \d+m ago$/m,
    /^Pending: +2aaaaaa "a change"/m,
    /^Window: +\w+ 03:00-05:00 UTC, opens in \dd, at /m,
    /^n2 +1aaaaaa +reboot +-$/m,
    /^vm\/web +home +1aaaaaa +change \S*memoryMib \(restarts or stops it\) +-$/m,
    /^1aaaaaa +deployed +\d+m +begin/m,
  ])
    t.match(stdout, line);
  t.match((await ctl('follow list')).stdout, /\ninfra +waiting +1aaaaaa +\d+m +2aaaaaa +git\+ssh:/);
  t.match(JSON.parse((await ctl('follow show --stale -o json')).stdout), { waitsOn: 'window', stale: true });
  t.match((await ctl('events --kind follow')).stdout, /Deployed: commit 1aaaaaa is deployed/);
  t.match(await waited('follow resume'), {
    code: 6,
    stderr: /^n3xctl: follow infra waits: .* UTC, which opens in \dd/,
  });
});

t.test('approve shows what is deleted, and approves only the commit that it has shown', async (t) => {
  const { lab, socket, ctl, waited } = await setUp(t);
  lab.push({ objects: BOTH });
  lab.push({ objects: [declaredVm('web')] });
  t.match(await waited('follow resume'), { code: 6, stderr: /waits: commit 2aaaaaa deletes vm db/ });
  t.match(await ctl('follow approve'), { code: 2, stderr: /Commit 2aaaaaa "a change"; deletes vm db\nhint: .*--yes/ });
  const stdin = Object.assign(new PassThrough(), { isTTY: true });
  const asking = startCli(['follow', 'approve', '--socket', socket], { stdin });
  await until(() => asking.output().stderr.includes('Type infra'));
  lab.push({ objects: [] });
  stdin.end('infra\n');
  t.match(await asking.result, { code: 4, stderr: /commit 2aaaaaa does not wait for an approval/ });
  t.match(await ctl('follow approve --commit 2aaaaaa -y'), { code: 4, stderr: /3aaaaaa waits .*, not 2aaaaaa/ });
  lab.run();
  t.equal([...lab.state.vms()].length, 2);
  t.same(await waited('follow approve --commit 3AAAAAA -y'), {
    code: 0,
    stdout: 'follow infra: commit 3aaaaaa is approved\nfollow infra: commit 3aaaaaa "a change" is deployed\n',
    stderr: 'Commit 3aaaaaa "a change"\n  deletes vm db\n  deletes vm web\n',
  });
  t.equal([...lab.state.vms()].length, 0);
  t.match(await ctl('follow approve --commit 3aaaaaa -y'), { code: 0, stdout: 'follow infra: unchanged\n' });
  lab.branch = [];
  lab.push({ objects: BOTH });
  t.match(await waited('follow approve -y'), {
    code: 0,
    stderr: /rewrites the history/,
    stdout: /4aaaaaa .* is deployed/,
  });
});

t.test('--wait ends with a failed commit, a server that is away, or a pause', async (t) => {
  const { lab, ctl, waited } = await setUp(t);
  lab.push({ objects: BOTH });
  t.equal((await ctl('follow pause')).stdout, 'follow infra: paused\n');
  t.match(await ctl('follow set --interval 2s --wait'), { code: 6, stderr: /follow infra is paused: run / });
  lab.push({ objects: [declaredVm('web', BROKEN_MIB), declaredVm('db')] });
  t.match(await waited('follow resume'), {
    code: 1,
    stderr: /follow infra: commit 2aaaaaa has failed, and stopped there: /,
  });
  lab.isGitAway = true;
  const blocked = await waited('follow resume -o json');
  t.match(blocked, { code: 1, stderr: /follow infra is blocked: the server is away/ });
  t.equal(JSON.parse(blocked.stdout).follow.state, 'blocked');
});

t.test('the cluster, its hosts, its VMs and its work show the follow', async (t) => {
  const { lab, ctl } = await setUp(t);
  const work = async () => (await ctl('work')).stdout;
  t.match(await work(), /\nfollow\/infra +fetching /);
  lab.push({ objects: BOTH, systems: { n1: 'a' } });
  t.equal(await work(), 'no work is under way\n');
  await ctl('vm update db --memory 300M');
  lab.run();
  t.match((await ctl('vm show db')).stdout, /\nFollow: +infra, at commit 1aaaaaa; drift: it was changed by hand/);
  t.notMatch((await ctl('host show n2')).stdout, 'Follow');
  lab.push({ objects: [declaredVm('web')], systems: { n1: 'kernel' }, subject: 'drop db' });
  t.match((await ctl('host show n1')).stdout, /\nFollow: +infra, at commit 1aaaaaa; pending: reboot\n/);
  t.match(JSON.parse((await ctl('vm show db -o json')).stdout).follow, { name: 'infra', pending: /^delete$/ });
  const { stdout } = await ctl('cluster status');
  t.match(stdout, /\nFollow: +infra: waiting, at 1aaaaaa "a change", 2aaaaaa is pending\n/);
  t.match(stdout, /\nWarning: +FollowWaits of follow infra: /);
  await ctl('follow approve -y');
  lab.run(2);
  t.match(await work(), /\nfollow\/infra +deploying +- +\S+ +drop db\n/);
});

t.test('an apply by hand is drift too, and the list says so', async (t) => {
  const { lab, directory, ctl } = await setUp(t);
  lab.push({ objects: BOTH });
  writeFileSync(join(directory, 'db.json'), JSON.stringify([{ collection: 'home' }, declaredVm('db', 300)]));
  t.match((await ctl('apply -f db.json')).stdout, /follow infra manages db/);
  t.match((await ctl('follow list')).stdout, /\ninfra +current .* drift in db\n/);
});

t.test('show and approve have the notes of a commit, and show has what is behind', async (t) => {
  const { lab, ctl, waited } = await setUp(t);
  const db = declaredVm('db', 256, { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
  lab.push({ objects: [db], systems: { n1: 'a' } }, 20);
  lab.push({}, 10);
  t.match(await waited('follow approve -y'), { stderr: /\n {2}deletes vm db\n {2}vm db: its volumes are kept\n/ });
  lab.push({ objects: [db] }, 10);
  const { stdout } = await ctl('follow show');
  t.match(stdout, /^host\/n1 +\S+ +the commit has no configuration for it/m);
  t.match(stdout, /^3aaaaaa +vm\/db +volume data starts empty: for the data of the former db, add "from: /m);
  t.match(await waited('follow approve -y'), {
    code: 0,
    stderr: /gives vm db an empty volume beside a kept one\n {2}vm db: volume data starts empty/,
  });
});
