/**
 * Finds microVMs that existed before n3x, takes one over without touching its process, and hands one back. VMs of the
 * host's own NixOS configuration are left alone.
 */

import { join } from 'node:path';
import { markText } from '@n3x/core/host/marks';
import { START_ARGUMENTS } from '@n3x/core/model/live';
import type { DriverVm } from '@n3x/core/ports/driver';
import { readdir } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { discard } from '../../base/guarded-files.ts';
import { HOST_MARK_FILE, writeMark } from '../../base/mark.ts';
import { closeVmFiles, type Layout, type Left } from '../microvm/layout.ts';
import { LIVE_FILE } from '../microvm/live-file.ts';
import { MARKER_FILE, type Marker, type Run, writeMarker } from '../microvm/marker.ts';
import type { Supervisor } from './supervise/supervisor.ts';

/**
 * Directory of the units in the host's NixOS configuration. Units that install its microVMs have recognisable names.
 */
const SYSTEM_UNITS = '/etc/systemd/system';

/** A microVM of a host, by owner. */
export type FoundVm =
  /** n3x manages it. */
  | { readonly kind: 'managed'; readonly name: string; readonly uid: string; readonly pid: number | null }
  /** It belongs to the host's own configuration. */
  | { readonly kind: 'declarative'; readonly name: string; readonly pid: number | null }
  /** Made by someone else, or handed back by n3x. It can be adopted if it names a flake. */
  | {
      readonly kind: 'foreign';
      readonly name: string;
      readonly pid: number | null;
      readonly flake: string | null;
      /** The former owner, in words, when n3x made it for another cluster or host. */
      readonly leftBy?: string;
    }
  /** Remains of a microVM without a runner: it was deleted in part or never finished. */
  | { readonly kind: 'remains'; readonly name: string; readonly pid: null; readonly leftBy?: string };

/** What adoption needs. */
export interface AdoptionContext {
  readonly layout: Layout;
  /** The supervisor for adopted VMs. */
  readonly supervisor: Supervisor;
  readonly supervisorOf: (marker: Marker) => Supervisor;
  /** Hash of everything that a VM's runner is built from. */
  readonly inputHash: (vm: DriverVm) => string;
  /** Units of the host's configuration. Default: the system's. */
  readonly systemUnits?: string;
}

/** Finds, adopts and releases microVMs. Rejects with a `DriverFailure` or a system error. */
export class Adoption {
  readonly #context: AdoptionContext;

  constructor(context: AdoptionContext) {
    this.#context = context;
  }

  /** All microVMs of the host. */
  async find(): Promise<FoundVm[]> {
    const found: FoundVm[] = [];
    for (const name of await this.#context.layout.names()) found.push(await this.inspect(name));
    return found;
  }

  /** One of them. Throws `NotFound` when there is none with that name. */
  async inspect(name: string): Promise<FoundVm> {
    const { layout, supervisor, supervisorOf } = this.#context;
    const claim = await layout.claim(name);
    if (claim.kind === 'free') {
      throw new DriverFailure('NotFound', `there is no microVM ${name} on this host`, false);
    }
    if (claim.kind === 'managed') {
      const process = await supervisorOf(claim.marker).inspect(name, claim.marker);
      return { kind: 'managed', name, uid: claim.marker.uid, pid: process?.pid ?? null };
    }
    const running = await supervisor.findForeign(name);
    const pid = running?.pid ?? null;
    if (await this.#isDeclarative(name)) return { kind: 'declarative', name, pid };
    const flake = (await layout.readFile(name, 'flake'))?.trim();
    const by = claim.left === undefined ? {} : { leftBy: markText(claim.left.mark) };
    if (pid === null && !(await exists(layout.path(name, 'current')))) return { kind: 'remains', name, pid, ...by };
    return { kind: 'foreign', name, pid, flake: flake === undefined || flake === '' ? null : flake, ...by };
  }

  /** Writes the marker of a VM that is on the host. If its process runs, it becomes the VM's process. */
  async adopt(vm: DriverVm): Promise<void> {
    const { layout, supervisor, inputHash } = this.#context;
    const { name } = vm;
    const claim = await layout.claim(name);
    if (claim.kind === 'managed' && claim.marker.uid === vm.uid) return;
    const found = await this.inspect(name);
    if (found.kind !== 'foreign') {
      throw new DriverFailure(
        'NotAdoptable',
        `the microVM ${name} on this host cannot be adopted: ${whyNot(found)}`,
        false,
      );
    }
    const images = (await readdir(layout.directory(name))).filter((file) => file.endsWith('.img')).sort();
    const directory = layout.directory(name);
    try {
      await layout.takeOver(name);
      for (const link of ['current', 'booted'] as const) {
        const target = await layout.readLink(name, link);
        // n3x roots the runner itself, so that it is not garbage-collected while in use.
        if (target !== undefined) await layout.setLink(name, link, target);
      }
      // Write the new uid before this host's name. The other way round, a crash would leave an unwanted VM of this host.
      await writeMarker(directory, {
        format: 1,
        uid: vm.uid,
        epoch: vm.epoch,
        builtGeneration: vm.generation,
        inputHash: inputHash(vm),
        restarts: 0,
        startedGeneration: vm.generation,
        // They hold data and must never be recreated.
        volumes: images,
        evaluated: { vcpu: vm.spec.vcpu, memoryMib: vm.spec.memoryMib },
        run: null,
      });
      await closeVmFiles(layout, name);
      await layout.sign(directory);
      const run = await supervisor.takeOver(name, vm.fenced);
      if (run !== undefined) await layout.updateMarker(name, (marker) => ({ ...marker, run: withRunner(run, marker) }));
    } catch (error) {
      await putBack(directory, claim.kind === 'foreign' ? claim.left : undefined);
      await layout.handBack(name);
      throw error;
    }
  }

  /** Removes the marks of n3x, the marker last. The process keeps running and nothing ends it any more. */
  async release(name: string, uid: string): Promise<void> {
    const { layout, supervisorOf } = this.#context;
    const claim = await layout.claim(name);
    if (claim.kind !== 'managed' || claim.marker.uid !== uid) return;
    const supervisor = supervisorOf(claim.marker);
    // Inspect it first: it may have ended, and then it leaves things to clean up.
    await supervisor.inspect(name, claim.marker);
    const marker = await layout.managed(name, uid);
    await supervisor.letGo(name, marker.run);
    await layout.handBack(name);
    for (const file of [START_ARGUMENTS, LIVE_FILE, MARKER_FILE, HOST_MARK_FILE])
      await discard(join(layout.directory(name), file));
  }

  async #isDeclarative(name: string): Promise<boolean> {
    const { layout, systemUnits = SYSTEM_UNITS } = this.#context;
    if (await layout.has(name, 'toplevel')) return true;
    return await exists(join(systemUnits, `install-microvm-${name}.service`));
  }
}

/** Gives a directory back to its former owner. */
async function putBack(directory: string, left: Left | undefined): Promise<void> {
  if (left?.mark !== undefined) await writeMark(directory, left.mark);
  else await discard(join(directory, HOST_MARK_FILE));
  if (left !== undefined) await writeMarker(directory, left.marker);
  else await discard(join(directory, MARKER_FILE));
}

function withRunner(run: Run, marker: Marker): Run {
  return { ...run, restarts: marker.restarts };
}

/** Why a microVM cannot be adopted, in words. */
export function whyNot(found: FoundVm): string {
  switch (found.kind) {
    case 'managed':
      return 'n3x already manages it as another VM';
    case 'declarative':
      return "it belongs to the host's own NixOS configuration: remove it from microvm.vms there first";
    case 'remains':
      return 'it has no runner';
    case 'foreign':
      return found.flake === null
        ? 'its directory has no file "flake": create it with the reference that the VM is built from'
        : 'it can be';
  }
}
