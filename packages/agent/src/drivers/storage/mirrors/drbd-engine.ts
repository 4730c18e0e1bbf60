/**
 * Mirrors by DRBD, driven through drbdadm. The image is a file under a loop device.
 *
 *     <pool>/<name>/backing.img   the image, with the metadata of DRBD at its end
 *     <pool>/<name>/former-size   the size of that file before it was last enlarged
 *     <pool>/<name>/write-through there while each write to that file is on the disk when it completes
 *     <pool>/<name>/mirror.json   the last epoch for which this host was primary
 *     /run/n3x-drbd/<name>.res    the configuration, which /etc/drbd.conf must include
 *     /run/n3x-drbd/<name>.json   the settings that the kernel has
 *     /run/n3x-drbd/<name>.asks/  requests of the fence-peer handler
 */

import { randomUUID } from 'node:crypto';
import { basename, join } from 'node:path';
import { drbdImageMib } from '@n3x/core/model/mirror/mirror';
import type { DrbdSetup, MirrorRef } from '@n3x/core/ports/mirrors';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { mkdir, open, rename, rm, writeFile } from '../../../base/disk.ts';
import type { Exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, namesIn, readIfThere, unlessMissing } from '../../../base/files.ts';
import { scriptText } from '../../../base/inline-script.ts';
import { clearInPool } from '../pools/own-files.ts';
import { type ResourceFile, resourceText } from './drbd-config.ts';
import { enlargeImage, IMAGE, undoEnlargement } from './drbd-image.ts';
import { attachLoop, dropImage, hasWrittenThrough, writeThrough } from './drbd-loop.ts';
import { DrbdMemory } from './drbd-memory.ts';
import { type DrbdStatus, parseSettings, parseStatus } from './drbd-status.ts';
import {
  deviceBytes,
  type Engine,
  type FoundMirror,
  MIB,
  mirrorsIn,
  readMirrorStamp,
  stampMirror,
  tool,
} from './engine.ts';

/**
 * Directory of the run-time files. It is not below /run/n3x, which systemd removes when n3xd stops: the kernel still
 * needs these files then.
 */
export const DRBD_DIRECTORY = '/run/n3x-drbd';
const HANDLER = scriptText(new URL('fence-peer.sh', import.meta.url));
const HELPER = '/sys/module/drbd/parameters/usermode_helper';
/**
 * Time in ms that a resource may be frozen without a request from the handler, before n3xd makes that request itself.
 */
const HANDLER_LATE_MS = 5_000;
/** Sets the ninth field of the metadata's generation identifiers, so that DRBD marks all blocks (`m_set_uuid` in drbd-utils). */
const FULL_SYNC = '::::::::1';
const SECTORS_PER_MIB = 2_048;
const KIB_PER_MIB = 1_024;

const setupSchema = z.strictObject({
  minor: z.int(),
  port: z.int(),
  pairedAt: z.int(),
  node: z.int(),
  address: z.string(),
  peerAddress: z.string(),
  compares: z.literal(true).optional(),
});

/** Options of the engine. */
export interface DrbdOptions {
  /** Directory of the pool. */
  readonly path: string;
  readonly exec: Exec;
  /** Rejects unless the pool's disk is mounted. */
  readonly checkPool: () => Promise<void>;
}

type Resource = Omit<ResourceFile, 'handler'>;

function runFile(name: string, ending: 'res' | 'json' | 'asks'): string {
  return join(DRBD_DIRECTORY, `${name}.${ending}`);
}

/**
 * The DRBD mirrors of one pool.
 *
 * When a primary loses its peer, DRBD freezes its I/O and runs the fence-peer handler. That leaves an "ask": a request
 * to continue alone, which n3xd grants or refuses.
 */
export class DrbdEngine implements Engine {
  readonly #options: DrbdOptions;
  /** Frozen resources without a running handler: since when, and the request that n3xd makes in its place. */
  readonly #unasked = new Map<string, { readonly sinceMs: number; readonly ask: string }>();
  readonly #memories = new Map<string, DrbdMemory>();

  constructor(options: DrbdOptions) {
    this.#options = options;
  }

  async inspect(): Promise<FoundMirror[]> {
    const names = await mirrorsIn(this.#options.path);
    // Read the setups before the statuses. Otherwise the link to a former peer could be mistaken for a link to the new
    // peer.
    const setups = await Promise.all(names.map((name) => readIfThere(runFile(name, 'json'))));
    const statuses = names.length === 0 ? new Map<string, DrbdStatus>() : await this.#statuses();
    const settings = parseSettings(
      statuses.size === 0 ? '' : await tool(this.#options.exec, ['drbdsetup', 'show', 'all']),
    );
    const found: FoundMirror[] = [];
    for (const [at, name] of names.entries()) {
      const directory = join(this.#options.path, name);
      if (!(await exists(join(directory, IMAGE)))) continue;
      const status = statuses.get(name);
      const mirror = { name, ...(await readMirrorStamp(directory)), isOpen: status?.isPrimary === true };
      const text = setups[at];
      if (status === undefined || text === undefined) {
        found.push(mirror);
        continue;
      }
      const setup = setupSchema.parse(JSON.parse(text));
      const ask = await this.#pendingAsk(name, status);
      const { disk, link, isPeerOpen, isComparing, differingKib } = status;
      const { allowsSecond = false, backing } = settings.get(name) ?? {};
      const bytes = backing === undefined ? undefined : await deviceBytes(backing);
      const roles = { ...(isPeerOpen && { isPeerOpen }), ...(allowsSecond && { allowsSecond }) };
      const drbd = {
        setup,
        disk,
        link,
        ...roles,
        ...this.#memory(name).conclude(status),
        ...(isComparing && { isComparing }),
        ...(differingKib !== undefined && { differingKib }),
        ...(bytes !== undefined && { imageMib: bytes / MIB }),
        ...(ask === undefined ? {} : { ask }),
      };
      found.push({ ...mirror, drbd, ...(mirror.isOpen ? { device: `/dev/drbd${setup.minor}` } : {}) });
    }
    return found;
  }

  async act(action: Parameters<Engine['act']>[0]): Promise<void> {
    const { name } = action.mirror;
    switch (action.type) {
      case 'setUp':
        return await this.#setUp(action.mirror, action.setup, action.isSpare === true);
      case 'begin':
        // Both images are new files, and so read as zeros.
        return await this.#adm('new-current-uuid', '--clear-bitmap', `${name}/0`);
      case 'connect':
        return await this.#adm('connect', ...(action.discards ? ['--discard-my-data'] : []), name);
      case 'disconnect':
        // Forced, because a secondary that disconnects gracefully from a primary marks its own disk as outdated.
        return await this.#adm('disconnect', '--force', name);
      case 'stamp':
        return await stampMirror(join(this.#options.path, name), { epoch: action.epoch });
      case 'answer':
        return await this.#answer(name, action.ask, action.isGranted);
      case 'open':
        await stampMirror(join(this.#options.path, name), { epoch: action.epoch });
        // Only the running connection allows two primaries. The configuration file still forbids it, so a new
        // connection allows only one.
        if (action.isSecond === true) await this.#adm('net-options', '--allow-two-primaries=yes', name);
        return await this.#adm('primary', name);
      case 'forbidSecond':
        return await this.#adm('net-options', '--allow-two-primaries=no', name);
      case 'enlarge':
        return await this.#enlarge(action.mirror);
      case 'grow':
        return await this.#grow(action.mirror);
      case 'compare':
        return await this.#compare(name, action.fromMib, action.toMib);
      case 'repair':
        return await this.#repair(name);
      case 'close':
        return await this.#close(name, action.isTakenOver);
      case 'remove':
        return await this.#remove(name);
    }
  }

  async #adm(...words: string[]): Promise<void> {
    await tool(this.#options.exec, ['drbdadm', ...words]);
  }

  async #statuses(): Promise<Map<string, DrbdStatus>> {
    if (!(await exists('/proc/drbd'))) return new Map();
    return parseStatus(await tool(this.#options.exec, ['drbdsetup', 'events2', '--now', '--statistics', 'all']));
  }

  async #status(name: string): Promise<DrbdStatus | undefined> {
    return (await this.#statuses()).get(name);
  }

  #memory(name: string): DrbdMemory {
    const memory = this.#memories.get(name) ?? new DrbdMemory();
    this.#memories.set(name, memory);
    return memory;
  }

  /**
   * Returns the id of the pending request. drbdadm gives up on a handler after some minutes, and DRBD then stays frozen
   * without one. In that case this creates a substitute request.
   */
  async #pendingAsk(name: string, { isFrozen, isPrimary, link }: DrbdStatus): Promise<string | undefined> {
    const ask = (await namesIn(runFile(name, 'asks'))).find((file) => !file.includes('.'));
    if (ask !== undefined || !isFrozen || !isPrimary || (link !== 'alone' && link !== 'searching')) {
      this.#unasked.delete(name);
      return ask;
    }
    const own = this.#unasked.get(name) ?? { sinceMs: performance.now(), ask: randomUUID() };
    this.#unasked.set(name, own);
    return performance.now() - own.sinceMs >= HANDLER_LATE_MS ? own.ask : undefined;
  }

  async #answer(name: string, ask: string, isGranted: boolean): Promise<void> {
    if (this.#unasked.get(name)?.ask === ask) {
      if (isGranted) await this.#adm('resume-io', name);
      this.#unasked.delete(name);
      return;
    }
    const file = join(runFile(name, 'asks'), ask);
    await unlessMissing(isGranted ? rename(file, `${file}.granted`) : rm(file));
  }

  /** Loads the module, and returns its major version. Rejects when the kernel would not run the handler. */
  async #version(): Promise<8 | 9> {
    const isLoaded = (await exists('/proc/drbd')) && (await exists('/dev/loop-control'));
    if (!isLoaded) await tool(this.#options.exec, ['modprobe', '--all', 'drbd', 'loop']);
    const helper = (await readIfThere(HELPER))?.trim() ?? '';
    if (basename(helper) !== 'drbdadm' || !(await exists(helper))) {
      const message = `the kernel must call drbdadm when it loses a peer, but would call "${helper}": write the path of drbdadm into ${HELPER}`;
      throw new DriverFailure('MirrorFailed', message, true);
    }
    return (await readIfThere('/proc/drbd'))?.startsWith('version: 8.') === true ? 8 : 9;
  }

  async #setUp({ name, sizeMib }: MirrorRef, setup: DrbdSetup, isSpare: boolean): Promise<void> {
    const { path, exec, checkPool } = this.#options;
    const version = await this.#version();
    const directory = join(path, name);
    const image = join(directory, IMAGE);
    const blank = (await exists(image)) ? undefined : `${image}.new`;
    if (blank !== undefined) {
      await checkPool();
      await dropImage(exec, blank);
      await clearInPool(path, directory, [`${IMAGE}.new`]);
      await mkdir(directory, { mode: 0o700 });
      await writeFile(blank, '', { mode: CLOSED_MODE });
      await tool(exec, ['fallocate', '--length', `${drbdImageMib(sizeMib)}MiB`, blank]);
    }
    const disk = await attachLoop(exec, blank ?? image);
    await this.#configure({ name, setup, version, disk });
    if (blank === undefined) await this.#beforeAttach({ name, setup, version, disk }, image, isSpare);
    if (blank !== undefined) {
      // `--force` only keeps drbdadm from prompting. The file is new.
      await this.#adm('create-md', '--force', name);
      await using file = await open(blank, 'r+');
      await file.sync();
      await rename(blank, image);
      for (const one of [directory, path]) await syncDirectory(one);
    }
    await writeThrough(exec, image, disk);
    await this.#adm('adjust', name);
    await writeFileAtomically(runFile(name, 'json'), JSON.stringify(setup), 0o600);
  }

  /**
   * Prepares an existing image before it is attached. An image that may lack writes which DRBD counts as stored is
   * marked for a full resynchronisation, unless it is the only good image.
   */
  async #beforeAttach({ name, setup, version, disk }: Resource, image: string, isSpare: boolean): Promise<void> {
    const { exec } = this.#options;
    const before = await this.#status(name);
    if (before !== undefined && before.disk !== 'failed') return;
    if (before?.hasLostFlush === true) await this.#adm('detach', name);
    await undoEnlargement(exec, image, disk);
    const meta = ['drbdmeta', '--force', String(setup.minor), `v0${version}`, disk, 'internal'] as const;
    // A peer that was being filled may have taken writes that this image has lost.
    if (before?.isPeerPartial === true && version === 8) await tool(exec, [...meta, 'set-gi', FULL_SYNC]);
    if (before?.hasLostFlush !== true && (await hasWrittenThrough(image))) return;
    const isPartial = (await tool(exec, [...meta, 'dstate'])).startsWith('Inconsistent');
    // Whether the peer has all data, so that this image may be discarded. A resource that is up without its image has
    // dropped it after an error.
    const isReplaceable = isSpare && (await this.#status(name))?.isPeerGood === true;
    if (isPartial || isReplaceable) await tool(exec, [...meta, 'invalidate']);
  }

  /**
   * Resizes the DRBD device in two steps. The new space begins with the former metadata, which differs between the
   * hosts. So the first step adds only that, and DRBD copies it once the peer has agreed. A later call adds the rest,
   * which is zeros.
   */
  async #grow({ name, sizeMib }: MirrorRef): Promise<void> {
    const { sizeKib = 0, link, differingKib } = (await this.#status(name)) ?? {};
    const begun = this.#memory(name).growth;
    const copiedMib = begun?.sizeMib === sizeMib ? begun.copiedMib : drbdImageMib(Math.ceil(sizeKib / KIB_PER_MIB));
    this.#memory(name).growth = { sizeMib, copiedMib };
    if (copiedMib >= sizeMib) await this.#adm('resize', name);
    else if (sizeKib < copiedMib * KIB_PER_MIB) await this.#adm('--', `--size=${copiedMib}M`, 'resize', name);
    else if (link === 'equal' && differingKib === undefined) await this.#adm('--', '--assume-clean', 'resize', name);
  }

  /**
   * Starts an online verification of a range. DRBD reports only in the kernel's log whether it completed, so this
   * records how much it must read.
   */
  async #compare(name: string, fromMib: number, toMib = Number.POSITIVE_INFINITY): Promise<void> {
    const memory = this.#memory(name);
    memory.comparedAtKib = Number.POSITIVE_INFINITY;
    const { sizeKib = 0, readKib = 0 } = (await this.#status(name)) ?? {};
    const stop = Number.isFinite(toMib) ? [`--stop=${toMib * SECTORS_PER_MIB}`] : [];
    await this.#adm('--', `--start=${fromMib * SECTORS_PER_MIB}`, ...stop, 'verify', name);
    memory.comparedAtKib = readKib + Math.min(sizeKib, toMib * KIB_PER_MIB) - fromMib * KIB_PER_MIB;
  }

  /**
   * Disconnects, so that the next connection copies the differing blocks from this end. DRBD copies from the end with
   * the newer data generation. A primary gets a new one by itself, and a secondary needs `new-current-uuid`.
   */
  async #repair(name: string): Promise<void> {
    await this.#adm('disconnect', '--force', name);
    if ((await this.#status(name))?.isPrimary === false) await this.#adm('new-current-uuid', `${name}/0`);
  }

  async #enlarge({ name, sizeMib }: MirrorRef): Promise<void> {
    const { path, exec, checkPool } = this.#options;
    await checkPool();
    const image = join(path, name, IMAGE);
    await enlargeImage(exec, image, await attachLoop(exec, image), drbdImageMib(sizeMib));
  }

  async #configure(file: Resource): Promise<void> {
    const { name } = file;
    const script = join(DRBD_DIRECTORY, `${name}.sh`);
    await mkdir(runFile(name, 'asks'), { recursive: true, mode: 0o700 });
    await writeFileAtomically(script, HANDLER, 0o600);
    const handler = `/bin/sh ${script} ${runFile(name, 'asks')}`;
    await writeFileAtomically(runFile(name, 'res'), resourceText({ ...file, handler }), 0o600);
    try {
      await this.#adm('dump', name);
    } catch (error) {
      if (
        !(error instanceof DriverFailure) ||
        !/not defined|no resources defined|drbd\.conf.*No such/.test(error.message)
      )
        throw error;
      const message = `drbdadm does not read the files of n3x: add the line include "${DRBD_DIRECTORY}/*.res"; to /etc/drbd.conf`;
      throw new DriverFailure('MirrorFailed', message, true, error);
    }
  }

  async #close(name: string, isTakenOver: boolean): Promise<void> {
    // A killed guest cannot end while its writes wait, and keeps the device open.
    if (isTakenOver && (await this.#status(name))?.isFrozen === true) await this.#adm('resume-io', name);
    await this.#adm('secondary', name);
  }

  async #remove(name: string): Promise<void> {
    const { path, exec, checkPool } = this.#options;
    await checkPool();
    if ((await this.#statuses()).has(name)) await tool(exec, ['drbdsetup', 'down', name]);
    const directory = join(path, name);
    for (const file of [IMAGE, `${IMAGE}.new`]) await dropImage(exec, join(directory, file));
    for (const ending of ['res', 'json', 'asks', 'sh']) {
      await rm(join(DRBD_DIRECTORY, `${name}.${ending}`), { recursive: true, force: true });
    }
    await clearInPool(path, directory, [IMAGE, `${IMAGE}.new`]);
    await syncDirectory(path);
    this.#unasked.delete(name);
    this.#memories.delete(name);
  }
}
