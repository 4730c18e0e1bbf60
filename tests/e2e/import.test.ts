/** VMs of other managers on one real daemon, with real qemu-img and swtpm. No guest boots. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { emptyVariables, incusExport, MAC, PROXMOX } from '@n3x/cli/commands/import/test-files';
import { runCli, until as soon, startCli } from '@n3x/cli/testing/run-cli';
import t from 'tap';
import { Cluster, outputOf, run, until } from './cluster.ts';

const WAIT_MS = 90_000;
/** It begins like a packed file, which a host must not unpack. */
const DISK = Buffer.concat([gzipSync(''), Buffer.alloc(1024), randomBytes(1_048_576)], 1_048_576);
const READ_CLOCK = Buffer.from('80010000000a00000181', 'hex');

const cluster = await Cluster.create(1);
t.teardown(() => cluster.destroy());
await cluster.host(0).configure('[overcommit]\nvcpu = 8');
await cluster.form();
await cluster.takesVms();
const host = cluster.host(0);
const path = (name: string) => join(cluster.directory, name);
const ctl = (line: string) => runCli([...line.split(' '), '--socket', host.socket], { cwd: cluster.directory });
const ok = (line: string) => outputOf(line, ctl(line));
const objects = async () => `${await ok('vm list -q')}${await ok('image list -q')}`;

/** Starts a TPM, and asks how often it was started. */
async function startsOf(state: string): Promise<number> {
  const socket = path('tpm.sock');
  await rm(socket, { force: true });
  const child = spawn('swtpm', [
    'socket',
    '--tpm2',
    '--tpmstate',
    state,
    '--server',
    `type=unixio,path=${socket}`,
    '--flags',
    'not-need-init,startup-clear',
  ]);
  const ended = once(child, 'exit');
  try {
    // The socket exists a moment before swtpm listens on it.
    await using stream = await until('swtpm listens', WAIT_MS, async () => {
      const attempt = connect(socket);
      await once(attempt, 'connect');
      return attempt;
    });
    stream.write(READ_CLOCK);
    const [answer] = await once(stream, 'data');
    return answer.readUInt32BE(26);
  } finally {
    child.kill();
    await ended;
  }
}

async function fileOf(vm: string, volume: string): Promise<string> {
  const { uid } = JSON.parse(await ok(`volume show ${vm}.${volume} -o json`));
  return join(host.stateDirectory, '.volumes', uid, 'volume.img');
}

await mkdir(path('tpm'));
const starts = await startsOf(`dir=${path('tpm')}`);
const exported = incusExport(DISK, emptyVariables(), await readFile(path('tpm/tpm2-00.permall')));
const packed = gzipSync(exported);
const files = {
  '101.conf': PROXMOX.replace('disk-1,size=1M', 'disk-1,backup=0,size=1M\nprotection: 1\ntags: prod'),
  'a.raw': DISK,
  'vars.fd': emptyVariables(),
  'bad.vmdk': 'text',
  'wiki.tar.gz': packed,
  'cut.tar.gz': packed.subarray(0, -1000),
};
for (const [name, content] of Object.entries(files)) await writeFile(path(name), content);
await outputOf('qemu-img', run('qemu-img', ['convert', '-f', 'raw', '-O', 'qcow2', path('a.raw'), path('b.qcow2')]));
const IMPORT =
  'vm import 101.conf --from proxmox --disk scsi1=a.raw --disk efidisk0=vars.fd --disk tpmstate0=tpm --disk sata0';

t.test('a dry run and a failed import leave nothing', async (t) => {
  t.match(await ok(`${IMPORT}=b.qcow2 --dry-run`), /Dropped: +snapshot before.*would be imported on n1/s);
  t.match(await ctl(`${IMPORT}=b.qcow2 --strict`), { code: 2, stderr: /drops snapshot before/ });
  t.match((await ctl(`${IMPORT}=b.qcow2 --pool gone`)).stderr, /no host takes VM/);
  t.match(await ctl(`${IMPORT}=bad.vmdk`), { code: 1, stderr: /cannot import sata0 from .*not an image/ });
  t.match(await ctl('vm import cut.tar.gz'), { code: 2, stderr: /damaged/ });
  t.equal(await objects(), '');
});

/** Starts an import whose input stops in the middle of the disk. */
async function stalledImport() {
  const session = host.session(['vm', 'import', '-', '--new-macs']);
  session.types(exported.subarray(0, -DISK.length / 2));
  await until('the upload has begun', WAIT_MS, async () => (await objects()).includes('import-')).catch((cause) => {
    session.kill();
    throw new Error(`the import printed: ${session.complained}`, { cause });
  });
  return session;
}

t.test('a signal leaves nothing', async (t) => {
  for (const signal of ['SIGINT', 'SIGHUP'] as const) {
    const session = await stalledImport();
    session.kill(signal);
    t.equal(await session.ended(), 130, signal);
    t.match(session.complained, 'stopped the import');
    t.equal(await objects(), '');
  }
});

t.test('a disk that changes during the import is refused', async (t) => {
  const { output, result } = startCli([...`${IMPORT}=b.qcow2`.split(' '), '--socket', host.socket], {
    cwd: cluster.directory,
  });
  await soon(() => output().stdout !== '');
  writeFileSync(path('a.raw'), DISK);
  t.match(await result, { code: 4, stderr: /a\.raw has changed.*shut the original down/ });
  t.equal(await objects(), '');
});

t.test('a VM of Proxmox arrives stopped, with its disks, variables, TPM and MAC', async (t) => {
  t.match(await ok(`${IMPORT}=b.qcow2`), /vm books-office: imported on n1, and stays stopped/);
  t.match(await host.vm('books-office'), { power: 'stopped', allocation: { macs: [MAC] } });
  const { annotations, spec, volumes = [], protected: isProtected } = await host.vm('books-office');
  t.strictSame([annotations, spec.labels, isProtected], [{ notes: 'Accounting' }, { prod: 'true' }, true]);
  t.strictSame(
    volumes.flatMap(({ name, protection }) => (protection?.backup === false ? name : [])),
    ['sata0'],
  );
  for (const [name, content] of Object.entries({ scsi1: DISK, sata0: DISK, 'n3x-efi': emptyVariables() })) {
    t.ok((await readFile(await fileOf('books-office', name))).subarray(0, content.length).equals(content), name);
  }
  t.equal(await startsOf(`backend-uri=file://${await fileOf('books-office', 'n3x-tpm')}`), starts + 1);
  t.equal(await objects(), 'books-office\n');
  t.match(await ctl(`${IMPORT}=b.qcow2`), { code: 4, stderr: /exists from a complete import/ });
});

t.test('an export of Incus replaces what a killed attempt has left', async (t) => {
  const killed = await stalledImport();
  killed.kill();
  await host.kill('SIGKILL');
  await host.start();
  await cluster.takesVms();
  // An attempt that was killed later has a VM too.
  const left = 'import-12a435ec84-000000-0';
  await ok(`image create ${left} b.qcow2`);
  await ok(`vm create wiki --image ${left} --disk 256M --no-start --no-ssh`);
  t.match(await ctl('vm import wiki.tar.gz --dry-run'), { code: 4, stderr: /unfinished import/ });
  t.match(await ctl('vm import wiki.tar.gz'), { code: 4, stderr: /books-office has it.*--new-macs/s });
  // swtpm has written this file by now, as it does on Proxmox.
  await ok(`vm import wiki.tar.gz --new-macs --disk vtpm=${await fileOf('books-office', 'n3x-tpm')}`);
  t.equal(await startsOf(`backend-uri=file://${await fileOf('wiki', 'n3x-tpm')}`), starts + 2);
  t.ok((await readFile(await fileOf('wiki', 'root'))).equals(DISK));
  t.equal(await objects(), 'books-office\nwiki\n');
});
