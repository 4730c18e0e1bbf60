/** A real daemon follows a repository on this machine, with the real Git and Nix. `tests/hosts/follow.test.ts` has hosts and guests. */
import { execFileSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FollowDetail } from '@n3x/core/api/follow-routes';
import t from 'tap';
import { flakeText, TestFlake } from '../flakes/test-flake.ts';
import { Cluster, until } from './cluster.ts';

t.setTimeout(900_000);
const cluster = await Cluster.formed(1);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const repository = new TestFlake(join(cluster.directory, 'infra'));
const key = join(cluster.directory, 'key');
const signers = join(cluster.directory, 'allowed_signers');
execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
writeFileSync(signers, `me@example.org ${readFileSync(`${key}.pub`, 'utf8')}`);
repository.git('config', 'gpg.format', 'ssh');

const stopped = (memory: string, more: object = {}) => ({ memory, power: 'stopped', ...more });
const show = () => n1.json<FollowDetail>(['follow', 'show', 'infra']);
const exported = () => n1.ok(['export']);

function commit(home: object, sign = `--gpg-sign=${key}`, ...flags: string[]): string {
  return repository
    .write({ 'flake.nix': flakeText({ collections: { home }, inputs: {} }) })
    .commit('a change', sign, ...flags);
}

/** Waits until the follow has dealt with a commit, or waits for a user. */
function settled(id: string): Promise<FollowDetail> {
  return until(`commit ${id} is judged`, 300_000, async () => {
    const follow = await show();
    const isOver = follow.outcomes.at(-1)?.commit === id && (follow.state === 'current' || follow.state === 'failed');
    return (isOver || follow.approval?.commit === id) && follow;
  });
}

const HOME = { networks: { lan: { ipv4: '10.9.0.0/24' } }, vms: { db: stopped('128M'), web: stopped('128M') } };

await t.test('a commit arrives with the rights of a key, and the audit log names it', async (t) => {
  const id = commit(HOME);
  const flake = `git+file://${repository.directory}?ref=main`;
  await n1.ok(['follow', 'create', 'infra', '--flake', flake, '--interval', '1s', '--signers', signers]);
  const { state, message, objects } = await settled(id);
  t.equal(state, 'current', message);
  t.same(
    objects.map((one) => [one.name, one.commit, one.drift]),
    ['lan', 'db', 'web'].map((name) => [name, id, null]),
  );
  const lines = await n1.items<{ principal: string; commit?: string; action: string }>(['audit']);
  t.same(
    lines.filter((one) => one.commit === id).map(({ principal, action }) => [principal, action]),
    [['key:follow-infra', 'vm.apply']],
  );
});

await t.test('a VM of a follow is not released, because the next commit would create a second one', async (t) => {
  const { code, stderr } = await n1.call(['vm', 'release', 'db', '--yes']);
  t.not(code, 0);
  t.match(stderr, /the follow infra manages it/);
});

await t.test('a change by hand is drift, until the follow is resumed', async (t) => {
  await n1.ok(['vm', 'update', 'db', '--memory', '200M']);
  t.match((await show()).objects.find(({ name }) => name === 'db')?.drift, /changed by hand/);
  await n1.ok(['follow', 'resume', 'infra']);
  await until('the drift is gone', 300_000, async () => (await show()).objects.every(({ drift }) => drift === null));
  t.equal((await n1.vm('db')).spec.memoryMib, 128);
});

await t.test('wrong commits get one line each, and change nothing', async (t) => {
  const before = await exported();
  const larger = { ...HOME, vms: { ...HOME.vms, db: stopped('256M') } };
  const refused = async (id: string, line: RegExp): Promise<void> => {
    const { message } = await settled(id);
    t.match(message, line);
    t.notMatch(message, /\n/);
    t.equal(await exported(), before);
  };
  const first = repository.git('rev-parse', 'HEAD');
  await refused(commit(larger, `--gpg-sign=${key}`, '--amend'), /the history of the branch no longer contains/);
  repository.git('reset', '--hard', first);
  await refused(commit(larger, '--no-gpg-sign'), /none of the allowed signers has signed it/);
  await refused(commit({ ...larger, vms: { ...larger.vms, web: stopped('4X') } }), /web.*4X/);
  const unknownNetwork = { ...larger.vms, web: stopped('128M', { net: ['nowhere'] }) };
  await refused(commit({ ...larger, vms: unknownNetwork }), /vm web: .*nowhere/);
  const evaluate = (nix: string) =>
    repository
      .write({ 'flake.nix': flakeText({ outputs: `n3x = ${nix};`, inputs: {} }) })
      .commit('wrong', `--gpg-sign=${key}`);
  await refused(evaluate('typo'), /undefined variable 'typo'/);
  await n1.ok(['follow', 'set', 'infra', '--step-timeout', '10s']);
  await refused(evaluate('let go = n: if n == 0 then 0 else go (n - 1) + go (n - 1); in go 64'), /10 s|memory/);
  await n1.ok(['follow', 'set', 'infra', '--step-timeout', '5m']);
  await refused(commit({ networks: HOME.networks }), /deletes vm db, vm web.*n3xctl follow approve infra/);
});

await t.test('a server that is away holds an approved commit until it is back', async (t) => {
  const id = repository.git('rev-parse', 'HEAD');
  renameSync(repository.directory, `${repository.directory}.away`);
  await until('the follow is blocked', 120_000, async () => (await show()).state === 'blocked');
  t.match(await n1.ok(['cluster', 'status']), /FollowBlocked.*cannot reach file:/);
  await n1.ok(['follow', 'approve', 'infra', '--yes']);
  t.equal((await n1.items(['vm', 'list'])).length, 2);
  renameSync(`${repository.directory}.away`, repository.directory);
  t.equal((await settled(id)).state, 'current');
  t.same(await n1.items(['vm', 'list']), []);
});

await t.test('a commit that needs more rights than its key has changes nothing', async (t) => {
  await n1.ok(['key', 'create', 'ci', '--role', 'deploy']);
  await n1.ok(['follow', 'set', 'infra', '--key', 'ci']);
  const before = await exported();
  const networks = { ...HOME.networks, dmz: { ipv4: '10.8.0.0/24' } };
  t.match((await settled(commit({ ...HOME, networks }))).message, /key:ci may not do network\.create on dmz/);
  t.equal(await exported(), before);
  t.notMatch(await n1.ok(['key', 'list']), /follow-infra/);
});
