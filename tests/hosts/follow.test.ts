/**
 * Three hosts with the double of NixOS follow a Git server over ssh. The hosts and the guests' consoles show what has
 * arrived, and a webhook hears of each failure.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FollowDetail } from '@n3x/core/api/follow-routes';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { flakeText, TestFlake } from '../flakes/test-flake.ts';
import { BASE_FILE, type Configurations } from '../nixos/configuration.ts';
import { serveGit } from './git-server.ts';
import { Lab } from './lab.ts';
import { at, ROLLOUT_MS, SHORT, stateOf } from './rollout.ts';

const SYSTEMS = `nixosConfigurations = let read = file: builtins.fromJSON (builtins.readFile file);
  in builtins.mapAttrs (import ./system.nix (read ./base.json)) (read ./hosts.json);`;
const WEBHOOK = `require('http').createServer(async (request, answer) => {
  const { notices } = await require('stream/consumers').json(request);
  for (const one of notices) require('fs').appendFileSync('/srv/notices', JSON.stringify(one) + require('os').EOL);
  answer.end();
}).listen(8000)`;

t.setTimeout(1_800_000);
const lab = await Lab.start({ nixos: true, configuration: '[overcommit]\nvcpu = 8' });
const repository = new TestFlake(join(lab.place.directory, 'infra'));
const server = await serveGit(lab, repository.directory);
t.teardown(async () => {
  await server.stop();
  await lab.destroy();
});
await lab.form();
const n1 = lab.host('n1');
repository.write({
  'base.json': await n1.read(BASE_FILE),
  'system.nix': await readFile(join(import.meta.dirname, '../nixos/flake/system.nix'), 'utf8'),
});
await n1.must(['systemd-run', '--quiet', '--unit=webhook', '/opt/n3x/lib/node', '-e', WEBHOOK]);
for (const host of lab.hosts)
  await host.write({ 'srv/url': `http://${await n1.address()}:8000/\n`, 'srv/notices': '' });
await n1.must(['n3xctl', 'notify', 'create', 'ops', 'webhook', '--url-file', '/srv/url', '--after', '1s']);

/** What a commit says. `word` is a parameter of the kernel of the guest `web`. */
interface Version {
  readonly hosts: Configurations;
  readonly memory: string;
  readonly word: string;
}

function commit({ hosts, memory, word }: Version): string {
  const guest = { memory: '160M', host: 'n1', stopTimeout: '2s', readyTimeout: '90s' };
  const web = { ...guest, readyTimeout: word === 'tiny.not-ready' ? '15s' : guest.readyTimeout };
  const flake = flakeText({
    collections: { home: { vms: { db: { ...guest, memory }, idle: guest, web } } },
    guestModules: { idle: './idle.nix', web: './web.nix' },
    outputs: SYSTEMS,
    inputs: {},
  });
  return repository
    .write({
      'flake.nix': flake,
      'hosts.json': JSON.stringify({ n1: { label: 'one' }, n2: { label: 'one' }, n3: { label: 'one' }, ...hosts }),
      'idle.nix': '{ microvm.kernelParams = [ "idle" ]; }\n',
      'web.nix': '{ microvm.kernelParams = [ (import ./word.nix) ]; }\n',
      'word.nix': `"${word}"\n`,
    })
    .commit();
}

async function outcomeOf(id: string): Promise<FollowDetail['outcomes'][number]> {
  let last = '';
  return await until(`commit ${id} has ended`, ROLLOUT_MS, async () => {
    const { state, message, outcomes } = await n1.ask<FollowDetail>('/v1/follows/infra');
    if (last !== `${state}: ${message}`) t.comment(`${state}: ${message}`);
    last = `${state}: ${message}`;
    return outcomes.find((one) => one.commit === id);
  });
}

/** The process of each guest, with the memory and the last kernel parameter of ours that QEMU has got. */
async function guests(): Promise<Record<string, { pid: number; memory: string; word: string }>> {
  const found = await Promise.all(
    ['db', 'idle', 'web'].map(async (name) => {
      const { pid = 0 } = (await n1.ask<VmView>(`/v1/vms/${name}`)).status;
      const line = (await n1.must(['cat', `/proc/${pid}/cmdline`])).replaceAll('\0', ' ');
      return [name, { pid, memory: / -m (\d+)/.exec(line)?.[1], word: /word-\w+|tiny\.not-ready/.exec(line)?.[0] }];
    }),
  );
  return Object.fromEntries(found);
}

const systems = () => Promise.all(lab.hosts.map(stateOf));

/** Waits for the first notification about a failed commit, and gives all that the webhook has got about it. */
function noticesOf(id: string): Promise<string[]> {
  return until('the webhook has heard', ROLLOUT_MS, async () => {
    const lines = (await n1.read('srv/notices')).split('\n').filter(Boolean);
    const notices = lines.map((line): { event: string; code: string; message: string } => JSON.parse(line));
    const began = notices.filter(({ event, message }) => event === 'began' && message.includes(id.slice(0, 7)));
    return began.length > 0 && began.map(({ code, message }) => `${code}: ${message}`);
  });
}

const GOOD: Version = { hosts: { n2: { label: 'two' } }, memory: '192M', word: 'word-two' };

await t.test("one commit changes a host's system, a VM's memory and a guest's module", async (t) => {
  const first = commit({ hosts: {}, memory: '160M', word: 'word-one' });
  const pace = ['--interval', '2s', '--soak', '1s', '--rollback', 'all', ...SHORT];
  await n1.must(['n3xctl', 'follow', 'create', 'infra', '--flake', server.flake, ...pace]);
  t.match(await outcomeOf(first), { result: /^deployed$/, message: /^$/ });
  const before = await guests();
  t.match(await outcomeOf(commit(GOOD)), { result: /^deployed$/, message: /^$/ });
  t.same(await systems(), [at('one'), at('two'), at('one')]);
  const { db, idle, web } = await guests();
  t.same([db?.memory, web?.word], ['192', 'word-two']);
  t.same(idle, before['idle'], 'the untouched guest keeps its process');
});

await t.test('a commit that changes only a README changes nothing', async (t) => {
  const look = async () => [await guests(), await systems(), await n1.must(['n3xctl', 'export'])];
  const before = await look();
  const id = repository.write({ 'README.md': 'Our cluster\n' }).commit();
  t.match(await outcomeOf(id), { result: /^deployed$/ });
  t.same(await look(), before);
  const { hosts, objects } = await n1.ask<FollowDetail>('/v1/follows/infra');
  t.same(
    [...hosts, ...objects].map((one) => [one.name, one.commit, one.drift]),
    ['n1', 'n2', 'n3', 'db', 'idle', 'web'].map((name) => [name, id, null]),
  );
});

await t.test('a host that loses its network takes the other hosts back', async (t) => {
  const before = await guests();
  const id = commit({ ...GOOD, hosts: { n2: { label: 'three' }, n3: { faults: ['no-network'] } }, memory: '224M' });
  t.match(await outcomeOf(id), { result: /^returned$/, message: /^host n3 has rolled back/ });
  t.same(await systems(), [at('one'), at('two'), at('one')]);
  t.same(await guests(), before);
  const notices = await noticesOf(id);
  t.equal(notices.length, 1);
  t.match(notices[0], /^FollowFailed: .*host n3 has rolled back/);
  await lab.isWhole();
});

await t.test('a guest that does not get ready takes the other guests and the hosts back', async (t) => {
  const before = await n1.must(['n3xctl', 'export']);
  const id = commit({ hosts: { n2: { label: 'four' } }, memory: '224M', word: 'tiny.not-ready' });
  const { result, message } = await outcomeOf(id);
  t.equal(result, 'returned');
  t.match(message, /^VM web has rolled back: (?!.*Not everything)/);
  t.same(await systems(), [at('one'), at('two'), at('one')]);
  const { db, web } = await guests();
  t.same([db?.memory, web?.word], ['192', 'word-two']);
  t.equal(await n1.must(['n3xctl', 'export']), before);
  t.equal((await noticesOf(id)).length, 1);
});

await t.test('the next good commit goes through, and a switch by hand is drift', async (t) => {
  t.match(await outcomeOf(commit({ ...GOOD, word: 'word-five' })), { result: /^deployed$/, message: /^$/ });
  t.equal((await guests())['web']?.word, 'word-five');
  const flake = await lab.configuration('by-hand', { label: 'by-hand' });
  await lab.host('n3').must(['nixos-rebuild', 'switch', '--flake', flake], { timeoutMs: ROLLOUT_MS });
  const drifted = await until('the drift shows', ROLLOUT_MS, async () => {
    const { hosts } = await n1.ask<FollowDetail>('/v1/follows/infra');
    return hosts.find(({ drift }) => drift !== null);
  });
  t.match(drifted, { name: /^n3$/, drift: /by-hand$/ });
});

t.same(lab.watch.violations, []);
