/** For tests: two real QEMUs without a system, joined by a sender and a receiver. Their monitors write as a guest would. */

import { once } from 'node:events';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startArguments } from '@n3x/core/runner/start-arguments';
import type { Test } from 'tap';
import { exec, execPiped } from '../../../base/exec.ts';
import { Pace } from '../../../base/pace.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { request } from '../../qmp/request.ts';
import { LoopStore } from '../../storage/pools/blocks/test-loop-store.ts';
import { IMAGE_FILE } from '../../storage/pools/pool-driver.ts';
import { runTool } from '../../storage/pools/tool.ts';
import { createIncomingCopy } from '../../storage/volumes/incoming-copy.ts';
import { VolumeServer } from '../../storage/volumes/volume-server.ts';
import { VolumeStore } from '../../storage/volumes/volume-store.ts';
import { receive } from './receiver.ts';
import { send } from './sender.ts';
import { Sending } from './sending.ts';
import { Session } from './session.ts';

const VOLUME = { uid: 'v1-0', name: 'data', pool: 'default', sizeMib: 32, fsType: 'none' } as const;
const MIRRORED = { ...VOLUME, uid: 'v1-1', name: 'log', mirror: 'n3x-0123abcd-5' } as const;
const MIRRORED_DRIVE = ['-drive', 'id=log,format=raw,file=log.img,if=none', '-device', 'virtio-blk-pci,drive=log'];
const MOVE = 7;
const nothing = () => undefined;
const own = () => Promise.resolve();

/** How a pair differs from the usual one. */
export interface PairOptions {
  /** Further arguments of each QEMU. */
  readonly source?: readonly string[];
  readonly target?: readonly string[];
  /** Whether the target has the first 8 MiB already. */
  readonly isBased?: boolean;
  /** The sides whose volumes are block devices. */
  readonly onDevices?: readonly ('source' | 'target')[];
  /** Whether the guest has a second disk, which both sides reach through devices with separate caches. */
  readonly hasMirror?: boolean;
  readonly hasQuorum?: boolean;
  readonly mibPerSecond?: number;
}

async function startQemu(t: Test, directory: string, words: readonly string[]) {
  const child = execPiped([
    'sh',
    ...['-c', 'cd "$0" && exec "$@"', directory, 'qemu-system-x86_64', '-M', 'q35', '-m', '32', '-nodefaults'],
    ...['-display', 'none', '-qmp', 'unix:qmp.sock,server=on,wait=off', '-device', 'virtio-blk-pci,drive=vd,id=disk'],
    ...['-drive', 'id=vd,format=raw,file=data.img,if=none,discard=unmap', ...words],
  ]);
  const ended = once(child, 'exit');
  t.teardown(() => child.kill('SIGKILL') && ended);
  const guest = { name: 'db', pid: child.pid ?? 0, hypervisor: 'qemu' };
  while (!(await readFile(`/proc/${guest.pid}/cmdline`, 'utf8')).includes('qmp.sock')) await sleep(5);
  const ask = (command: string, given?: object) =>
    withControl(guest, (control) => request(control.lines, command, 60_000, given));
  const write = (offsetKib: number, kib: number, value: number) =>
    ask('human-monitor-command', { 'command-line': `qemu-io vd "aio_write -q -P ${value} ${offsetKib}k ${kib}k"` });
  return { ...guest, ask, write, image: (name = 'data') => readFile(join(directory, `${name}.img`)) };
}

/** Gives each directory the link `log.img` to a loop device. All of them have the same file. */
async function linkMirror(t: Test, file: string, directories: readonly string[]): Promise<void> {
  await writeFile(file, Buffer.alloc(1_048_576));
  for (const directory of directories) {
    const device = (await runTool(exec, ['losetup', '--find', '--show', file])).trim();
    t.teardown(() => runTool(exec, ['losetup', '--detach', device]));
    await symlink(device, join(directory, 'log.img'));
  }
}

/** Starts both, and their transfer. `sent` and `received` resolve with the problem of a side, if it has one. */
export async function startPair(t: Test, options: PairOptions = {}) {
  const root = await scratch(t);
  const hostIn = async (name: 'source' | 'target', hasData: boolean) => {
    const path = join(root, name);
    await mkdir(path);
    const store = new VolumeStore({ pools: [{ name: 'default', path }], exec, own });
    const loops = options.onDevices?.includes(name) === true ? await LoopStore.pool(t, path) : undefined;
    if (loops) store.driver = () => loops.pool;
    if (hasData) await store.create(VOLUME);
    const found = await store.find(VOLUME);
    if (found)
      await exec(['sh', '-c', 'yes | head -c 8M | dd conv=notrunc of="$0"', found.image], { timeoutMs: 60_000 });
    return { path, store, found, loops };
  };
  const one = await hostIn('source', true);
  const two = await hostIn('target', options.isBased === true);
  const base = two.found && { ...two.found, ref: { snapshot: 's1', uid: VOLUME.uid } };
  const copy = await createIncomingCopy(two.store, VOLUME, MOVE, { base, usedBytes: 0 });
  await one.store.link(join(one.path, 'data.img'), one.found?.image ?? '');
  await two.store.link(join(two.path, 'data.img'), join(copy.image.directory, IMAGE_FILE));
  if (options.hasMirror) await linkMirror(t, join(root, 'mirror'), [one.path, two.path]);
  const all = options.hasMirror ? [VOLUME, MIRRORED] : [VOLUME];
  const wordsOf = (isTarget: boolean, more: readonly string[] = []) => [
    ...startArguments({ processor: '' }, isTarget),
    ...(options.hasMirror ? MIRRORED_DRIVE : []),
    ...more,
  ];
  const source = await startQemu(t, one.path, wordsOf(false, options.source));
  const target = await startQemu(t, two.path, wordsOf(true, options.target));
  await source.write(20_000, 64, 1);

  const sender = new Session(MOVE, 'sender', nothing);
  const receiver = new Session(MOVE, 'receiver', nothing);
  const { mibPerSecond = 0, hasQuorum = true } = options;
  const order = {
    guest: source,
    directory: one.path,
    to: 'n2',
    volumes: all,
    store: one.store,
    mibPerSecond,
    own,
  };
  const sending = new Sending({ ...order, hasQuorum: () => hasQuorum }, sender);
  const volumes = new VolumeServer({
    store: one.store,
    snapshots: { partOrView: async () => undefined },
    pace: new Pace(0),
    journal: { log: nothing, fatal: nothing },
    mayServe: () => ({ ok: false, message: 'no' }) as const,
    maySendSnapshot: () => 'no',
    liveLink: (_, { purpose }) => sending.linkHandler(purpose),
  });
  const links: Socket[] = [];
  const server = createServer((link) => void volumes.serve(link, 2)).listen(join(root, 'link'));
  t.teardown(() => {
    server.close();
    for (const session of [sender, receiver]) session.end('the test is over');
  });
  const open = async () => {
    const duplex = connect(join(root, 'link'));
    links.push(duplex);
    return duplex;
  };
  const outcome = (work: Promise<void>, session: Session) =>
    work.then(nothing, (error: unknown) => {
      session.end(error);
      return session.problem;
    });
  const incoming = {
    guest: target,
    cluster: '',
    source: { name: 'n1', open },
    volumes: all,
    copies: [copy],
    prepare: own,
    onCompared: nothing,
  };
  const sent = outcome(send(sending), sender);
  const received = outcome(receive(incoming, receiver), receiver);
  const writtenBytes = () => two.loops?.store.writtenBytes(copy.image.directory);
  return { source, target, sender, receiver, links, sent, received, sending, writtenBytes };
}
