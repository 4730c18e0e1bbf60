/** What the VMs' user can do in its directories. The tests act as a user that no account has, which needs root. */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmod, lchown, lstat, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { exec } from '../../base/exec.ts';
import { failedOutcome } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { readRange, rotateInPlace } from '../../base/log-file.ts';
import { scratch } from '../../base/test-scratch.ts';
import { BuildLog } from '../../nix/build-log.ts';
import { FenceDirectory } from '../fence/fence-directory.ts';
import { withControl } from '../guests/guest-pause.ts';
import { handOverSockets } from '../microvm/guard-directory.ts';
import { Layout, makeVmFilesPrivate } from '../microvm/layout.ts';
import type { Marker } from '../microvm/marker.ts';
import { readRunner } from '../microvm/runner.ts';
import { processSocket } from '../qmp/process-arguments.ts';
import { Qmp } from '../qmp/qmp.ts';
import { VolumeStore } from '../storage/volumes/volume-store.ts';
import { DirectSupervisor } from './supervise/direct-supervisor.ts';
import { eventually, isAlive } from './test-host.ts';

t.setTimeout(300_000);

const owner = { uid: 64_990, gid: 64_990 };
const MARKER: Marker = { format: 1, uid: 'u', epoch: 1, builtGeneration: 1, restarts: 0, volumes: [], run: null };
const REFUSED = { code: 'N3X_REFUSED' };
const SCRIPTS = {
  'microvm-run': `exec sh -c 'echo up; sleep 1000; :' qemu -qmp unix:qmp.sock`,
  'microvm-shutdown': 'id -u >asked-by; kill -9 -$MAINPID',
};

async function setUp(t: Test) {
  // The directory of a test run is closed to other users.
  const root = await mkdtemp('/tmp/n3x-planted-');
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: root, encoding: 'utf8' });
  await chmod(root, 0o755);
  sh('mkdir -p runner/bin; mkdir -m 700 private; echo secret >private/text');
  // An admin's link to a directory as microvm.nix makes it.
  sh(`install -d -o ${owner.uid} -g ${owner.gid} -m 775 disk; ln -s disk vms`);
  const runner = join(root, 'runner');
  for (const [name, text] of Object.entries(SCRIPTS)) {
    await writeFile(join(runner, 'bin', name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }
  const layout = new Layout({ stateDir: join(root, 'vms'), gcrootsDir: join(root, 'roots'), owner });
  await layout.create('web', MARKER);
  await layout.install('web', runner);
  const fence = await FenceDirectory.open(join(root, 'run'), join(root, 'vms'), join(root, 'units'));
  const nothing = () => undefined;
  const supervisor = new DirectSupervisor({ layout, fence, environment: () => ({}), onExit: nothing, log: nothing });
  t.teardown(async () => {
    if ((await layout.claim('web')).kind === 'managed') await supervisor.stop('web', 0);
    await rm(root, { recursive: true, force: true, maxRetries: 5 });
  });
  const start = async (): Promise<number> => {
    await supervisor.start('web', runner, { restarts: 0, generation: 1, again: false, fenced: false });
    await eventually(async () => (await supervisor.consoleText('web', MARKER)) === 'up\n');
    return (await layout.managed('web', 'u')).run?.pid ?? 0;
  };
  /** Whether the VMs' user succeeds with a script. */
  const asUser = (script: string, cwd = layout.directory('web')) =>
    spawnSync('sh', ['-ec', script], { cwd, ...owner }).status === 0;
  const privateState = () => sh('stat -c "%n %u %a %y" private private/*; cat private/text');
  return { root, runner, layout, fence, supervisor, sh, start, asUser, privateState };
}

t.test('a log must be a regular file with one name', async (t) => {
  const cwd = await scratch(t);
  execFileSync('sh', ['-ec', 'echo secret >text; ln -s text soft; ln text hard; mkfifo fifo; mkdir folder'], { cwd });
  for (const name of ['soft', 'hard', 'fifo', 'folder']) {
    const path = join(cwd, name);
    await t.rejects(readRange(path, 0, 100), REFUSED, name);
    t.equal(await rotateInPlace(path, 1), false);
    const log = await BuildLog.append(path);
    log.write('new');
    await log.end();
    t.equal(await readFile(path, 'utf8'), 'new');
  }
  await writeFile(join(cwd, 'log'), 'long');
  for (const name of ['log.1', '.log.1.tmp']) await symlink('text', join(cwd, name));
  t.equal(await rotateInPlace(join(cwd, 'log'), 1), true);
  t.equal(await readFile(join(cwd, 'text'), 'utf8'), 'secret\n');
});

t.test('a runner of a foreign VM may be anything', async (t) => {
  const cwd = await scratch(t);
  const script = 'mkdir -p share/microvm; cd share/microvm; mkfifo hypervisor; ln -s vsock-cid; mkdir pci-devices';
  execFileSync('sh', ['-ec', script], { cwd });
  t.same(await readRunner(cwd), { interfaces: [], macs: [], pciDevices: [] });
});

t.test('the user replaces nothing that root relies on, also after an earlier build', async (t) => {
  const { layout, runner, sh, start, asUser } = await setUp(t);
  await layout.writeFile('web', 'flake', 'ref');
  await layout.writeFile('web', 'definition/modules/a.nix', '{}');
  const pid = await start();
  const attempts = [
    ...['current', 'booted', 'n3x.json', 'flake', 'definition', '../web'].map((name) => `mv ${name} ${name}-moved`),
    'echo >>flake',
    'echo >>definition/modules/a.nix',
    'chmod -t .',
    'mkdir ../.volumes',
  ];
  const possible = () => attempts.filter((script) => asUser(script));
  t.same(possible(), []);
  sh(`chown -R ${owner.uid} disk; chmod 775 disk; chmod 0755 disk/web; chown 0 disk/web/n3x.json`);
  t.equal((await layout.claim('web')).kind, 'managed');
  t.same(possible(), []);
  t.same([await layout.readLink('web', 'booted'), await layout.readFile('web', 'flake')], [runner, 'ref']);
  t.ok(await isAlive(pid));
  t.ok(asUser('mv console.log console.log.1; touch own; rm own'));
});

const NAMES = `toplevel booted old console.log console.log.1 console.in build.log build.log.1 killed.json lease-lost
    switch switch-froze n3x-host.json .n3x.json.tmp .killed.json.tmp .switch.tmp definition data.img`.replace(
  /\s+/g,
  ' ',
);
for (const make of ['ln -s ../../private/text', 'ln -s ../../private', 'mkfifo', 'mkdir', 'touch']) {
  t.test(`a VM starts, stops and goes after \`${make}\` on every free name`, async (t) => {
    const { root, layout, fence, supervisor, start, asUser, privateState } = await setUp(t);
    const before = privateState();
    const plant = () => t.ok(asUser(`for name in ${NAMES}; do if rm -rf $name; then ${make} $name; fi; done`));
    plant();
    t.equal(await layout.readLink('web', 'booted'), undefined);
    t.equal(await layout.readFile('web', 'killed.json'), undefined);
    await layout.writeFile('web', 'definition/text', 'new');
    t.equal((await lstat(layout.path('web', 'definition'))).uid, 0);
    await (await BuildLog.begin(layout.path('web', 'build.log'))).end();
    await makeVmFilesPrivate(layout, 'web');
    const pid = await start();
    plant();
    t.equal(await supervisor.consoleText('web', MARKER), '');
    t.equal(await fence.frozenAtMs('web', pid), undefined);
    await supervisor.stop('web', 60_000);
    t.notOk(await isAlive(pid));
    t.equal(await readFile(layout.path('web', 'asked-by'), 'utf8'), `${owner.uid}\n`);
    await fence.listProcess('web', { pid, startTicks: '1' });
    t.ok(asUser(`mkdir -p deep/er; ln -s ${root}/private deep/er; touch "deep/$(printf '\\377')"`));
    await layout.remove('web', ['.']);
    t.same(await readdir(join(root, 'disk')), []);
    t.equal(privateState(), before);
  });
}

t.test("the fencing watchdog reads only root's notes", async (t) => {
  const { layout, fence, sh, start, asUser } = await setUp(t);
  const pid = await start();
  const startTicks = (await layout.managed('web', 'u')).run?.startTicks ?? '';
  await layout.create('other', MARKER);
  t.ok(asUser(`mkfifo ../other/switch; echo kill ${pid} ${startTicks} $(cat /proc/sys/kernel/random/boot_id) >switch`));
  const fire = async () => (await exec(fence.watchdog(0), { timeoutMs: 120_000 })).code;
  t.equal(await fire(), 0);
  t.ok(await isAlive(pid));
  sh('chown 0 vms/web/switch');
  t.equal(await fire(), 0);
  await eventually(async () => !(await isAlive(pid)));
});

t.test('root connects to no socket of another user', async (t) => {
  const { root, start, asUser } = await setUp(t);
  const server = createServer((socket) => t.fail('connected', { socket: socket.destroy() }));
  await once(server.listen(join(root, 'private/socket')), 'listening');
  t.teardown(() => void server.close());
  const pid = await start();
  t.ok(asUser('ln -s ../../private/socket qmp.sock; ln -s ../../private middle'));
  await t.rejects(
    withControl({ name: 'web', pid }, async () => undefined),
    { reason: 'FileRefused', message: /qmp.sock is not a socket/ },
  );
  await t.rejects(Qmp.open(processSocket(pid, 'middle/socket')), REFUSED);
});

t.test('the user cannot make a foreign VM a managed one', async (t) => {
  const { layout, sh, asUser } = await setUp(t);
  sh(`install -d -o ${owner.uid} vms/theirs`);
  t.ok(asUser('cp n3x.json ../theirs'));
  t.same(await layout.claim('theirs'), { kind: 'foreign' });
  t.equal((await lstat(layout.directory('theirs'))).uid, owner.uid, 'its directory stays as it is');
});

t.test('the user writes the image of a volume, and cannot replace it', async (t) => {
  const { root, sh, asUser } = await setUp(t);
  const pool = join(root, 'pool');
  await mkdir(pool);
  const own = (path: string) => lchown(path, owner.uid, owner.gid);
  const store = new VolumeStore({ pools: [{ name: 'default', path: pool }], exec, own, owner });
  const volume = { uid: 'v1-0', name: 'data', pool: 'default', sizeMib: 1, fsType: 'none' } as const;
  await store.create(volume);
  const directory = join(pool, volume.uid);
  const attempts = ['echo 1<>volume.img', 'rm -f volume.img', 'touch new', 'mv ../v1-0 ../moved'];
  const possible = () => attempts.filter((script) => asUser(script, directory));
  t.same(possible(), ['echo 1<>volume.img']);
  for (const path of [pool, directory]) await own(path);
  t.ok(asUser(`ln -sf ${root}/private/text volume.img`, directory), 'as under an earlier build');
  await store.sweep();
  t.same(possible(), []);
  t.has(await store.grow(volume).catch(failedOutcome), { reason: 'FileRefused' });
  sh('chown -h root pool/v1-0/volume.img');
  t.equal((await store.find(volume))?.bytes, 7, "an admin's link counts");
  await own(join(directory, 'volume.img'));
  await store.remove(volume);
  t.notOk(await exists(directory));
  t.equal(sh('cat private/text'), 'secret\n');
});

t.test('an adopted VM keeps its own group, and no directory keeps a setgid bit', async (t) => {
  const { layout, sh } = await setUp(t);
  sh('chmod 2775 disk; install -d -o 64991 -g 64992 -m 2775 vms/own');
  await layout.takeOver('own');
  t.equal(sh('stat -c "%u %g %a" disk vms/own'), `0 ${owner.gid} 755\n0 64992 1775\n`);
});

t.test('a VM can replace a socket from a run as root', async (t) => {
  const { layout, asUser } = await setUp(t);
  const server = createServer().listen(join(layout.directory('web'), 'web.sock'));
  t.teardown(() => void server.close());
  await once(server, 'listening');
  t.notOk(asUser('rm -f web.sock'));
  await handOverSockets(layout.directory('web'), owner);
  t.ok(asUser('rm -f web.sock'));
});
