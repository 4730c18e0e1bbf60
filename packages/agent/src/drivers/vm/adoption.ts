/**
 * Finds microVMs that existed before n3x, takes one over without touching its process, and hands one back. A VM of the
 * host's own NixOS configuration is left alone until `services.n3x.adoptedVms` names it.
 *
 * Two files in a VM's directory say who owns it: the marker says that n3x manages the VM, and the mark names the
 * cluster and host.
 */

import { join } from 'node:path';
import { markText } from '@n3x/core/host/marks';
import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import type { DriverVm } from '@n3x/core/ports/driver';
import { readdir } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { discard } from '../../base/guarded-files.ts';
import { HOST_MARK_FILE, writeMark } from '../../base/mark.ts';
import { storedSource } from '../../nix/flake-lock.ts';
import type { BuiltRunner, Nix } from '../../nix/nix-build.ts';
import { writeBuilt } from '../microvm/built-file.ts';
import { GUEST_FILE, writeGuest } from '../microvm/guest-file.ts';
import { handOverText, N3X_ONLY_FILE } from '../microvm/host-units.ts';
import { type Layout, makeVmFilesPrivate, type VmRecords } from '../microvm/layout.ts';
import { LIVE_FILE } from '../microvm/live-file.ts';
import { MARKER_FILE, type Marker, type Run, writeMarker } from '../microvm/marker.ts';
import { PLACES_FILE } from '../microvm/places-file.ts';
import { adoptPlaces } from './data-places.ts';
import type { Supervisor } from './supervise/supervisor.ts';
import { markerResources } from './vm-actions.ts';

/** A microVM of a host, by owner. */
export type FoundVm =
  /** n3x manages it. */
  | { readonly kind: 'managed'; readonly name: string; readonly uid: string; readonly pid: number | null }
  /** It belongs to the host's own configuration. */
  | { readonly kind: 'declarative'; readonly name: string; readonly pid: number | null }
  /** Made by someone else, or handed back by n3x. It can be adopted if its flake is known. */
  | {
      readonly kind: 'foreign';
      readonly name: string;
      readonly pid: number | null;
      readonly flake: string | null;
      /** Describes the former owner, if n3x made the microVM for another cluster or host. */
      readonly leftBy?: string;
    }
  /** Remains of a microVM without a runner: it was deleted in part or never finished. */
  | { readonly kind: 'remains'; readonly name: string; readonly pid: null; readonly leftBy?: string };

/** Where to look for the configuration of a microVM. */
export interface AdoptionSource {
  /** Default: the content of its file `flake`. */
  readonly ref?: string | undefined;
  /** The first of these that the flake has is used. */
  readonly attributes: readonly string[];
}

/** A microVM that can be adopted, with the evaluation of its flake. */
export interface Adoptable extends Omit<BuiltRunner, 'storePath'> {
  readonly flake: string;
  readonly attribute: string;
  readonly pid: number | null;
  /** Whether its host starts it at each boot. */
  readonly isAutostarted: boolean;
}

/** What adoption needs. */
export interface AdoptionContext {
  readonly layout: Layout;
  /** The supervisor for adopted VMs. */
  readonly supervisor: Supervisor;
  readonly supervisorOf: (marker: Marker) => Supervisor;
  /** Hash of everything that a VM's runner is built from. */
  readonly inputHash: (vm: DriverVm) => string;
  readonly nix: Pick<Nix, 'inspect'>;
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
    const { layout } = this.#context;
    for (const name of await layout.names()) {
      if ((await layout.claim(name)).kind !== 'free') found.push(await this.inspect(name));
    }
    return found;
  }

  /** Returns one microVM by name. Throws `NotFound` when there is none. */
  async inspect(name: string): Promise<FoundVm> {
    const { layout, supervisor, supervisorOf } = this.#context;
    const claim = await layout.claim(name);
    if (claim.kind === 'free') {
      if (claim.hasDirectory) return { kind: 'remains', name, pid: null };
      throw new DriverFailure('NotFound', `there is no microVM ${name} on this host`, false);
    }
    if (claim.kind === 'managed') {
      const process = await supervisorOf(claim.marker).inspect(name, claim.marker);
      return { kind: 'managed', name, uid: claim.marker.uid, pid: process?.pid ?? null };
    }
    const running = await supervisor.findForeign(name);
    const pid = running?.pid ?? null;
    if (await layout.isDeclarative(name)) return { kind: 'declarative', name, pid };
    const flake = (await layout.readFile(name, 'flake'))?.trim();
    const formerOwner = claim.left === undefined ? {} : { leftBy: markText(claim.left.mark) };
    if (pid === null && !(await exists(layout.path(name, 'current'))))
      return { kind: 'remains', name, pid, ...formerOwner };
    return { kind: 'foreign', name, pid, flake: flake === undefined || flake === '' ? null : flake, ...formerOwner };
  }

  /** Evaluates the flake of a microVM that n3x does not manage. Changes nothing. */
  async examine(name: string, source: AdoptionSource, signal: AbortSignal): Promise<Adoptable> {
    const { layout, nix } = this.#context;
    const found = await this.inspect(name);
    const ref = found.kind === 'foreign' ? (source.ref ?? found.flake) : null;
    if (ref === null) throw notAdoptable(found);
    const known = { flake: ref, pid: found.pid, isAutostarted: await layout.isAutostarted(name) };
    let firstMissingError: DriverFailure | undefined;
    for (const attribute of source.attributes) {
      try {
        const target = { ref, attribute, vm: name, directory: layout.directory(name), refresh: true };
        const inspected = await nix.inspect(target, signal);
        return { ...known, ...inspected, attribute: inspected.resources.guest?.attribute ?? attribute };
      } catch (error) {
        if (!(error instanceof DriverFailure) || error.reason !== 'AttributeMissing') throw error;
        firstMissingError ??= error;
      }
    }
    throw firstMissingError ?? notAdoptable(found);
  }

  /**
   * Returns the installed runner and the process of a guest of the host's configuration, which may be new. With `take`, it
   * may be one that another cluster or host has left here. Changes nothing.
   */
  async examineDeclared(name: string, take: boolean): Promise<{ runner: string | undefined; pid: number | null }> {
    const { layout } = this.#context;
    const refuse = (why: string) => new DriverFailure('NotAdoptable', why, false);
    if (await layout.hasMovedMark(name)) {
      const mark = layout.path(name, 'current');
      throw refuse(`it has moved away from this host, with its data. If it no longer exists, remove ${mark}`);
    }
    if ((await layout.claim(name)).kind === 'free') return { runner: undefined, pid: null };
    const found = await this.inspect(name);
    if (found.kind === 'managed' || found.kind === 'declarative') throw notAdoptable(found);
    if (found.leftBy !== undefined && !take) {
      const wayOut = 'join that cluster, or take it with `n3xctl host deploy --take`';
      throw refuse(`${found.leftBy} made this microVM, and may still run it: ${wayOut}`);
    }
    return { runner: found.kind === 'foreign' ? await layout.readLink(name, 'current') : undefined, pid: found.pid };
  }

  /** Gives a new guest its runner, as microvm.nix's own unit does. */
  async install(name: string, runner: string): Promise<void> {
    const { layout } = this.#context;
    await layout.makeDirectory(name);
    await layout.setLink(name, 'current', runner);
  }

  /**
   * Takes over a microVM on this host by writing its marker. If its process runs, that becomes the VM's process. A
   * failure restores the former owner.
   */
  async adopt(vm: DriverVm, examined?: Adoptable): Promise<void> {
    const { layout, supervisor, inputHash } = this.#context;
    const { name } = vm;
    const claim = await layout.claim(name);
    if (claim.kind === 'managed' && claim.marker.uid === vm.uid) return;
    const found = await this.inspect(name);
    if (found.kind !== 'foreign') throw notAdoptable(found);
    const images = (await readdir(layout.directory(name))).filter((file) => file.endsWith('.img')).sort();
    const directory = layout.directory(name);
    try {
      await layout.takeOver(name);
      for (const link of ['current', 'booted'] as const) {
        const target = await layout.readLink(name, link);
        // Setting the link again gives the runner a garbage collection root of n3x's own.
        if (target !== undefined) await layout.setLink(name, link, target);
      }
      if (examined !== undefined) await this.#recordBuild(vm, examined);
      await adoptPlaces(layout, vm, examined?.resources.places);
      // Write the marker with the new uid before the mark with this host's name. The other way round, a crash would
      // leave a VM with a former owner's uid, which this host would take for an unwanted one of its own.
      await writeMarker(directory, {
        format: 1,
        uid: vm.uid,
        epoch: vm.epoch,
        builtGeneration: vm.generation,
        inputHash: inputHash(vm),
        restarts: 0,
        startedGeneration: vm.generation,
        // These images hold data, and must never be recreated.
        volumes: images,
        evaluated: markerResources(examined?.resources ?? { vcpu: vm.spec.vcpu, memoryMib: vm.spec.memoryMib }),
        run: null,
      });
      await makeVmFilesPrivate(layout, name);
      await layout.sign(directory);
      const run = await supervisor.takeOver(name, vm.fenced);
      if (run !== undefined)
        await layout.updateMarker(name, (marker) => ({ ...marker, run: adoptedRun(run, marker, vm) }));
    } catch (error) {
      await restoreOwnerFiles(directory, claim.kind === 'foreign' ? claim.left : undefined);
      await layout.handBack(name);
      throw error;
    }
  }

  /** Records the installed runner as the VM's build, so that other hosts copy it instead of building another. */
  async #recordBuild({ name, rebuilds }: DriverVm, { flake, pin, resources }: Adoptable): Promise<void> {
    const { layout } = this.#context;
    await layout.writeFile(name, 'flake', `${flake}\n`);
    // Remove microvm.nix's link `toplevel`. microvm.nix never removes it, and makes it again when the host takes the VM
    // back.
    await discard(layout.path(name, 'toplevel'));
    await writeGuest(layout, name, resources.guest);
    const source = pin && storedSource(pin);
    if (source !== undefined) await layout.setLink(name, 'source', source);
    const runner = await layout.readLink(name, 'current');
    if (runner !== undefined)
      await writeBuilt(layout, name, { runner, pins: pin === undefined ? [] : [pin] }, rebuilds);
  }

  /**
   * Hands a VM back by removing n3x's files, the marker and the mark last. The process keeps running, and n3x no longer
   * stops it.
   */
  async release(name: string, uid: string): Promise<void> {
    const { layout, supervisorOf } = this.#context;
    // The host's configuration may have taken the VM back already. The marker must be removed in that case too.
    const claim = await layout.claimByFiles(name);
    if (claim.kind !== 'managed' || claim.marker.uid !== uid) return;
    const supervisor = supervisorOf(claim.marker);
    // Inspect the process first, which cleans up after it if it has ended.
    await supervisor.inspect(name, claim.marker);
    const inspected = await layout.claimByFiles(name);
    await supervisor.releaseProcess(name, inspected.kind === 'managed' ? inspected.marker.run : null);
    await layout.handBack(name);
    for (const file of [
      START_ARGUMENTS,
      LIVE_FILE,
      GUEST_FILE,
      PLACES_FILE,
      N3X_ONLY_FILE,
      MARKER_FILE,
      HOST_MARK_FILE,
    ])
      await discard(join(layout.directory(name), file));
  }
}

function notAdoptable(found: FoundVm): DriverFailure {
  const message = `the microVM ${found.name} on this host cannot be adopted: ${whyNotAdoptable(found)}`;
  return new DriverFailure('NotAdoptable', message, false);
}

/** Restores the ownership files of a directory after a failed adoption. */
async function restoreOwnerFiles(directory: string, former: VmRecords | undefined): Promise<void> {
  if (former?.mark !== undefined) await writeMark(directory, former.mark);
  else await discard(join(directory, HOST_MARK_FILE));
  if (former !== undefined) await writeMarker(directory, former.marker);
  else await discard(join(directory, MARKER_FILE));
}

/**
 * Returns the run record for an adopted process. A console probe counts as passed, because the guest printed its boot
 * messages long ago, perhaps to no log. Other probes can still run.
 */
function adoptedRun(run: Run, { restarts }: Marker, { spec }: DriverVm): Run {
  return { ...run, restarts, readySeen: run.readySeen || spec.readiness.type === 'console' };
}

/** Returns a message that explains why a microVM cannot be adopted. */
export function whyNotAdoptable(found: FoundVm): string {
  const adopt = `\`n3xctl vm adopt ${found.name} --flake FLAKE#HOST\``;
  switch (found.kind) {
    case 'managed':
      return 'n3x already manages it as another VM';
    case 'declarative':
      return `it belongs to the host's own NixOS configuration: keep it in microvm.vms, ${handOverText(found.name)}, then run ${adopt}`;
    case 'remains':
      return 'it has no runner';
    case 'foreign':
      return found.flake === null
        ? `its directory has no file "flake": run ${adopt} if that host has it in microvm.vms, or name its own configuration after the #`
        : 'it can be';
  }
}
