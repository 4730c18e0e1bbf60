import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { promisify } from 'node:util';
import type { VmCreateRequest } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { ApiDouble, apiError, scratchDirectory } from '../../testing/api-double.ts';
import { makeVm } from '../../testing/objects.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

const EMPTY = 'starts empty each time (--disk SIZE keeps its files)';
const KEY = `ssh-ed25519 ${'A'.repeat(68)} me@laptop`;
const OTHER = `ssh-rsa ${'B'.repeat(372)} other`;

type Spec = VmCreateRequest['spec'];

/** A home with a key, and a directory of programs that stand before the machine's own. */
function home(t: Parameters<typeof scratchDirectory>[0], programs: Readonly<Record<string, string>> = {}) {
  const directory = scratchDirectory(t);
  mkdirSync(join(directory, '.ssh'));
  writeFileSync(join(directory, '.ssh/id_ed25519.pub'), `${KEY}\n`);
  writeFileSync(join(directory, '.ssh/id_ed25519'), '-----BEGIN OPENSSH PRIVATE KEY-----\n');
  writeFileSync(join(directory, '.ssh/other.pub'), `${OTHER}\n`);
  for (const [name, text] of Object.entries(programs)) {
    mkdirSync(join(directory, 'bin'), { recursive: true });
    writeFileSync(join(directory, 'bin', name), `#!/bin/sh\n${text}\n`);
    chmodSync(join(directory, 'bin', name), 0o755);
  }
  return { directory, env: { HOME: directory, PATH: `${join(directory, 'bin')}:${process.env['PATH']}` } };
}

/** Answers `vm create` as the cluster does: the same spec again is no change, another one a conflict. */
function cluster(api: ApiDouble): { spec: Spec | undefined } {
  const there: { spec: Spec | undefined } = { spec: undefined };
  const shown = () => makeVm({ ...(there.spec === undefined ? {} : { spec: there.spec }) });
  api.on('getVm', shown);
  api.on('createVm', ({ body }) => {
    const { spec } = body as VmCreateRequest;
    const changed = there.spec === undefined;
    if (!changed && JSON.stringify(vmSpecSchema.parse(there.spec)) !== JSON.stringify(vmSpecSchema.parse(spec))) {
      throw apiError(ERROR_CODES.conflict, 'VM web exists with another spec', { fields: [] });
    }
    there.spec ??= spec;
    return { vm: shown(), changed, index: 11 };
  });
  return there;
}

t.test('a name is enough', async (t) => {
  const api = await ApiDouble.start(t);
  const there = cluster(api);
  const { env } = home(t);
  const create = (...flags: string[]) => runCli(['vm', 'create', 'web', ...flags, '--socket', api.socket], { env });
  const line = `1 vcpu, 1G, user network, ${EMPTY}, ssh login for me@laptop: n3xctl vm ssh web\n`;
  t.same(await create(), { code: 0, stdout: `vm web: created (running on n1); ${line}`, stderr: '' });
  t.match(api.seen('createVm')[0]?.body, {
    spec: { memoryMib: 1024, source: { kind: 'inline', interfaces: [{ type: 'user' }], sshKeys: [KEY] } },
  });
  t.equal((await create()).stdout, `vm web: unchanged (running on n1); ${line}`);

  await t.test('the same words mean the same VM, whoever says them', async (t) => {
    const stranger = await runCli(['vm', 'create', 'web', '--socket', api.socket], { env: {} });
    t.equal(stranger.stdout, `vm web: unchanged (running on n1); ${line}`, stranger.stderr);
    // As n3xctl made it when it had no defaults of its own.
    there.spec = { source: { kind: 'inline' }, vcpu: 1 };
    const old = await create('--vcpu', '1');
    t.equal(
      old.stdout,
      `vm web: unchanged (running on n1); 1 vcpu, 512M, no network, ${EMPTY}, no ssh login (to add one: n3xctl vm update web --ssh-key FILE); its console: n3xctl vm console web\n`,
    );
  });

  await t.test('other words do not', async (t) => {
    t.match(await create('--memory', '3G'), { code: 4, stderr: /exists with another spec/ });
    t.match(await create('--ssh-key', OTHER), { code: 4 });
  });
});

t.test('who may log in', async (t) => {
  const api = await ApiDouble.start(t);
  const { env, directory } = home(t, { 'ssh-add': `echo '${KEY}'; echo '${OTHER}'; echo 'ssh-dss x y'` });
  const keys = async (flags: readonly string[], more: Readonly<Record<string, string>> = {}) => {
    const there = cluster(api);
    const result = await runCli(['vm', 'create', 'web', ...flags, '--socket', api.socket], {
      env: { ...env, ...more },
      cwd: directory,
    });
    t.equal(result.code, 0, result.stderr);
    return there.spec?.source.kind === 'inline' ? there.spec.source.sshKeys : undefined;
  };
  t.same(await keys([], { SSH_AUTH_SOCK: '/agent' }), [KEY, OTHER], 'files first, then the agent, each key once');
  t.same(await keys(['--ssh-key', '~/.ssh/other.pub', '--ssh-key', KEY]), [OTHER, KEY]);
  t.same(await keys(['--ssh-key', '.ssh/other.pub']), [OTHER]);
  t.same(await keys(['--no-ssh']), undefined);
  t.same(await keys([], { HOME: '/nowhere' }), undefined);
  const wrong = (key: string) =>
    runCli(['vm', 'create', 'web', '--ssh-key', key, '--socket', api.socket], { env, cwd: directory });
  t.match(await wrong('.ssh/id_ed25519'), { code: 2, stderr: /is a private key: give .*id_ed25519\.pub\n$/ });
  writeFileSync(join(directory, 'note'), 'buy milk\n');
  t.match(await wrong('note'), { code: 2, stderr: /^n3xctl: --ssh-key: .*note contains no ssh public key\n$/ });
  t.match(await wrong('ssh-ed25519 AAAA me@x'), {
    code: 2,
    stderr: /^n3xctl: --ssh-key: .*: ssh-ed25519 AAAA me@x\n/,
  });
  writeFileSync(join(directory, 'team'), `# ours\n\n${KEY}\r\nfrom="192.0.2.1" ${OTHER}\n`);
  t.match(await wrong('team'), { code: 2, stderr: /team:4 is not a plain public key/ });
  writeFileSync(join(directory, 'team'), `${KEY.replaceAll(' ', '\t')}\n${OTHER.replace(' ', '  ')}\n`);
  t.same(await keys(['--ssh-key', 'team']), [KEY, OTHER], 'sshd takes tabs and several spaces');
  const many = Array.from({ length: 33 }, (_, at) => `ssh-ed25519 ${String(at).padEnd(68, 'A')}`);
  writeFileSync(join(directory, 'team'), many.join('\n'));
  t.match(await wrong('team'), { code: 2, stderr: /--ssh-key.*at most 32/ });
  writeFileSync(join(directory, 'team'), '---- BEGIN SSH2 PUBLIC KEY ----\n');
  t.match(await wrong('team'), { code: 2, stderr: /ssh-keygen -i -f/ });
  writeFileSync(join(directory, 'team'), 'PuTTY-User-Key-File-3: ssh-ed25519\n');
  t.match(await wrong('team'), { code: 2, stderr: /puttygen -L/ });
  writeFileSync(join(directory, 'team'), `no-pty ${KEY}\n`);
  t.match(await wrong('team'), { code: 2, stderr: /team:1 is not a plain public key/ });
  t.match(await wrong('/dev/zero'), { code: 2, stderr: /larger than 1 MiB/ });
  t.match(await wrong('.ssh'), { code: 2, stderr: /--ssh-key: cannot read/ });
});

t.test('what works otherwise than one expects is said', async (t) => {
  const api = await ApiDouble.start(t);
  const vm = makeVm({ spec: { source: { kind: 'inline', hypervisor: 'kvmtool' } } });
  api.on('createVm', () => ({ vm, changed: true, index: 11, notes: ['a stop is like pulling the plug'] }));
  const args = ['vm', 'create', 'web', '--hypervisor', 'kvmtool', '--socket', api.socket];
  t.match(await runCli(args), { code: 0, stderr: 'note: a stop is like pulling the plug\n' });
  const json = await runCli([...args, '-o', 'json']);
  t.equal(json.stderr, '');
  t.same(JSON.parse(json.stdout).notes, ['a stop is like pulling the plug']);
});

t.test('ssh over a tunnel', async (t) => {
  const api = await ApiDouble.start(t);
  let vm = makeVm({ spec: { source: { kind: 'inline', sshKeys: [KEY] } } });
  api.on('getVm', () => vm);
  api.onTunnel = (stream, port) => {
    stream.write(`SSH-2.0-${port}\n`);
    stream.on('data', (chunk: Buffer) => stream.write(`<${chunk.toString().trim()}>\n`));
    stream.once('end', () => stream.end());
  };
  // Does what ssh does with its ProxyCommand, and writes down what it was told.
  const { env, directory } = home(t, {
    ssh: `cd "$HOME"; for word; do echo "$word"; case $word in ProxyCommand=*) proxy=\${word#ProxyCommand=};; esac; done >told
echo hello | sh -c "exec $proxy" >heard; exit 7`,
  });
  const ssh = (...args: string[]) => runCli(['vm', 'ssh', 'web', ...args, '--socket', api.socket], { env });
  const told = () => readFileSync(join(directory, 'told'), 'utf8').split('\n');
  const alias = () => told().find((word) => word.startsWith('HostKeyAlias='));
  const ran = await runCli(['vm', 'ssh', 'web', '--socket', api.socket, '--', 'ls', '-l'], { env });
  t.same(ran, { code: 7, stdout: '', stderr: '' }, 'the exit code is that of ssh');
  t.equal(readFileSync(join(directory, 'heard'), 'utf8'), 'SSH-2.0-22\n<hello>\n');
  t.match(told().join(' '), / -l root -- web ls -l $/);
  t.equal(alias(), 'HostKeyAlias=n3x-uid-1-1000');

  const known = join(directory, '.local/state/n3x/known_guests');
  writeFileSync(known, 'n3x-uid-1-1000 ssh-ed25519 old\nn3x-uid-0-1 ssh-ed25519 x\n');
  await ssh('-u', 'me', '-i', 'key');
  t.match(told().join(' '), / -l me -i key -o IdentitiesOnly=yes -- web $/);
  t.match(readFileSync(known, 'utf8'), /^n3x-uid-1-1000 /, 'a host key is kept while the guest runs');
  api.guestStarted = 2000;
  await ssh();
  t.equal(readFileSync(known, 'utf8'), 'n3x-uid-0-1 ssh-ed25519 x\n', 'and forgotten with its boot');
  vm = makeVm({ uid: 'uid-2', spec: { source: { kind: 'inline', sshKeys: [KEY] } } });
  await ssh();
  t.equal(alias(), 'HostKeyAlias=n3x-uid-2-2000', 'a new VM of an old name is another one');
});

t.test('a guest that lets nobody in', async (t) => {
  const api = await ApiDouble.start(t);
  const { env } = home(t);
  const ssh = (...args: string[]) => runCli(['vm', 'ssh', 'web', ...args, '--socket', api.socket], { env });
  let vm = makeVm({ spec: { source: { kind: 'inline' } } });
  api.on('getVm', () => vm);
  // As through a user network, which takes every connection.
  api.onTunnel = (stream) => void stream.end();
  const inline = await ssh();
  t.equal(inline.code, 1);
  t.match(inline.stderr, /^n3xctl: .*vm web\nhint: .*--ssh-key FILE/);
  vm = makeVm();
  api.onTunnel = () => {
    throw apiError(ERROR_CODES.unreachable, 'port 22 of VM web cannot be reached', { ways: ['vsock: no'] });
  };
  t.match((await ssh()).stderr.split('\n'), [
    /ssh server in the guest of vm/,
    /^hint: add two lines to its flake, then n3xctl vm update web --rebuild; meanwhile: n3xctl vm console web$/,
    '  services.openssh.enable = true;',
    `  users.users.root.openssh.authorizedKeys.keys = [ "${KEY}" ];`,
    '',
  ]);
  vm = makeVm({ power: 'stopped' });
  t.match(await ssh(), { code: 7, stderr: /vm web is not running: stopping on n1\n/ });
  vm = makeVm({ deleting: true });
  t.match(await ssh(), { code: 7, stderr: /vm web is not running: deleting on n1\n$/ });
  vm = makeVm({ power: 'stopped', phase: 'stopped' });
  t.match(await ssh(), { code: 7, stderr: /vm web is not running: stopped.*\nhint: n3xctl vm start web --wait\n$/ });
  api.onTunnel = () => {
    throw apiError(ERROR_CODES.unreachable, 'cannot reach host n2, which runs the VM');
  };
  vm = makeVm();
  t.match(await ssh(), { code: 1, stderr: 'n3xctl: cannot reach host n2, which runs the VM\n' });
});

t.test('a guest that does not know the key', async (t) => {
  const api = await ApiDouble.start(t);
  const { env } = home(t, { ssh: 'exit 255' });
  api.on('getVm', () => makeVm({ spec: { source: { kind: 'inline', sshKeys: [OTHER] } } }));
  api.onTunnel = (stream) => void stream.write('SSH-2.0-x\n');
  const ssh = (...args: string[]) => runCli(['vm', 'ssh', 'web', ...args, '--socket', api.socket], { env });
  t.same(await ssh(), {
    code: 255,
    stdout: '',
    stderr:
      'hint: vm web accepts other: log in with that key (-i FILE), or add yours: n3xctl vm update web --add-ssh-key FILE\n',
  });
  t.equal((await ssh('-i', 'key')).stderr, '', 'whoever names a key knows');
});

t.test('a tunnel on standard input and output', async (t) => {
  const api = await ApiDouble.start(t);
  api.onTunnel = (stream, port) => {
    stream.write(`port ${port}\n`);
    stream.on('data', (chunk: Buffer) => stream.write(chunk));
    stream.once('end', () => stream.end('over\n'));
  };
  const stdin = new PassThrough();
  const run = startCli(['vm', 'tunnel', 'web', '80', '--socket', api.socket], { stdin });
  await until(() => run.output().stdout === 'port 80\n');
  stdin.end('GET /\n');
  t.same(await run.result, { code: 0, stdout: 'port 80\nGET /\nover\n', stderr: '' });
  t.match(await runCli(['vm', 'tunnel', 'web', 'ssh', '--socket', api.socket]), {
    code: 2,
    stderr: 'n3xctl: port: "ssh" is not a whole number from 1 to 65535\n',
  });
});

t.test('output that cannot be written is no success', async (t) => {
  const api = (await ApiDouble.start(t)).on('getVm', () => makeVm());
  api.onTunnel = (stream) => void stream.on('error', () => stream.destroy()).write('SSH-2.0-x\n');
  const { env, directory } = home(t, { ssh: 'seq 1000000 2>/dev/null; exit 0' });
  const n3xctl = [process.execPath, join(import.meta.dirname, '../../../bin/n3xctl.mjs'), '--socket', api.socket];
  const script = '"$@" vm exec web -- a >/dev/full; echo $? >&2; { "$@" vm ssh web -- a; echo $? >&2; } | head -1';
  t.same(await promisify(execFile)('sh', ['-c', script, 'sh', ...n3xctl], { env: { ...env, TMPDIR: directory } }), {
    stdout: '1\n',
    stderr: 'n3xctl: cannot write the output: no space left on the device\n1\n141\n',
  });
});

t.test('a script learns why it waits for a pending VM', async (t) => {
  const api = (await ApiDouble.start(t)).on('getVm', () => makeVm({ phase: 'pending' }));
  const stop = new AbortController();
  const run = startCli(['vm', 'exec', 'web', '--socket', api.socket, '--', 'id'], { interrupted: stop.signal });
  await until(() => run.output().stderr !== '');
  stop.abort();
  t.match(await run.result, { stdout: '', stderr: /^note: waiting for vm web, which is pending/ });
});
