/** Starts the guests of `ViewHosts` as n3xd does: from a runner, with a keeper, and with a storage daemon if they need one. */
import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execPiped } from '@n3x/agent/base/exec';
import { readProcess } from '@n3x/agent/base/process-identity';
import { hasDiskControl, withControl } from '@n3x/agent/drivers/guests/guest-pause';
import { type DiskGuest, diskGuestCommand, diskGuestIn } from '@n3x/agent/drivers/guests/test-disk-guest';
import { Layout } from '@n3x/agent/drivers/microvm/layout';
import { startCommand } from '@n3x/agent/drivers/microvm/start-files';
import { endStorageDaemon, findStorageDaemon } from '@n3x/agent/drivers/microvm/storage-daemon';
import { request } from '@n3x/agent/drivers/qmp/request';
import type { VolumeStore } from '@n3x/agent/drivers/storage/volumes/volume-store';
import { adaptStart } from '@n3x/agent/drivers/vm/start/adapted-start';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import { until } from '../../e2e/until.ts';
import { tool } from '../pools/loop-disk.ts';
import { UNPRIVILEGED, type ViewHosts } from './view-hosts.ts';

export type Hypervisor = 'qemu' | 'cloud-hypervisor';

const WAIT_MS = 60_000;
/** It only lets itself be paused and takes disks, as cloud-hypervisor does. */
const HYPERVISOR = `use IO::Socket::UNIX; unlink 'api.sock'; my ($api, $state) = (IO::Socket::UNIX->new(Local => 'api.sock', Listen => 8), 'Running');
  open(my $name, '>', '/proc/self/comm'); syswrite($name, 'hypervisor'); $/ = "\\r\\n\\r\\n";
  while (my $client = $api->accept) { while (<$client>) {
    $state = 'Paused' if /vm.pause/; $state = 'Running' if /vm.resume/;
    read($client, $disks[@disks], $1) if /vm.add-disk.*Length: (\\d+)/s;
    my $body = /vm.info/ ? qq({"state": "$state", "config": {"disks": [@{[join ',', @disks]}]}}) : '';
    print $client "HTTP/1.1 200 OK\\r\\nContent-Length: ", length $body, "$/$body";
  } }`;

/** A process with the disks of cloud-hypervisor on its command line. Its writes reach the storage daemon by NBD. */
async function servedGuest(directory: string, command: readonly string[]): Promise<DiskGuest> {
  const child = execPiped(['sh', '-c', 'chmod 777 "$0" && cd "$0" && exec "$@"', directory, ...command]);
  const pid = child.pid ?? 0;
  const guest = { name: 'db', pid, hypervisor: 'cloud-hypervisor', note: async () => undefined };
  await until('it runs', WAIT_MS, async () => (await readFile(`/proc/${pid}/comm`, 'utf8')) === 'hypervisor\n');
  const ask = (name: string, given?: object) => withControl(guest, ({ lines }) => request(lines, name, WAIT_MS, given));
  const io = async (drive: number, line: string): Promise<void> => {
    // n3x ends the server with its last export.
    await ask('nbd-server-start', { addr: { type: 'unix', data: { path: 'views.sock' } } }).catch(() => undefined);
    const exports = (await ask('query-block-exports')) as { id: string; 'node-name': string }[];
    const node = exports.find(({ id }) => id === `disk${drive}` || id === `diskv1-${drive}`)?.['node-name'];
    await ask('block-export-add', { type: 'nbd', id: 'test', name: 'test', 'node-name': node, writable: true });
    await writeFile(join(directory, 'lines'), `${line}\n`);
    await tool(
      'sh',
      '-ec',
      'cd "$0"; qemu-io -f raw -d unmap "nbd+unix:///test?socket=views.sock" <lines >/dev/null',
      directory,
    );
    await ask('block-export-del', { id: 'test', mode: 'hard' });
    await until(
      'it is gone',
      WAIT_MS,
      async () => !JSON.stringify(await ask('query-block-exports')).includes('"test"'),
    );
  };
  const ended = async (): Promise<void> => {
    await until('it has ended', WAIT_MS, async () => (await readProcess(pid)) === undefined);
    await endStorageDaemon(directory);
  };
  return {
    ...guest,
    notes: new Set(),
    ask,
    io,
    write: (drive, offset, bytes, value) => io(drive, `write -q -P ${value} ${offset} ${bytes}`),
    shutDown: () => Promise.resolve(child.kill('SIGTERM')).then(ended),
    async end() {
      // Its keeper must then end the hypervisor.
      if ((await readProcess(pid)) !== undefined) process.kill((await findStorageDaemon(directory)) ?? pid, 'SIGKILL');
      await ended();
    },
  };
}

/** Starts the guest on the source. */
export async function startKept(hosts: ViewHosts, hypervisor: Hypervisor): Promise<DiskGuest> {
  hosts.guest = await keptGuest(hosts.paths[0], hosts.source.volumes.store, hosts.both, hypervisor);
  return hosts.guest;
}

/** Starts a guest with its runner and its directory in `root`. */
export async function keptGuest(
  root: string,
  store: VolumeStore,
  volumes: readonly AttachedVolume[],
  hypervisor: Hypervisor,
) {
  const images = volumes.map(({ pool, uid }) => join(store.pool(pool), uid, 'volume.img'));
  const runner = join(root, 'runner');
  for (const folder of ['bin', 'share/microvm']) await mkdir(join(runner, folder), { recursive: true });
  const disks = images.map((path) => `'direct=off,image_type=raw,path=${path},readonly=off'`).join(' ');
  await writeFile(join(runner, 'hypervisor.pl'), HYPERVISOR);
  const standIn = `perl ${runner}/hypervisor.pl --api-socket api.sock`;
  const command =
    hypervisor === 'qemu'
      ? diskGuestCommand(images).join(' ')
      : `${standIn} --memory 'mergeable=on,shared=off,size=512M' --disk ${disks}`;
  await writeFile(join(runner, 'bin/microvm-run'), `#!/bin/bash\nset -eou pipefail\n\nexec ${command} "$@"\n`);
  await chmod(join(runner, 'bin/microvm-run'), 0o755);
  await writeFile(join(runner, 'share/microvm/hypervisor'), hypervisor);
  const layout = new Layout({ stateDir: join(root, 'vms'), gcrootsDir: join(root, 'roots'), owner: undefined });
  const vm = { name: 'db', volumes };
  await adaptStart({ layout, store }, vm, runner, false);
  const words = [...UNPRIVILEGED, ...(await startCommand(layout, 'db', join(runner, 'bin/microvm-run')))];
  const guest = await (hypervisor === 'qemu' ? diskGuestIn : servedGuest)(layout.directory('db'), words);
  if (!(await hasDiskControl(guest))) return guest;
  // A real guest needs longer than that for its first write.
  await until('its writes are recorded', WAIT_MS, async () => {
    const nodes = JSON.stringify(await guest.ask('query-named-block-nodes'));
    const states = await Promise.all(images.map((image) => tool('stat', '-c', '%i-%s-%.9Z', image)));
    return nodes.match(/n3x-from-/g)?.length === images.length && states.every((one) => !nodes.includes(one.trim()));
  });
  return guest;
}
