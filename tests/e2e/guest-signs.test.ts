/** Guests that panic, halt, reboot, or have failed units. Those of cloud-hypervisor are mocks. Needs root. */
import { appendFile, mkdir, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import { UNITS_MARK } from '@n3x/core/model/vm/console-signs';
import t from 'tap';
import { tool } from '../compliance/pools/loop-disk.ts';
import { Cluster, until } from './cluster.ts';
import { tinyImage } from './tiny-image.ts';

const WAIT_MS = 240_000;
const PANIC = 'echo c >/proc/sysrq-trigger';

const cluster = await Cluster.formed(1, 'linux');
const disk = join(cluster.directory, 'small');
await mkdir(disk);
await tool('mount', '-t', 'tmpfs', '-o', 'size=200M,mode=777', 'none', disk);
t.teardown(() => tool('umount', '--lazy', disk).finally(() => cluster.destroy()));
const n1 = cluster.host(0);
// n3xd starts other hypervisors only on a host with KVM. Their mocks do not open it.
const WITH_KVM = `mkdir -p "$0"; mount -t tmpfs none "$0"; cp -ax /dev/. "$0"; [ -e "$0/kvm" ] || touch "$0/kvm"
  for folder in pts shm; do mount --rbind /dev/$folder "$0/$folder"; done; mount --move "$0" /dev; exec "$@"`;
await n1.kill('SIGTERM');
n1.prefix = ['unshare', '--mount', 'sh', '-ec', WITH_KVM, join(cluster.directory, 'dev')];
await n1.start();

async function ctl(line: string): Promise<string> {
  const { code, stdout, stderr } = await n1.ctl(line.split(' '), { timeoutMs: WAIT_MS });
  if (code !== 0) throw new Error(stderr);
  return stdout;
}

const when = (name: string, what: string, isSo: (vm: VmView) => boolean) =>
  until(`${name} ${what}`, WAIT_MS, async () => isSo(await n1.vm(name)));
const type = (name: string, line: string) => appendFile(join(n1.stateDirectory, name, 'console.in'), `${line}\n`);
const events = (name: string) => ctl(`events --kind vm --name ${name}`);
const isRestarted = ({ status }: VmView) => status.startedAgain === 1;

async function create(name: string, options: string, flags = '--wait'): Promise<void> {
  const module = join(cluster.directory, `${name}.nix`);
  await writeFile(module, `{ config, ... }: { ${options} }`);
  await ctl(`vm create ${name} --memory 128M --no-ssh --net none --restart on-failure --module ${module} ${flags}`);
}

/** Options with which the runner names another hypervisor. */
function claims(hypervisor: string): string {
  return `microvm.declaredRunner = config.microvm.runner.qemu.overrideAttrs (before: {
    buildCommand = before.buildCommand + "cd $out/share/microvm; rm hypervisor; echo ${hypervisor} >hypervisor";
  });`;
}

function createOnMock(name: string, flags = ''): Promise<void> {
  const mock = `exec ${process.execPath} ${join(import.meta.dirname, 'cloud-hypervisor-mock.ts')} --api-socket api.sock ${flags}`;
  return create(name, `${claims('cloud-hypervisor')} microvm.preStart = "${mock}";`);
}

const api = (name: string, method: string, verb: string) =>
  tool(
    'curl',
    '-sf',
    '--unix-socket',
    join(n1.stateDirectory, name, 'api.sock'),
    '-X',
    method,
    `http://localhost/api/v1/${verb}`,
  );

await t.test('a panic is a crash, with the device and without it', async (t) => {
  await create('device', 'microvm.kernelParams = [ "tiny.pci" ];');
  await create('older', '', '--hardware 2 --wait');
  const image = await tinyImage(join(cluster.directory, 'image'));
  await ctl(
    `vm create image --image ${image.disk} --disk 256M --memory 256M --no-ssh --net none --restart on-failure --wait`,
  );
  for (const name of ['device', 'older', 'image']) {
    await until(`${name} has a shell`, WAIT_MS, async () => (await ctl(`vm logs ${name}`)).includes('built-in shell'));
    await type(name, PANIC);
    await when(name, 'is restarted', isRestarted);
    t.match(await events(name), /Crashed: .*kernel has panicked/);
    t.equal((await events(name)).includes('guest-panicked'), name !== 'older');
    await ctl(`vm stop ${name} --force --wait`);
  }
});

await t.test('emergency mode and failed units show', async (t) => {
  await create('ill', 'microvm.kernelParams = [ "tiny.not-ready" ];', '--ready-timeout 10m');
  await when('ill', 'has a process', ({ status }) => status.pid !== undefined);
  await until('it has a shell', WAIT_MS, async () => (await ctl('vm logs ill')).includes('a shell on this console'));
  await type('ill', 'echo You are in emergency mode. After');
  await when('ill', 'is in emergency mode', ({ status }) => status.reason === 'EmergencyMode');
  await type('ill', `echo 'ill login: ${UNITS_MARK} [app.service]'`);
  await when('ill', 'runs', ({ phase }) => phase === 'running');
  t.match(await ctl('vm show ill'), /Failed units: +app\.service/);
  await ctl('vm stop ill --force --wait');
  t.notMatch(await ctl('vm show ill'), /app\.service/);
});

await t.test('a guest that halts on firecracker has stopped cleanly', async (t) => {
  await create('halts', claims('firecracker'));
  await type('halts', 'halt -f');
  await when('halts', 'is stopped', ({ phase }) => phase === 'stopped');
  t.match((await n1.vm('halts')).status.message, /the guest has powered off/);
  t.notMatch(await events('halts'), /warning|error/);
});

await t.test('on cloud-hypervisor, a reboot asks for readiness again, and a panic is a crash', async (t) => {
  await createOnMock('cloud');
  const { pid } = (await n1.vm('cloud')).status;
  await type('cloud', '[ 9.1] reboot: Restarting system');
  await when('cloud', 'waits for a new prompt', ({ status }) => status.reason === 'NotReadyYet');
  await type('cloud', 'mock login: ');
  await when('cloud', 'runs', ({ phase }) => phase === 'running');
  t.equal((await n1.vm('cloud')).status.pid, pid);
  await type('cloud', '[ 3.5] Kernel panic - not syncing: test');
  await when('cloud', 'is restarted', isRestarted);
  t.match(await events('cloud'), /Crashed: .*kernel has panicked/);
  await ctl('vm stop cloud --force --wait');
});

await t.test('on cloud-hypervisor, a reboot that hangs for a share gets a new process', async (t) => {
  await createOnMock('shares', '--fs');
  await type('shares', '[ 9.1] reboot: Restarting system');
  await when('shares', 'runs again', (vm) => isRestarted(vm) && vm.phase === 'running');
  t.notMatch(await events('shares'), /warning|error/);
  await type('shares', '[ 3.5] Kernel panic - not syncing: test');
  await when('shares', 'is restarted', ({ status }) => status.startedAgain === 2);
  t.match(await events('shares'), /Crashed: .*kernel has panicked/);
  await ctl('vm stop shares --force --wait');
});

await t.test('on cloud-hypervisor, a guest is paused before its disk is full', async (t) => {
  const image = join(disk, 'data.img');
  const filler = join(disk, 'filler');
  const leaveFree = async (mib: number) => {
    const { bavail, bsize } = await statfs(disk);
    await tool('fallocate', '-l', String(Math.round(bavail * bsize - mib * 2 ** 20)), filler);
  };
  const writesAgain = async () => {
    const { size } = await stat(image);
    await when('writer', 'runs', ({ phase }) => phase === 'running');
    await until('it writes', WAIT_MS, async () => (await stat(image)).size > size);
  };
  await createOnMock('writer', `--disk ${image}`);
  await leaveFree(11);
  await when('writer', 'is paused', ({ status }) => status.reason === 'IoError');
  t.match(await api('writer', 'GET', 'vm.info'), /"Paused"/);
  t.match(await events('writer'), /IoError: .*nearly full/);
  await n1.kill('SIGKILL');
  await rm(filler);
  await n1.start();
  await writesAgain();
  t.notMatch(await ctl('vm logs writer'), /lost a write/);

  await api('writer', 'PUT', 'vm.pause');
  await when('writer', 'shows a pause by hand', ({ status }) => status.reason === 'Paused');
  await api('writer', 'PUT', 'vm.resume');
  await writesAgain();

  await n1.kill('SIGKILL');
  await leaveFree(0.1);
  await n1.start();
  await when('writer', 'is paused', ({ status }) => status.reason === 'IoError');
  t.match(await events('writer'), /IoError: .*may have lost writes/);
  await ctl('vm stop writer --force --wait');
});
