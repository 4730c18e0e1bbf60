/**
 * Runs the mirrors of one pool with DRBD, through drbdadm. A mirror is a DRBD resource, and its image on this host is a
 * file under a loop device. The host that may write to it is its primary.
 *
 *     <pool>/<name>/backing.img   the image, with the metadata of DRBD at its end
 *     <pool>/<name>/former-size   the size of that file before it was last enlarged
 *     <pool>/<name>/write-through exists while writes to the image are synchronous
 *     <pool>/<name>/mirror.json   the stamp: the last epoch for which this host was primary
 *     /run/n3x-drbd/<name>.res    the configuration, which /etc/drbd.conf must include
 *     /run/n3x-drbd/<name>.json   the setup (ports, addresses) that the kernel has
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
  runMirrorTool,
  stampMirror,
} from './engine.ts';

/**
 * Directory of the run-time files. It is not below /run/n3x, which systemd removes when n3xd stops: the kernel still
 * needs these files then.
 */
export const DRBD_DIRECTORY = '/run/n3x-drbd';
const FENCE_PEER_SCRIPT = scriptText(new URL('fence-peer.sh', import.meta.url));
/** The module parameter that names the program which the kernel calls to run a handler. */
const HELPER_PARAMETER = '/sys/module/drbd/parameters/usermode_helper';
/**
 * Time in ms that a resource may be frozen without a request from the handler, before n3xd makes that request itself.
 */
const HANDLER_LATE_MS = 5_000;
/**
 * The argument of `drbdmeta set-gi` that sets the ninth field of the generation identifiers, so that DRBD marks all
 * blocks for resynchronisation (`m_set_uuid` in drbd-utils).
 */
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

export interface DrbdOptions {
  /** Directory of the pool. */
  readonly path: string;
  readonly exec: Exec;
  /** Rejects unless the pool's disk is mounted. */
  readonly checkPool: () => Promise<void>;
}

type Resource = Omit<ResourceFile, 'handler'>;

function runtimePath(name: string, ending: 'res' | 'json' | 'asks'): string {
  return join(DRBD_DIRECTORY, `${name}.${ending}`);
}

/**
 * The DRBD mirrors of one pool.
 *
 * When a primary loses its peer, DRBD freezes its I/O and runs the fence-peer handler. The handler creates a file, an
 * "ask": a request to continue alone, which n3xd grants or refuses.
 */
export class DrbdEngine implements Engine {
  readonly #options: DrbdOptions;
  /** Frozen resources without a running handler: since when, and the id of the request that n3xd makes instead. */
  readonly #substituteAsks = new Map<string, { readonly sinceMs: number; readonly ask: string }>();
  readonly #memories = new Map<string, DrbdMemory>();

  constructor(options: DrbdOptions) {
    this.#options = options;
  }

  async inspect(): Promise<FoundMirror[]> {
    const names = await mirrorsIn(this.#options.path);
    // Read the setups before the statuses. Otherwise the link to a former peer could be mistaken for a link to the new
    // peer.
    const setups = await Promise.all(names.map((name) => readIfThere(runtimePath(name, 'json'))));
    const statuses = names.length === 0 ? new Map<string, DrbdStatus>() : await this.#statuses();
    const settings = parseSettings(
      statuses.size === 0 ? '' : await runMirrorTool(this.#options.exec, ['drbdsetup', 'show', 'all']),
    );
    const found: FoundMirror[] = [];
    for (const [at, name] of names.entries()) {
      const directory = join(this.#options.path, name);
      if (!(await exists(join(directory, IMAGE)))) continue;
      const status = statuses.get(name);
      const mirror = { name, ...(await readMirrorStamp(directory)), isOpen: status?.isPrimary === true };
      const setupText = setups[at];
      if (status === undefined || setupText === undefined) {
        found.push(mirror);
        continue;
      }
      const setup = setupSchema.parse(JSON.parse(setupText));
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

  /** Performs an action. `MirrorWork` describes each type. */
  async act(action: Parameters<Engine['act']>[0]): Promise<void> {
    const { name } = action.mirror;
    switch (action.type) {
      case 'setUp':
        return await this.#setUp(action.mirror, action.setup, action.isSpare === true);
      case 'begin':
        // Both images are new files, and so read as zeros.
        return await this.#drbdadm('new-current-uuid', '--clear-bitmap', `${name}/0`);
      case 'connect':
        return await this.#drbdadm('connect', ...(action.discards ? ['--discard-my-data'] : []), name);
      case 'disconnect':
        // Forced, because a secondary that disconnects gracefully from a primary marks its own disk as outdated.
        return await this.#drbdadm('disconnect', '--force', name);
      case 'stamp':
        return await stampMirror(join(this.#options.path, name), { epoch: action.epoch });
      case 'answer':
        return await this.#answer(name, action.ask, action.isGranted);
      case 'open':
        await stampMirror(join(this.#options.path, name), { epoch: action.epoch });
        // Only the running connection allows two primaries. The configuration file still forbids it, so a new
        // connection allows only one.
        if (action.isSecond === true) await this.#drbdadm('net-options', '--allow-two-primaries=yes', name);
        return await this.#drbdadm('primary', name);
      case 'forbidSecond':
        return await this.#drbdadm('net-options', '--allow-two-primaries=no', name);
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

  async #drbdadm(...words: string[]): Promise<void> {
    await runMirrorTool(this.#options.exec, ['drbdadm', ...words]);
  }

  async #statuses(): Promise<Map<string, DrbdStatus>> {
    if (!(await exists('/proc/drbd'))) return new Map();
    return parseStatus(
      await runMirrorTool(this.#options.exec, ['drbdsetup', 'events2', '--now', '--statistics', 'all']),
    );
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
   * without a request. In that case this creates a substitute.
   */
  async #pendingAsk(name: string, { isFrozen, isPrimary, link }: DrbdStatus): Promise<string | undefined> {
    // A file with a suffix, such as `.granted`, is not a pending request.
    const ask = (await namesIn(runtimePath(name, 'asks'))).find((file) => !file.includes('.'));
    // Only a frozen primary without a connection and without a request needs a substitute.
    if (ask !== undefined || !isFrozen || !isPrimary || (link !== 'alone' && link !== 'searching')) {
      this.#substituteAsks.delete(name);
      return ask;
    }
    const substitute = this.#substituteAsks.get(name) ?? { sinceMs: performance.now(), ask: randomUUID() };
    this.#substituteAsks.set(name, substitute);
    return performance.now() - substitute.sinceMs >= HANDLER_LATE_MS ? substitute.ask : undefined;
  }

  /**
   * Grants a request by renaming its file, or refuses it by deleting the file. A substitute has no file, so n3xd
   * resumes the I/O itself.
   */
  async #answer(name: string, ask: string, isGranted: boolean): Promise<void> {
    if (this.#substituteAsks.get(name)?.ask === ask) {
      if (isGranted) await this.#drbdadm('resume-io', name);
      this.#substituteAsks.delete(name);
      return;
    }
    const file = join(runtimePath(name, 'asks'), ask);
    await unlessMissing(isGranted ? rename(file, `${file}.granted`) : rm(file));
  }

  /** Loads the module, and returns its major version. Rejects when the kernel would not run the handler. */
  async #loadModule(): Promise<8 | 9> {
    const isLoaded = (await exists('/proc/drbd')) && (await exists('/dev/loop-control'));
    if (!isLoaded) await runMirrorTool(this.#options.exec, ['modprobe', '--all', 'drbd', 'loop']);
    const helper = (await readIfThere(HELPER_PARAMETER))?.trim() ?? '';
    if (basename(helper) !== 'drbdadm' || !(await exists(helper))) {
      const message = `the kernel must call drbdadm when it loses a peer, but would call "${helper}": write the path of drbdadm into ${HELPER_PARAMETER}`;
      throw new DriverFailure('MirrorFailed', message, true);
    }
    return (await readIfThere('/proc/drbd'))?.startsWith('version: 8.') === true ? 8 : 9;
  }

  /**
   * Creates the image if it is missing, and brings the resource up. A new image gets its final name only once it has
   * its metadata. `isSpare` means that, according to the log, the peer's image has all data.
   */
  async #setUp({ name, sizeMib }: MirrorRef, setup: DrbdSetup, isSpare: boolean): Promise<void> {
    const { path, exec, checkPool } = this.#options;
    const version = await this.#loadModule();
    const directory = join(path, name);
    const image = join(directory, IMAGE);
    const newImage = (await exists(image)) ? undefined : `${image}.new`;
    if (newImage !== undefined) {
      await checkPool();
      await dropImage(exec, newImage);
      await clearInPool(path, directory, [`${IMAGE}.new`]);
      await mkdir(directory, { mode: 0o700 });
      await writeFile(newImage, '', { mode: CLOSED_MODE });
      await runMirrorTool(exec, ['fallocate', '--length', `${drbdImageMib(sizeMib)}MiB`, newImage]);
    }
    const disk = await attachLoop(exec, newImage ?? image);
    await this.#configure({ name, setup, version, disk });
    if (newImage === undefined) await this.#beforeAttach({ name, setup, version, disk }, image, isSpare);
    if (newImage !== undefined) {
      // `--force` only keeps drbdadm from prompting. The file is new.
      await this.#drbdadm('create-md', '--force', name);
      await using file = await open(newImage, 'r+');
      await file.sync();
      await rename(newImage, image);
      for (const one of [directory, path]) await syncDirectory(one);
    }
    await writeThrough(exec, image, disk);
    await this.#drbdadm('adjust', name);
    await writeFileAtomically(runtimePath(name, 'json'), JSON.stringify(setup), 0o600);
  }

  /**
   * Prepares an existing image before it is attached. An image that may lack writes which DRBD counts as stored is
   * marked for a full resynchronisation, unless it is the only good image.
   */
  async #beforeAttach({ name, setup, version, disk }: Resource, image: string, isSpare: boolean): Promise<void> {
    const { exec } = this.#options;
    const statusBefore = await this.#status(name);
    // The image is attached already, and works.
    if (statusBefore !== undefined && statusBefore.disk !== 'failed') return;
    if (statusBefore?.hasLostFlush === true) await this.#drbdadm('detach', name);
    await undoEnlargement(exec, image, disk);
    const drbdmeta = ['drbdmeta', '--force', String(setup.minor), `v0${version}`, disk, 'internal'] as const;
    // A peer that was being resynchronised may have taken writes that this image has lost.
    if (statusBefore?.isPeerPartial === true && version === 8)
      await runMirrorTool(exec, [...drbdmeta, 'set-gi', FULL_SYNC]);
    // The image has lost nothing if its writes were synchronous and no flush has failed.
    if (statusBefore?.hasLostFlush !== true && (await hasWrittenThrough(image))) return;
    const isPartial = (await runMirrorTool(exec, [...drbdmeta, 'dstate'])).startsWith('Inconsistent');
    // Whether the peer has all data, so that this image may be discarded. A resource that is up without its image has
    // dropped it after an error.
    const isReplaceable = isSpare && (await this.#status(name))?.isPeerGood === true;
    if (isPartial || isReplaceable) await runMirrorTool(exec, [...drbdmeta, 'invalidate']);
  }

  /**
   * Resizes the DRBD device in two steps. The new space begins with the former metadata, which differs between the
   * hosts. So the first step adds only that, and DRBD copies it once the peer has agreed. A later call adds the rest,
   * which is zeros.
   */
  async #grow({ name, sizeMib }: MirrorRef): Promise<void> {
    const { sizeKib = 0, link, differingKib } = (await this.#status(name)) ?? {};
    const lastGrowth = this.#memory(name).growth;
    // The size after the first step: the device's former size plus its metadata.
    const copiedMib =
      lastGrowth?.sizeMib === sizeMib ? lastGrowth.copiedMib : drbdImageMib(Math.ceil(sizeKib / KIB_PER_MIB));
    this.#memory(name).growth = { sizeMib, copiedMib };
    // Resize at once if the first step covers everything. Otherwise do the first step, and the second once both images
    // are equal.
    if (copiedMib >= sizeMib) await this.#drbdadm('resize', name);
    else if (sizeKib < copiedMib * KIB_PER_MIB) await this.#drbdadm('--', `--size=${copiedMib}M`, 'resize', name);
    else if (link === 'equal' && differingKib === undefined)
      await this.#drbdadm('--', '--assume-clean', 'resize', name);
  }

  /**
   * Starts an online verification of a range. DRBD reports only in the kernel's log whether a verification was
   * completed. So this records what the count of read KiB will be at its end.
   */
  async #compare(name: string, fromMib: number, toMib = Number.POSITIVE_INFINITY): Promise<void> {
    const memory = this.#memory(name);
    memory.comparedAtKib = Number.POSITIVE_INFINITY;
    const { sizeKib = 0, readKib = 0 } = (await this.#status(name)) ?? {};
    const stop = Number.isFinite(toMib) ? [`--stop=${toMib * SECTORS_PER_MIB}`] : [];
    await this.#drbdadm('--', `--start=${fromMib * SECTORS_PER_MIB}`, ...stop, 'verify', name);
    memory.comparedAtKib = readKib + Math.min(sizeKib, toMib * KIB_PER_MIB) - fromMib * KIB_PER_MIB;
  }

  /**
   * Disconnects, so that the next connection copies the differing blocks from this end. DRBD copies from the end with
   * the newer data generation. A primary gets a new one by itself, and a secondary needs `new-current-uuid`.
   */
  async #repair(name: string): Promise<void> {
    await this.#drbdadm('disconnect', '--force', name);
    if ((await this.#status(name))?.isPrimary === false) await this.#drbdadm('new-current-uuid', `${name}/0`);
  }

  async #enlarge({ name, sizeMib }: MirrorRef): Promise<void> {
    const { path, exec, checkPool } = this.#options;
    await checkPool();
    const image = join(path, name, IMAGE);
    await enlargeImage(exec, image, await attachLoop(exec, image), drbdImageMib(sizeMib));
  }

  /** Writes the handler and the configuration of a resource. Rejects unless drbdadm finds the resource. */
  async #configure(file: Resource): Promise<void> {
    const { name } = file;
    const script = join(DRBD_DIRECTORY, `${name}.sh`);
    await mkdir(runtimePath(name, 'asks'), { recursive: true, mode: 0o700 });
    await writeFileAtomically(script, FENCE_PEER_SCRIPT, 0o600);
    const handler = `/bin/sh ${script} ${runtimePath(name, 'asks')}`;
    await writeFileAtomically(runtimePath(name, 'res'), resourceText({ ...file, handler }), 0o600);
    try {
      await this.#drbdadm('dump', name);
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

  /** Makes this host secondary. `isTakenOver` means that another host has taken the VM, so this guest never resumes. */
  async #close(name: string, isTakenOver: boolean): Promise<void> {
    // A killed guest cannot end while its writes wait, and keeps the device open.
    if (isTakenOver && (await this.#status(name))?.isFrozen === true) await this.#drbdadm('resume-io', name);
    await this.#drbdadm('secondary', name);
  }

  async #remove(name: string): Promise<void> {
    const { path, exec, checkPool } = this.#options;
    await checkPool();
    if ((await this.#statuses()).has(name)) await runMirrorTool(exec, ['drbdsetup', 'down', name]);
    const directory = join(path, name);
    for (const file of [IMAGE, `${IMAGE}.new`]) await dropImage(exec, join(directory, file));
    for (const ending of ['res', 'json', 'asks', 'sh']) {
      await rm(join(DRBD_DIRECTORY, `${name}.${ending}`), { recursive: true, force: true });
    }
    await clearInPool(path, directory, [IMAGE, `${IMAGE}.new`]);
    await syncDirectory(path);
    this.#substituteAsks.delete(name);
    this.#memories.delete(name);
  }
}
