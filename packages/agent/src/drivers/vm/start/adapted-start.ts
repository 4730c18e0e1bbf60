/** Puts the helpers that a guest needs in front of its hypervisor, just before its start. Its runner stays as it is. */
import { join } from 'node:path';
import type { DriverVm } from '@n3x/core/ports/driver';
import { STORAGE_DAEMON, withServedDisks } from '@n3x/core/runner/served-disks';
import { parseStartScript, wrappedScript } from '@n3x/core/runner/start-script';
import { isFull } from '../../../base/files.ts';
import { discard, readStored } from '../../../base/guarded-files.ts';
import { scriptText } from '../../../base/inline-script.ts';
import { BITMAP } from '../../guests/disk-bitmaps.ts';
import { onPath } from '../../host/qemu.ts';
import type { Layout } from '../../microvm/layout.ts';
import { updateLive } from '../../microvm/live-file.ts';
import { readRunner } from '../../microvm/runner.ts';
import { START_FILES } from '../../microvm/start-files.ts';
import { SAFE_NBD_MAJOR } from '../../qmp/versions.ts';
import { ChangeLog, SAVED_FILE } from '../../storage/changes/change-log.ts';
import { TrackedDisk } from '../../storage/changes/tracked-disk.ts';
import { DirectoryPool } from '../../storage/pools/directory-pool.ts';
import { isDiskFile } from '../../storage/snapshots/view-choice.ts';
import type { FoundVolume } from '../../storage/volumes/volume-data.ts';
import type { VolumeStore } from '../../storage/volumes/volume-store.ts';
import { planServing } from './storage-daemon.ts';

const KEEPER = scriptText(new URL('keeper.pl', import.meta.url));
const TERMINAL = scriptText(new URL('terminal.pl', import.meta.url));

interface Host {
  readonly layout: Layout;
  readonly store: VolumeStore;
}

async function diskFilesOf({ store }: Host, { volumes = [] }: Pick<DriverVm, 'volumes'>): Promise<FoundVolume[]> {
  const found = await Promise.all(volumes.map((one) => (one.mirror === undefined ? store.find(one) : undefined)));
  return found.flatMap((one) => (one !== undefined && isDiskFile(one) ? one : []));
}

/** `isArriving` says that a live migration is about to fill the volumes. Rejects with a system error. */
export async function adaptStart(
  host: Host,
  vm: Pick<DriverVm, 'name' | 'volumes'>,
  runner: string,
  isArriving: boolean,
): Promise<void> {
  const { layout, store } = host;
  const { name, volumes = [] } = vm;
  const original = join(runner, 'bin/microvm-run');
  const { hypervisor = 'qemu' } = await readRunner(runner);
  const perl = await onPath('perl');
  const script = perl === undefined ? undefined : parseStartScript(await readStored(original));
  const images = isArriving ? [] : await diskFilesOf(host, vm);
  const isCloud = script !== undefined && hypervisor === 'cloud-hypervisor';
  const serving = isCloud ? await planServing(layout.directory(name), script.command, images) : undefined;
  const hasFiles = volumes.some(
    ({ pool, mirror }) => mirror === undefined && store.driver(pool) instanceof DirectoryPool,
  );
  const isQemuKept = script !== undefined && hypervisor === 'qemu' && hasFiles;
  const daemon = serving?.command ?? [];

  const wrappers: string[][] = [];
  const provide = async (file: string, text: string | false): Promise<void> => {
    if (text === false) await discard(layout.path(name, file));
    else if ((await layout.readFile(name, file)) !== text) await layout.writeFile(name, file, text);
  };
  const wrap = async (file: string, text: string | false, ...words: readonly (string | number)[]): Promise<void> => {
    await provide(file, text);
    if (text !== false) wrappers.push([perl ?? '', layout.path(name, file), 'start', ...words.map(String)]);
  };
  await provide(STORAGE_DAEMON.lost, false);
  await wrap(START_FILES.terminal, isCloud && TERMINAL);
  const limits = [SAFE_NBD_MAJOR, BITMAP.unitBytes, BITMAP.bitsMax];
  await wrap(START_FILES.keeper, (isQemuKept || daemon.length > 0) && KEEPER, ...limits, daemon.length, ...daemon);
  const served = script && { ...script, command: withServedDisks(script.command, serving?.disks ?? []) };
  const programs = [perl ?? '', ...daemon.slice(0, 1)];
  await provide(
    START_FILES.script,
    served !== undefined && wrappers.length > 0 && wrappedScript(original, served, wrappers, programs),
  );
  const why = perl === undefined ? 'perl was not in the PATH of n3xd' : `n3x cannot adapt the script ${original}`;
  const reasons = serving?.unserved ?? Object.fromEntries(images.map(({ uid }) => [uid, why]));
  const unserved = Object.keys(reasons).length > 0 ? reasons : undefined;
  if (hypervisor === 'cloud-hypervisor') await updateLive(layout, name, { unserved });

  for (const { uid, directory } of images) {
    const log = new ChangeLog(directory);
    if (!isQemuKept && serving?.uids.includes(uid) !== true) await log.abandon();
    else if ((await log.read()) !== undefined) await log.expect(layout.path(name, SAVED_FILE)).catch(unlessFull);
  }
}

/** Call this before a running guest gets more disks. Its keeper does not know them. */
export async function abandonChanges(host: Host, vm: Pick<DriverVm, 'volumes'>): Promise<void> {
  for (const { directory } of await diskFilesOf(host, vm)) await new ChangeLog(directory).abandon();
}

function unlessFull(error: unknown): void {
  if (!isFull(error)) throw error;
}

/** Runs `detach`, which takes the volumes from a VM that leaves. They keep their changes, although its directory goes. */
export async function keepingChanges(
  { store }: Host,
  uids: readonly string[],
  detach: () => Promise<void>,
): Promise<void> {
  const steps: (() => Promise<void>)[] = [];
  const prepare = async (uid: string, pool: string): Promise<void> => {
    const found = await store.find({ uid, pool });
    if (found !== undefined && isDiskFile(found)) steps.push(await new ChangeLog(found.directory).beforeRenaming());
  };
  // Without its changes, the next backup and replica compare all data.
  await Promise.allSettled(uids.flatMap((uid) => store.pools.map((pool) => prepare(uid, pool.name))));
  await detach();
  await Promise.allSettled(steps.map((step) => step()));
}

/** Saves the changes of a guest that has crashed or shut down, while its process runs on. A kill would lose them. */
export async function saveChanges(host: Host, vm: DriverVm, pid: number): Promise<void> {
  const { hypervisor = 'qemu' } = await readRunner(host.layout.path(vm.name, 'booted'));
  for (const image of await diskFilesOf(host, vm))
    await (await TrackedDisk.of({ name: vm.name, pid, hypervisor }, image))?.save();
}
