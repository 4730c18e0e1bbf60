/** Sources from a host that is not trusted, with the real Nix and two stores. */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import t from 'tap';
import { WrongHash } from './checked-export.ts';
import { fetchPath, type StorePeer } from './store-exchange.ts';

const directory = await mkdtemp(join(tmpdir(), 'n3x-export-'));
t.teardown(async () => {
  execFileSync('chmod', ['-R', 'u+w', directory]);
  await rm(directory, { recursive: true });
});
const configOf = (store: string) =>
  `experimental-features = nix-command\nbuild-users-group =\nstore = ${directory}/${store}`;
const sender = (program: string, ...args: string[]) =>
  execFileSync(program, args, { env: { ...process.env, NIX_CONFIG: configOf('sender') }, maxBuffer: 2 ** 24 });

async function add(name: string): Promise<{ path: string; narHash: string }> {
  await mkdir(join(directory, name));
  await writeFile(join(directory, name, 'flake.nix'), 'true text');
  await writeFile(join(directory, name, 'large'), randomBytes(2_500_000));
  const path = String(sender('nix-store', '--add', join(directory, name))).trim();
  return { path, narHash: String(sender('nix', 'hash', 'path', join(directory, name))).trim() };
}
const source = await add('source');
const other = await add('other');
const whole = sender('nix-store', '--export', source.path);
const changed = Buffer.from(whole);
changed.write('evil', whole.indexOf('true text'));

function peer(name: string, answer: Buffer): StorePeer {
  const open = async () => {
    const [near, far] = duplexPair();
    far.resume().end(answer);
    return near;
  };
  return { name, narHash: source.narHash, open };
}

const spool = join(directory, 'spool');
const options = { nix: { binary: 'nix', extraConfig: configOf('reader'), buildTimeoutMs: 60_000 }, directory, spool };
const liars: string[] = [];
const onFailure = (name: string, error: unknown) => error instanceof WrongHash && liars.push(name);
const fetch = (...peers: StorePeer[]) =>
  fetchPath(source.path, peers, { ...options, onFailure }, new AbortController().signal);
const stored = async () => (await readdir(join(directory, 'reader/nix/store'))).filter((name) => name !== '.links');

await t.test('Nix itself takes false content', async (t) => {
  execFileSync('nix-store', ['--import'], {
    input: changed,
    env: { ...process.env, NIX_CONFIG: configOf('careless') },
  });
  t.equal(await readFile(join(directory, 'careless', source.path, 'flake.nix'), 'utf8'), 'evil text');
});

await t.test('nothing of a wrong answer gets into the store', async (t) => {
  const second = sender('nix-store', '--export', other.path);
  const answers = {
    changed,
    empty: Buffer.alloc(0),
    cut: whole.subarray(0, 100_000),
    'another path': second,
    'another path before it': Buffer.concat([second.subarray(0, -8), whole]),
    'another path after it': Buffer.concat([whole.subarray(0, -8), second]),
  };
  for (const [name, answer] of Object.entries(answers))
    t.same([await fetch(peer(name, answer)), await stored()], [undefined, []], name);
});

await t.test('the next host may send the right one', async (t) => {
  t.equal(await fetch(peer('n1', changed), peer('n2', whole)), 'n2');
  t.equal(liars.at(-1), 'n1');
  t.equal(await readFile(join(directory, 'reader', source.path, 'flake.nix'), 'utf8'), 'true text');
  t.same(await readdir(spool), []);
});
