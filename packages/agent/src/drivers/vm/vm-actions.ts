/**
 * Performs the driver's actions on one VM: build, start, insert (CD-ROMs), keys (ssh), plug (disks), switch (to a new
 * NixOS system without a reboot), keep (that system), send and resume (for a live migration), stop, remove. Each may be
 * repeated.
 *
 * A VM's directory has its marker, n3x's file with the VM's local state, and links to its runners: `current`, `booted`
 * and `old`.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NixSystem } from '@n3x/core/model/names';
import { emulatedOn } from '@n3x/core/model/placement/emulation';
import type { Evaluated } from '@n3x/core/model/vm/revision';
import { bootOf, isPrebuilt } from '@n3x/core/model/vm/vm';
import { pinFor } from '@n3x/core/model/vm/vm-pins';
import { type DriverAction, type DriverVm, NO_LEASE } from '@n3x/core/ports/driver';
import type { SwitchAction } from '@n3x/core/ports/switch';
import { rm } from '../../base/disk.ts';
import { DriverFailure, noLeaseText } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { ROOTS } from '../../nix/nix-build.ts';
import type { VmDevices } from '../devices/vm-devices.ts';
import type { FenceDirectory } from '../fence/fence-directory.ts';
import type { GuestAgents } from '../guest-agent/guest-agents.ts';
import { readBuilt, writeBuilt } from '../microvm/built-file.ts';
import type { Collisions } from '../microvm/collisions.ts';
import { handOverSockets } from '../microvm/guard-directory.ts';
import { readGuest, writeGuest } from '../microvm/guest-file.ts';
import { MOVED_MARK, movedText } from '../microvm/host-units.ts';
import { type Marker, type StartCause, withoutStart } from '../microvm/marker.ts';
import { markN3xOnly } from '../microvm/n3x-only.ts';
import { readForwards, refuseWithoutKvm } from '../microvm/runner.ts';
import { attachSecrets, detachSecrets, type SecretDisks } from '../microvm/secrets-link.ts';
import { writeTaps } from '../microvm/taps-file.ts';
import { reserveVirtiofsFiles } from '../microvm/virtiofs.ts';
import type { UserFilter } from '../network/user-filter.ts';
import type { DeclaredHost } from '../storage/declared/attach.ts';
import { afterStop, attachDeclared, checkArrival, detachDeclared } from '../storage/declared/attach.ts';
import { growImages } from '../storage/declared/growth.ts';
import type { VolumeDriver } from '../storage/volume-driver.ts';
import type { MachineHost } from './boot/machines.ts';
import { asBuilt, type MadeRunner, type VmBuilder } from './build/vm-builder.ts';
import { installPlaces, noteCreatedImages, preparePlaces } from './data-places.ts';
import type { FrozenVms } from './frozen-vms.ts';
import { attachCopies, detachCopies, refuseCopiesWithoutUnits } from './guest-copies.ts';
import type { Transfers } from './live/transfers.ts';
import { refusePortsInUse } from './ports/host-ports.ts';
import { forgetLostLease } from './supervise/run-end.ts';
import type { Supervisor } from './supervise/supervisor.ts';
import { unitOf } from './supervise/systemd-supervisor.ts';
import type { Switches } from './switch/switches.ts';
import { unlinkOthers, volumeUidsOf } from './used-volumes.ts';

/** The VM's addresses, in its state directory. For tools that configure a guest that n3x does not configure. */
export const ADDRESSES = 'addresses.json';

/** Time limit in ms for saving the changes of a guest before its process is killed. */
const SAVE_MS = 5_000;

/** Everything that actions need. */
export interface ActionContext extends MachineHost {
  readonly volumes: Pick<VolumeDriver, 'attach' | 'attachCopies' | 'unborrow' | 'imagePath' | 'store'>;
  /** Whether systemd runs the VMs, as units. */
  readonly hasUnits: boolean;
  readonly transfers: Transfers;
  readonly switches?: Switches;
  readonly collisions: Pick<Collisions, 'boot'>;
  readonly secrets?: SecretDisks | undefined;
  readonly devices?: VmDevices | undefined;
  readonly userFilter?: Pick<UserFilter, 'start'> | undefined;
  readonly agents?: Pick<GuestAgents, 'beginKeys'>;
  /** The directory of the fencing watchdog, for the cluster that the host now belongs to. */
  readonly fence: FenceDirectory;
  /** Rejects while the disk with the state directory is not mounted. */
  readonly checkStateDirectory: () => Promise<void>;
  /** Whether the pool `default` has `allow_tmpfs`, which also holds for data outside of volumes. */
  readonly allowsTmpfs?: () => boolean;
  readonly builder: Pick<VmBuilder, 'make' | 'obtain'>;
  /** The supervisor for new starts. */
  readonly supervisor: Supervisor;
  /** The supervisor of a running VM. */
  readonly supervisorOf: (marker: Marker) => Supervisor;
  /** The VM as the cluster wants it now. */
  readonly wanted: (uid: string) => DriverVm | undefined;
  readonly frozen: Pick<FrozenVms, 'has' | 'totalFrozenMs'>;
  readonly system: NixSystem;
  /** Flake references for the guest flakes that n3x writes. */
  readonly nixpkgs: string;
  readonly microvm: string;
  /** Resolves once no build of an earlier daemon is running. */
  readonly buildersGone: Promise<void>;
}

/** The actions on VMs of one host. All reject with a `DriverFailure` or a system error. */
export class VmActions {
  readonly #context: ActionContext;

  constructor(context: ActionContext) {
    this.#context = context;
  }

  get #declaredHost(): DeclaredHost {
    return { layout: this.#context.layout, store: this.#context.volumes.store };
  }

  /**
   * Performs an action. The signal aborts a build. `firings` is how often the fencing watchdog had fired when the
   * action was requested.
   */
  async perform(action: DriverAction, signal: AbortSignal, firings = this.#context.fence.firings): Promise<void> {
    switch (action.type) {
      case 'build':
        await this.#build(action.vm, signal);
        return await this.#obtainBooted(action.vm, signal);
      case 'start':
        return await this.#start(action, firings);
      case 'insert':
        return await this.#insertCdroms(action);
      case 'keys':
        return this.#context.agents?.beginKeys(action);
      case 'plug':
        return await this.#plug(action);
      case 'switch':
      case 'keep':
        return await this.#switch(action);
      case 'send':
        return await this.#context.transfers.send(action);
      case 'resume':
        return await this.#context.transfers.resume(action);
      case 'stop':
        return await this.#stop(action);
      case 'remove':
        return await this.#remove(action);
    }
  }

  async #build(vm: DriverVm, signal: AbortSignal): Promise<void> {
    const { layout } = this.#context;
    const marker = await this.#ensureMarker(vm);
    await layout.guard(vm.name);
    const inputHash = this.inputHash(vm);
    if (vm.allocation.addresses !== undefined) {
      await layout.writeFile(vm.name, ADDRESSES, `${JSON.stringify(vm.allocation.addresses, null, 2)}\n`);
    }
    // Other changes, such as power, need no new runner and must not cause one.
    const isBuilt = marker.inputHash === inputHash && (await this.#hasRunner(vm));
    if (isBuilt && !(await this.#usedOtherSources(vm))) {
      await layout.updateMarker(vm.name, (before) => ({ ...before, epoch: vm.epoch, builtGeneration: vm.generation }));
      return;
    }
    if (await this.#restoreBuild(vm, inputHash)) return;
    await this.#context.buildersGone;
    const { built, resources } = await this.make(vm, signal);
    await checkArrival(this.#declaredHost, vm);
    await refuseCopiesWithoutUnits(this.#context, vm);
    await installPlaces(layout, vm, built.runner, resources?.places);
    await writeBuilt(layout, vm.name, built, vm.rebuilds);
    await writeTaps(layout, vm, resources?.taps);
    await writeGuest(layout, vm.name, resources?.guest);
    await this.#install(vm.name, built.runner);
    await rm(layout.path(vm.name, ROOTS), { recursive: true, force: true });
    await layout.updateMarker(vm.name, (before) => ({
      ...before,
      epoch: vm.epoch,
      builtGeneration: vm.generation,
      inputHash,
      ...(resources === undefined ? {} : { evaluated: markerResources(resources) }),
    }));
  }

  /** Whether a runner is installed. For a guest that its host has built, it must be the one of its spec. */
  async #hasRunner({ name, spec: { source } }: DriverVm): Promise<boolean> {
    const { layout } = this.#context;
    if (source.kind === 'flake' && isPrebuilt(source) && (await layout.readLink(name, 'current')) !== source.ref)
      return false;
    return await exists(layout.path(name, 'current/bin/microvm-run'));
  }

  async #install(name: string, runner: string): Promise<void> {
    await this.#context.layout.install(name, runner, await this.#context.switches?.keptRunner(name));
  }

  /**
   * Fetches the runner that a switched guest originally booted, for a live migration. Without it the migration is
   * offline, so a missing runner does not fail the build.
   */
  async #obtainBooted({ name, booted }: DriverVm, signal: AbortSignal): Promise<void> {
    const { layout, builder } = this.#context;
    if (booted === undefined || !(await builder.obtain(name, booted, signal))) return;
    await layout.setLink(name, 'old', booted);
    await rm(layout.path(name, ROOTS), { recursive: true, force: true });
  }

  /**
   * Whether this host's build used different source versions from the build in the log. If a VM moves during its build,
   * both hosts build it, and the build in the log wins.
   */
  async #usedOtherSources({ name, made, claimed }: DriverVm): Promise<boolean> {
    // `made` is the build in the log. `claimed` replaces it if only an agent host vouches for that build.
    const wanted = made ?? claimed;
    const own = wanted && (await readBuilt(this.#context.layout, name))?.built;
    if (wanted === undefined || own === undefined) return false;
    // A pin is the exact version of one source, and `stored` is its copy in the Nix store. Compare only the pins that
    // have a copy in both builds.
    return wanted.pins.some(
      (pin) => pin.stored !== undefined && (pinFor(pin, own.pins)?.stored ?? pin.stored) !== pin.stored,
    );
  }

  /** Provides the runner of a VM, without installing it. */
  async make(vm: DriverVm, signal: AbortSignal): Promise<MadeRunner> {
    const { source, vcpu, memoryMib } = vm.spec;
    const boot = bootOf(source);
    if (boot === undefined) return await this.#context.builder.make(vm, signal);
    const { makeRunner } = await import('./boot/machines.ts');
    const built = await makeRunner(this.#context, vm, boot, signal);
    // A live migration (`isExact`) needs the very runner that the guest has booted with, and another version of n3xd
    // may have written that one.
    const originalBuild = vm.isExact === true && vm.made?.runner !== built.runner ? vm.made : undefined;
    const hasOriginal =
      originalBuild !== undefined && (await this.#context.builder.obtain(vm.name, originalBuild.runner, signal));
    return { built: hasOriginal ? asBuilt(originalBuild) : built, resources: { vcpu, memoryMib } };
  }

  /**
   * Makes the build in `vm.restore` `current` again, and returns false if there is none or it no longer exists. The
   * file `flake` is set to what it was built from.
   */
  async #restoreBuild(vm: DriverVm, inputHash: string): Promise<boolean> {
    const { layout } = this.#context;
    const { restore, spec } = vm;
    if (restore === undefined || !(await exists(`${restore.runner}/bin/microvm-run`))) return false;
    if (spec.source.kind === 'flake') await layout.writeFile(vm.name, 'flake', `${spec.source.ref}\n`);
    if (vm.made?.runner === restore.runner) await writeBuilt(layout, vm.name, asBuilt(vm.made), vm.rebuilds);
    await installPlaces(layout, vm, restore.runner, restore.evaluated?.places);
    await writeTaps(layout, vm, restore.evaluated?.taps);
    await writeGuest(layout, vm.name, restore.evaluated?.guest);
    await this.#install(vm.name, restore.runner);
    await layout.updateMarker(vm.name, ({ evaluated, ...before }) => {
      const known = restore.evaluated === undefined ? evaluated : markerResources(restore.evaluated);
      return {
        ...before,
        epoch: vm.epoch,
        builtGeneration: vm.generation,
        inputHash,
        ...(known === undefined ? {} : { evaluated: known }),
      };
    });
    return true;
  }

  /**
   * Returns the VM's marker, the file that marks its directory as managed by n3x. Creates the directory and the marker
   * of a new VM.
   */
  async #ensureMarker(vm: DriverVm): Promise<Marker> {
    const { layout, checkStateDirectory } = this.#context;
    await checkStateDirectory();
    const claim = await layout.claim(vm.name);
    if (claim.kind !== 'free') return await layout.managed(vm.name, vm.uid);
    const marker: Marker = {
      format: 1,
      uid: vm.uid,
      epoch: vm.epoch,
      builtGeneration: 0,
      restarts: 0,
      volumes: [],
      run: null,
    };
    if (claim.hasDirectory) await layout.createInExistingDirectory(vm.name, marker);
    else await layout.create(vm.name, marker);
    return marker;
  }

  /** Hash of everything that the VM's runner is built from. */
  inputHash(vm: DriverVm): string {
    const { nixpkgs, microvm, system: own } = this.#context;
    const system = emulatedOn(vm.spec.placement, own) ?? own;
    const { source, vcpu, memoryMib } = vm.spec;
    const input =
      source.kind === 'flake' ? [source] : [source, vcpu, memoryMib, vm.allocation, nixpkgs, microvm, system];
    // A restored build differs from a new one from the same spec, because flake references may have moved on.
    const rebuildInputs =
      vm.rebuilds === 0 && vm.restore === undefined ? [] : [vm.rebuilds, vm.restore?.runner ?? null];
    const secretsDisk = source.kind === 'inline' && vm.spec.secrets !== undefined ? ['secrets'] : [];
    return createHash('sha256')
      .update(JSON.stringify([vm.uid, ...input, ...rebuildInputs, ...secretsDisk]))
      .digest('hex');
  }

  async #insertCdroms({ name, uid, cdroms }: Extract<DriverAction, { type: 'insert' }>): Promise<void> {
    const marker = await this.#context.layout.managed(name, uid);
    const running = await this.#context.supervisorOf(marker).inspect(name, marker);
    const { changeCdroms } = await import('./boot/cdroms.ts');
    if (running !== undefined) await changeCdroms(this.#context, name, running.pid, cdroms);
  }

  async #plug(action: Extract<DriverAction, { type: 'plug' }>): Promise<void> {
    const { layout, supervisorOf, volumes } = this.#context;
    const { name, uid } = action;
    const marker = await layout.managed(name, uid);
    const running = await supervisorOf(marker).inspect(name, marker);
    if (running === undefined) return;
    await volumes.attach(action, (image) => layout.path(name, image));
    await (await import('./start/adapted-start.ts')).abandonChanges(this.#declaredHost, action);
    if (action.source.hypervisor === 'cloud-hypervisor') {
      const { addCloudDisks } = await import('./start/late-disks.ts');
      return await addCloudDisks(this.#declaredHost.store, { name, pid: running.pid }, action.volumes);
    }
    const support = await (await import('./start-io.ts')).volumeSupport(this.#context, name, action.volumes);
    await (await import('./boot/plug.ts')).plugDisks(action, running.pid, support);
  }

  async #switch(action: SwitchAction): Promise<void> {
    const guest = await this.#runningGuest(action);
    if (guest !== undefined) await this.#context.switches?.perform(action, guest);
  }

  /** The name and pid of a VM's running process. Undefined if it does not run. */
  async #runningGuest({
    name,
    uid,
  }: Pick<DriverVm, 'name' | 'uid'>): Promise<{ name: string; pid: number } | undefined> {
    const marker = await this.#context.layout.managed(name, uid);
    const running = await this.#context.supervisorOf(marker).inspect(name, marker);
    return running && { name, pid: running.pid };
  }

  async #start(action: Extract<DriverAction, { type: 'start' }>, firings: number): Promise<void> {
    const { vm, restarts, incoming } = action;
    const { layout, supervisorOf, transfers, volumes, switches } = this.#context;
    const marker = await layout.managed(vm.name, vm.uid);
    if ((await supervisorOf(marker).look(vm.name, marker)) !== undefined) {
      if (marker.run?.restarts !== restarts) {
        throw new DriverFailure('StillRunning', `${vm.name} is still running from before the requested restart`, true);
      }
      await layout.updateMarker(vm.name, (before) => ({ ...before, epoch: vm.epoch }));
      return;
    }
    await layout.guard(vm.name);
    await switches?.forget(vm.name);
    const current = await layout.readLink(vm.name, 'current');
    // For an incoming migration the log names the runner, but only a runner that this host has accepted may run.
    const runner = incoming?.booted === undefined ? current : await layout.readLink(vm.name, 'old');
    const isWanted = runner !== undefined && runner === (incoming?.booted ?? current);
    if (current === undefined || !isWanted || !(await exists(`${runner}/bin/microvm-run`))) {
      throw new DriverFailure('NotBuilt', `${vm.name} has no runner yet: it must be built first`, true);
    }
    await refuseWithoutKvm(vm.name, runner);
    await refusePortsInUse(vm, await readForwards(runner));
    await transfers.prepareStart(action, runner, marker);
    if (vm.spec.source.kind === 'inline') await unlinkOthers(layout, vm.name, vm.volumes ?? []);
    const linkOf = (image: string): string => layout.path(vm.name, image);
    if (incoming === undefined) {
      for (const volume of vm.volumes ?? []) await volumes.unborrow(volume);
      await attachDeclared(this.#declaredHost, vm);
      await preparePlaces(layout, vm, marker, this.#context.allowsTmpfs?.());
      await volumes.attach(vm, linkOf);
      await growImages(layout, volumes.store, vm);
      return await this.#prepareAndLaunch(action, runner, firings);
    }
    await transfers.receive(vm, incoming, async () => {
      const copies = await volumes.attachCopies(vm, incoming, linkOf);
      await this.#prepareAndLaunch(action, runner, firings);
      const guest = runner === current ? undefined : await this.#runningGuest(vm);
      if (guest !== undefined) await switches?.recordArrival(guest, current, vm.generation);
      return copies;
    });
  }

  /** Gives a VM all that it needs beside its volumes, and launches it. */
  async #prepareAndLaunch(
    action: Extract<DriverAction, { type: 'start' }>,
    runner: string,
    firings: number,
  ): Promise<void> {
    const { vm, incoming, cdroms = [] } = action;
    await (await import('./start-io.ts')).prepareIo(this.#context, vm, runner);
    await (await import('./start/adapted-start.ts')).adaptStart(this.#declaredHost, vm, runner, incoming !== undefined);
    await attachSecrets(this.#context, vm);
    await attachCopies(this.#context, vm, runner);
    const { layout } = this.#context;
    await handOverSockets(layout.directory(vm.name), layout.owner);
    await reserveVirtiofsFiles(layout, vm.name, runner);
    const boot = bootOf(vm.spec.source);
    if (boot !== undefined) await (await import('./boot/machines.ts')).prepareStart(this.#context, vm, boot);
    if (boot !== undefined) await (await import('./boot/cdroms.ts')).loadCdroms(this.#context, vm.name, cdroms);
    const launch = () => this.#launch(action, runner, firings);
    await (this.#context.devices?.lend(vm, runner, action.devices ?? [], launch) ?? launch());
  }

  async #launch(action: Extract<DriverAction, { type: 'start' }>, runner: string, firings: number): Promise<void> {
    const { layout, collisions } = this.#context;
    const { name, uid } = action.vm;
    await collisions.boot(layout, name, runner);
    try {
      await this.#launchBooted(action, runner, firings);
    } catch (error) {
      // The link would keep its tap and its devices from other VMs.
      if ((await layout.managed(name, uid)).run === null) await layout.removeLink(name, 'booted');
      throw error;
    }
  }

  async #launchBooted(
    action: Extract<DriverAction, { type: 'start' }>,
    runner: string,
    firings: number,
  ): Promise<void> {
    const { vm, restarts, again = false } = action;
    const { layout } = this.#context;
    await layout.updateMarker(vm.name, (before) => ({ ...before, epoch: vm.epoch }));
    await forgetLostLease(layout, vm.name);
    await markN3xOnly(layout, vm);
    const { generation, fenced } = vm;
    const stopSeconds = vm.spec.stopTimeoutSeconds;
    const notified = vm.spec.readiness.type === 'notify';
    const start = (group?: string) =>
      this.#startProcess(vm, runner, { restarts, generation, again, fenced, notified, stopSeconds, group }, firings);
    const { userFilter, hasUnits } = this.#context;
    await (userFilter?.start(vm, hasUnits ? unitOf(vm.name) : undefined, start) ?? start());
  }

  /** Starts the process. If the start fails, the marker keeps its earlier exit and restart history. */
  async #startProcess({ name, uid }: DriverVm, runner: string, cause: StartCause, firings: number): Promise<void> {
    const { layout, supervisor, fence } = this.#context;
    const before = await layout.managed(name, uid);
    // Refuse if the watchdog has fired since the request. The start's own lease check would accept a later lease, but
    // the VM may have moved to another host between the two leases.
    if (cause.fenced && fence.firings !== firings) throw new DriverFailure(NO_LEASE, noLeaseText(name), true);
    try {
      await supervisor.start(name, runner, cause);
    } catch (error) {
      await layout.updateMarkerEvenIfFull(name, (marker) => withoutStart(marker, before));
      // If the watchdog fired meanwhile, that is the real cause, whatever the error says.
      if (cause.fenced && (await fence.hasFiredSince(firings))) {
        throw new DriverFailure(NO_LEASE, noLeaseText(name), true, error);
      }
      throw error;
    }
  }

  async #stop({
    name,
    uid,
    timeoutSeconds,
    spares,
    unhealthy,
    crashed,
  }: Extract<DriverAction, { type: 'stop' }>): Promise<void> {
    const { layout, supervisorOf } = this.#context;
    const claim = await layout.claim(name);
    // For a VM that n3x does not manage, this throws `NotManaged`.
    if (claim.kind === 'foreign') await layout.managed(name, uid);
    // The VM no longer exists, or another VM has the name. So nothing of this one runs here.
    if (claim.kind !== 'managed' || claim.marker.uid !== uid) return;
    // Record an unhealthy guest before the stop, so that whoever sees it stopped also sees why. Any other stop clears
    // `again`, the times of automatic restarts.
    await layout.updateMarkerEvenIfFull(name, ({ lastExit: _, ...marker }) =>
      unhealthy === true
        ? { ...marker, lastExit: { code: null, signal: crashed ?? null, atMs: layout.markerMs(), unhealthy } }
        : { ...marker, again: [] },
    );
    const { frozen, wanted } = this.#context;
    if (crashed !== undefined) await this.#saveChanges(wanted(uid));
    const frozenBeforeMs = frozen.totalFrozenMs(name);
    const beganMs = performance.now();
    let heldMs = 0;
    let hasExpired = false;
    // The current time limit of the stop. It is 0 once the stop has `expired`, and starts anew after it was `held`.
    // Time in a freeze does not count, unless the VM was given to another host meanwhile and will never be thawed.
    const limitMs = (): number => {
      const vm = wanted(uid);
      hasExpired ||= vm?.stopLimit === 'expired';
      if (hasExpired) return 0;
      if (vm?.stopLimit === 'held') heldMs = performance.now() - beganMs;
      if (frozen.has(name) && vm?.epoch !== claim.marker.epoch) return 0;
      return (
        (vm?.spec.stopTimeoutSeconds ?? timeoutSeconds) * 1000 +
        heldMs +
        Math.max(0, frozen.totalFrozenMs(name) - frozenBeforeMs)
      );
    };
    await this.#context.transfers.stop({ name, uid }, () =>
      supervisorOf(claim.marker).stop(name, timeoutSeconds * 1000, limitMs, spares !== undefined),
    );
    await this.#context.switches?.forget(name);
    await detachSecrets(this.#context, name);
    await detachCopies(this.#context, name);
    await this.#context.devices?.stopped(name);
    await afterStop(this.#declaredHost, name);
    await noteCreatedImages(layout, name);
  }

  /** Never rejects, and waits only briefly: without its changes, the next backup and replica compare all data. */
  async #saveChanges(vm: DriverVm | undefined): Promise<void> {
    const save = async (): Promise<void> => {
      const guest = vm && (await this.#runningGuest(vm));
      if (guest) await (await import('./start/adapted-start.ts')).saveChanges(this.#declaredHost, vm, guest.pid);
    };
    await Promise.race([save().catch(() => undefined), sleep(SAVE_MS, undefined, { ref: false })]);
  }

  async #remove({ name, uid, discard, livesOn }: Extract<DriverAction, { type: 'remove' }>): Promise<void> {
    const { layout, supervisorOf } = this.#context;
    const claim = await layout.claim(name);
    // For a VM that n3x does not manage, this throws `NotManaged`.
    if (claim.kind === 'foreign') await layout.managed(name, uid);
    // What is in the directory was never this VM's, or was put there after its removal.
    if (claim.kind === 'free' && claim.hasDirectory) return;
    if (claim.kind === 'managed') {
      if (claim.marker.uid !== uid) return;
      if ((await supervisorOf(claim.marker).inspect(name, claim.marker)) !== undefined) {
        throw new DriverFailure('StillRunning', `${name} is running: stop it before removing it`, true);
      }
    }
    await detachCopies(this.#context, name);
    await this.#context.supervisor.forget(name);
    const { keepingChanges } = await import('./start/adapted-start.ts');
    await keepingChanges(this.#declaredHost, await volumeUidsOf(layout, name), () =>
      detachDeclared(this.#declaredHost, name),
    );
    const attribute = livesOn && (await readGuest(layout, name))?.attribute;
    await layout.remove(name, discard);
    if (livesOn && (await layout.hasDeclared(name, attribute)))
      await layout.writeFile(name, MOVED_MARK, movedText(name));
  }
}

/** Returns the evaluated resources without the fields that markers do not store: taps, MACs, guest and places. */
export function markerResources({
  taps: _,
  macs: _macs,
  guest: _guest,
  places: _places,
  ...resources
}: Evaluated): Omit<Evaluated, 'taps' | 'macs' | 'guest' | 'places'> {
  return resources;
}
