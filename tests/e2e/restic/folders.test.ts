/** Backups of folders, and their single files in backups and snapshots. */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { listStored, partsOf } from '@n3x/agent/backups/catalog';
import { copy } from '@n3x/agent/backups/copy';
import { restore, verify } from '@n3x/agent/backups/read';
import { forget } from '@n3x/agent/backups/repository';
import { save } from '@n3x/agent/backups/save';
import { describeTree, shellIn, vmWithFolder } from '@n3x/agent/backups/test-folders';
import { scratch } from '@n3x/agent/base/test-scratch';
import { backupDisks, snapshotDisks } from '@n3x/agent/single-files/disks';
import type { Source } from '@n3x/agent/single-files/reader';
import { FileReaders } from '@n3x/agent/single-files/readers';
import { unpack } from '@n3x/cli/commands/backup/unpack';
import root, { type Test } from 'tap';
import { startServer } from './servers.ts';
import { openVault, replaceRestic, withEachRestic } from './vault.ts';

type Vm = Awaited<ReturnType<typeof vmWithFolder>>;

async function vmWithVault(t: Test) {
  const vault = await openVault(t, await startServer(t, 'directory'));
  const vm = await vmWithFolder(await scratch(t), { restic: (one) => vault.restic.on(one) });
  const target = { kind: 'backuptarget', createdAtMs: 0, modifiedIndex: 1, ...vault.target } as const;
  const backUp = async (): Promise<string> => {
    const manifest = { ...vm.manifest, atMs: Date.now() };
    const facts = { cluster: 'c', schedule: null };
    const { made } = await save(vm.work, { type: 'save', job: 'j', target, facts, manifest, snapshot: vm.snapshot });
    return made?.id ?? '';
  };
  return { ...vm, restic: vault.restic, target, backUp };
}

withEachRestic('a folder is restored as it was, and only its changes are read again', async (t) => {
  const { files, work, target, volumes, restored, backUp } = await vmWithVault(t);
  const backup = await backUp();
  await restore(work, { type: 'restore', job: 'j', target, backup, volumes });
  t.equal(await describeTree(await restored()), await describeTree(files));

  const log = join(await scratch(t), 'log');
  await replaceRestic(t, `case "$*" in *n3x-part=*) restic "$@" | tee ${log};; *) exec restic "$@";; esac`);
  await backUp();
  t.match(await readFile(log, 'utf8'), /"files_new":0,"files_changed":0,/);
  await shellIn(files, 'echo owt >sub/deep/two; touch -d @1700000000 sub/deep/two');
  await backUp();
  t.match(await readFile(log, 'utf8'), /"files_new":0,"files_changed":1,/, 'also with the same size and time');
});

withEachRestic('odd files neither spoil the check of a backup, nor blame the disk', async (t) => {
  const { files, work, target, backUp } = await vmWithVault(t);
  await shellIn(files, 'setfattr -n user.a=b -v 1 file');
  await t.resolves(verify(work, { type: 'verify', job: 'j', target, backup: await backUp() }));
  await shellIn(files, "mkdir -p deep/$(for n in $(seq 21); do printf '%0200d/' 0; done)");
  await t.rejects(backUp(), {
    code: 'N3X_DRIVER',
    message: /^the path deep\/0+… in the folder state has over 4,000 bytes/,
  });
  await shellIn(files, 'rm -r deep');
});

withEachRestic('the part with a folder goes wherever its backup goes', async (t) => {
  const { work, restic, target, backUp } = await vmWithVault(t);
  const listed = async (one = restic) => (await listStored(one)).stored.map(({ id, isWhole }) => ({ id, isWhole }));
  const check = (backup: string, where = target) => verify(work, { type: 'verify', job: 'j', target: where, backup });
  const first = await backUp();
  t.same(await listed(), [{ id: first, isWhole: true }], 'a listing hides the part');
  const second = await backUp();

  const other = await openVault(t, await startServer(t, 'directory'));
  const offsite = { ...target, ...other.target, name: 'offsite' };
  const { listing } = await copy(work, { type: 'copy', job: 'j', source: target, target: offsite, ids: [first] });
  const copied = listing?.stored[0]?.id ?? '';
  t.same(await listed(other.restic), [{ id: copied, isWhole: true }]);
  t.equal((await other.files('snapshots')).length, 2, 'a copy has its own part, and no other');
  await t.resolves(check(copied, offsite));
  await rm(join(other.path, 'snapshots', (await partsOf(other.restic, [copied]))[0]?.id ?? ''));
  t.same(await listed(other.restic), [{ id: copied, isWhole: false }], 'a backup without its part is a step');
  await t.rejects(check(copied, offsite), { code: 'N3X_CORRUPT' });

  const part = (await partsOf(restic, [second]))[0]?.id ?? '';
  await forget(restic, [first]);
  t.same(await restic.list('snapshots'), [second, part].sort());
  await restic.run(['forget', second]);
  t.same(await listed(), [{ id: part, isWhole: false }], 'a part without its backup is a step');
});

/** Readers on a host whose guestfish fails. */
async function readersFor(t: Test, { work }: Vm, disks: Source['disks']) {
  const bin = await scratch(t);
  const before = process.env['PATH'];
  await writeFile(join(bin, 'guestfish'), '#!/bin/sh\nexit 127\n', { mode: 0o755 });
  await shellIn(bin, 'chmod 755 .');
  process.env['PATH'] = `${bin}:${before}`;
  const journal = { log: () => undefined };
  const readers = new FileReaders({ name: 'n1', dataDir: bin, images: work.images, journal, hasKvm: () => false });
  t.teardown(() => readers.stop().finally(() => Object.assign(process.env, { PATH: before })));
  const source = { key: 'k', what: 'it', disks };
  return {
    list: (path: string, more: { offset?: number; limit?: number; filesystem?: string } = {}) =>
      readers.list(source, { path, offset: 0, limit: 1000, ...more }, work.signal),
    async get(path: string, output = new PassThrough(), signal = work.signal): Promise<Buffer> {
      const sent = readers.send(source, { path }, output, signal).finally(() => output.end());
      return (await Promise.all([buffer(output), sent]))[0];
    },
  };
}

async function readsFiles(t: Test, vm: Vm, disks: Source['disks']): Promise<void> {
  const { list, get } = await readersFor(t, vm, disks);
  const names = async (...args: Parameters<typeof list>) => (await list(...args)).files.map(({ name }) => name);
  const top = '/var/lib/state';
  const { file, files, total } = await list(top);
  const modifiedAtMs = 1_700_000_000_000;
  t.has(file, { name: top, type: 'directory', mode: 0o2751, uid: 5, gid: 6, modifiedAtMs });
  t.same(
    files.map(({ name, type, target = '' }) => `${name} ${type} ${target}`.trim()),
    ['empty directory', 'file file', 'loop link loop', 'outside link /etc/passwd', 'pipe special'].concat([
      'relative link sub/deep',
      'sub directory',
      'zero special',
    ]),
  );
  t.equal(total, 8);
  t.same(files[1], { name: 'file', type: 'file', bytes: 4, mode: 0o4750, uid: 1234, gid: 3_000_000, modifiedAtMs });
  t.same(await names('/', { filesystem: 'state', offset: 1, limit: 2 }), ['file', 'loop']);
  t.same(await names('/'), ['var']);
  t.same(await names('/var/lib'), ['data', 'state']);

  t.equal(String(await get(`${top}/file`)), 'one\n');
  t.equal(String(await get(`${top}/sub/up/var/lib/state/relative/two`)), 'two\n', "links stay in the guest's tree");
  for (const name of ['a\nb', 'grün', ' -> *']) t.equal(String(await get(`${top}/sub/${name}`)), 'odd\n');

  const out = await scratch(t);
  const same = String.raw`find . \( -type f -o -type l -o -type d \) -printf '%p %y %Ts %l\n' | sort; find . -type f -exec sha256sum {} + | sort`;
  for (const [at, path] of ['', '/sub', '/empty'].entries()) {
    const archive = await get(top + path);
    await unpack(Readable.from([archive]), join(out, `${at}`));
    t.equal(await shellIn(join(out, `${at}`), same), await shellIn(vm.files + path, same), `n3xctl unpacks ${path}`);
    await writeFile(join(out, `${at}.tar`), archive);
  }
  await mkdir(join(out, 'tar'));
  const owners = await shellIn(join(out, 'tar'), "tar -xf ../0.tar; stat -c '%a %u %g' . file");
  t.equal(owners, '2751 5 6\n4750 1234 3000000\n', 'the archive has owners and modes');

  for (const [path, code, message] of [
    [`${top}/typo`, 'N3X_NOT_FOUND', /^it has no \/var\/lib\/state\/typo: list the directory above it$/],
    [`${top}/file/below`, 'N3X_NOT_FOUND', /list the directory above it$/],
    [`${top}/${'x'.repeat(300)}`, 'N3X_NOT_FOUND', /too long$/],
    [
      `${top}/outside`,
      'N3X_NOT_FOUND',
      /lead to \/etc\/passwd: its files are in \/var\/lib\/data or \/var\/lib\/state$/,
    ],
    [`${top}/../../../etc/passwd`, 'N3X_NOT_FOUND', /^it has no \/etc\/passwd: /],
    [`${top}/loop`, 'N3X_NOT_FOUND', /loop$/],
    [`${top}/pipe`, 'N3X_REFUSED', /has no content$/],
    [`${top}/zero`, 'N3X_REFUSED', /has no content$/],
    ['/var', 'N3X_REFUSED', /^\/var is on no volume of it: get /],
    ['/var/lib/data/x', 'N3X_DRIVER', /lacks guestfish/],
  ] as const)
    await t.rejects(get(path), { code, message }, path.slice(0, 40));

  const left = new AbortController();
  const output = new PassThrough().once('readable', () => left.abort());
  await t.rejects(get(top, output, left.signal), { code: 'N3X_TIMEOUT' });
  t.equal(String(await get(`${top}/file`)), 'one\n', 'neither the appliance nor a client that left is in the way');
}

withEachRestic('the files of a folder in a backup need no appliance', async (t) => {
  const vm = await vmWithVault(t);
  const id = await vm.backUp();
  await readsFiles(t, vm, (signal) => backupDisks(vm.restic.until(signal), id));

  const { get } = await readersFor(t, vm, (signal) => backupDisks(vm.restic.until(signal), id));
  await replaceRestic(t, 'case "$*" in *dump*tar*/state@*) head -c 1024 /dev/zero;; *) exec restic "$@";; esac');
  await t.rejects(get('/var/lib/state'), { code: 'N3X_CORRUPT' }, 'an archive that restic ends early is noticed');
});

root.test('the files of a folder in a snapshot need no appliance', async (t) => {
  const vm = await vmWithFolder(await scratch(t));
  const { spec, declared } = vm.manifest;
  await readsFiles(t, vm, (signal) => snapshotDisks(vm.work.images, vm.snapshot, spec, declared, signal));
});
