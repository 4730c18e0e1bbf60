/**
 * The microVM driver of a host. It builds, starts, stops and removes VMs for the daemon's loop, one action per VM at a
 * time, and reports what it finds. A VM's marker is n3x's record in its directory. A supervisor runs its process:
 * systemd, or n3xd directly.
 */

import { type Duplex, PassThrough, type Readable, type Writable } from 'node:stream';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { isVouched } from '@n3x/core/machine/vm/vouching';
import type { Power } from '@n3x/core/model/vm/vm';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import type { ShutdownOrder } from '@n3x/core/ports/driver';
import {
  CANCELLED,
  type DriverAction,
  type DriverOutcome,
  type DriverPort,
  type DriverVm,
  type KeptSources,
  type ObservedVm,
} from '@n3x/core/ports/driver';
import { exec } from '../../base/exec.ts';
import { DriverFailure, failedOutcome } from '../../base/failure.ts';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import { checkLog, type TailOptions, tailFile } from '../../base/log-file.ts';
import { findOwner } from '../../base/owner.ts';
import { Slots } from '../../base/slots.ts';
import { BUILD_LOG } from '../../nix/build-log.ts';
import { BuildRoom } from '../../nix/build-room.ts';
import { Nix } from '../../nix/nix-build.ts';
import { endStrayBuilds, execWithLog, type NixCallContext } from '../../nix/nix-calls.ts';
import { SourceKeeper } from '../../nix/source-keeper.ts';
import { serveStore } from '../../nix/store-exchange.ts';
import { VmDevices } from '../devices/vm-devices.ts';
import { RUNTIME_UNITS } from '../fence/fence-directory.ts';
import { GuestAgents } from '../guest-agent/guest-agents.ts';
import { thawGuest } from '../guests/guest-freeze.ts';
import { resumeGuest } from '../guests/guest-pause.ts';
import { RunningGuests } from '../guests/running-guests.ts';
import { Collisions } from '../microvm/collisions.ts';
import { readGuest } from '../microvm/guest-file.ts';
import { Layout } from '../microvm/layout.ts';
import type { Marker } from '../microvm/marker.ts';
import { markN3xOnly } from '../microvm/n3x-only.ts';
import { readRunner } from '../microvm/runner.ts';
import { UsageMeter } from '../usage/usage-meter.ts';
import { type Adoptable, Adoption, type AdoptionSource, type FoundVm } from './adoption.ts';
import { StandbyBuilds } from './build/standby-builds.ts';
import { VmBuilder } from './build/vm-builder.ts';
import { CONSOLE_LOG } from './console/console.ts';
import type { BuildSettings, MicrovmDriverOptions } from './driver-options.ts';
import { FrozenVms } from './frozen-vms.ts';
import { shutDownGuests } from './host-going-down.ts';
import { KeptData } from './kept-data.ts';
import { cleanLeft, findLeftVolumes, type LeftBehind } from './left-behind.ts';
import { Transfers } from './live/transfers.ts';
import { Observer } from './observer.ts';
import { cleanOrphan, findOrphans, type Orphan, type OrphanContext } from './orphans.ts';
import { openGuestPort } from './ports/guest-port.ts';
import { bootStartMs } from './probes/guest-boot.ts';
import { DirectSupervisor } from './supervise/direct-supervisor.ts';
import { StopBarriers } from './supervise/stop-barriers.ts';
import type { Supervisor } from './supervise/supervisor.ts';
import { resolveSupervisor, type SupervisorChoice } from './supervise/supervisor-choice.ts';
import { SystemdSupervisor } from './supervise/systemd-supervisor.ts';
import { Switches } from './switch/switches.ts';
import { VmActions } from './vm-actions.ts';

const BUILD_CANCELLED: DriverOutcome = {
  ok: false,
  reason: CANCELLED,
  retriable: true,
  message: 'the build was cancelled because it is no longer needed',
};

export class MicrovmDriver implements DriverPort {
  readonly #options: MicrovmDriverOptions;
  readonly #layout: Layout;
  #actions: VmActions;
  /** The same actions, in the directories for builds that are made in advance. */
  #standbyActions: VmActions;
  readonly standbyBuilds: StandbyBuilds;
  #settings: BuildSettings;
  readonly #observer: Observer;
  /** The data that was set aside when VMs or volumes were removed. */
  readonly kept: KeptData;
  /** Keeps the flake sources of the cluster's VMs in this host's Nix store. */
  readonly sources: SourceKeeper;
  readonly #frozen = new FrozenVms(() => this.#options.fence);
  readonly #queue = new KeyedQueue();
  readonly #collisions = new Collisions(() => this.#lastObserved ?? []);
  /** Admits builds according to the host's free memory. */
  readonly #buildRoom = new BuildRoom(() => this.#reportAgain());
  /**
   * The name of the VM that an action is for, by the action's abort signal. A build has only that signal when it asks
   * for memory.
   */
  readonly #vmBySignal = new WeakMap<AbortSignal, string>();
  /** Aborts when n3xd ends or the host goes down. */
  readonly #abort = new AbortController();
  readonly #closing = new Promise<void>((resolve) => {
    this.#abort.signal.addEventListener('abort', () => resolve(), { once: true });
  });
  /** Abort controllers of running builds, by token. */
  readonly #builds = new Map<number, AbortController>();
  /** Resolves once the builds that an earlier n3xd left running have been ended. */
  readonly #strayBuildsEnded: Promise<void>;
  readonly #direct: DirectSupervisor;
  readonly #systemd: SystemdSupervisor;
  /** Passes PCI and USB devices to VMs. */
  readonly #devices: VmDevices | undefined;
  /** Keeps systemd from stopping a VM out of order while the host shuts down. */
  readonly #barriers: StopBarriers | undefined;
  #watched: readonly DriverVm[] = [];
  #shutdownOrder: ShutdownOrder = { held: [], staysUp: false };
  /** Which supervisor starts new processes, and why. */
  readonly choice: SupervisorChoice;
  readonly userFilter: MicrovmDriverOptions['userFilter'];
  readonly guests: RunningGuests;
  readonly agents: GuestAgents;
  /** The live migrations. */
  readonly transfers: Transfers;
  /** Activates new NixOS systems in running guests, without a reboot. */
  readonly #switches: Switches;
  #lastObserved: readonly ObservedVm[] | undefined;
  /** The processes of the managed VMs, as of the last check. */
  readonly processes = () => this.#observer.processes;
  /** Measures the host, and the VMs that n3x manages on it. */
  readonly usage = new UsageMeter(this.processes);

  private constructor(options: MicrovmDriverOptions, layout: Layout, choice: SupervisorChoice) {
    this.#options = options;
    this.#layout = layout;
    const { stateDir, gcrootsDir, journal, storePeers } = options;
    const checkStateDirectory = async () => await options.marks?.checkStateDirectory(stateDir);
    const make: VmActions['make'] = (...args) => this.#strayBuildsEnded.then(() => this.#standbyActions.make(...args));
    this.standbyBuilds = new StandbyBuilds({ stateDir, checkStateDirectory, make });
    this.sources = new SourceKeeper({
      stateDir,
      gcrootsDir,
      journal,
      storePeers,
      settings: () => this.#settings,
      signal: this.#abort.signal,
      checkStateDirectory,
    });
    this.kept = new KeptData({ layout, stateDir, store: options.volumes.store, journal });
    this.choice = choice;
    this.userFilter = options.userFilter;
    this.#barriers = choice.kind === 'systemd' ? new StopBarriers(exec, journal) : undefined;
    const deviceContext = { layout, journal, hasUnits: choice.kind === 'systemd', signal: this.#abort.signal };
    const onChange = () => this.#reportAgain();
    this.#devices = options.devices && new VmDevices({ ...options.devices, ...deviceContext, onChange });
    this.agents = new GuestAgents(journal, (name) => this.#observer.refresh(name));
    this.guests = new RunningGuests(layout, (marker) => this.#supervisorOf(marker), this.agents);
    this.transfers = new Transfers({
      layout,
      journal,
      volumes: options.volumes,
      cluster: () => options.cluster?.(),
      supervisorOf: (marker) => this.#supervisorOf(marker),
      onChange,
    });
    this.#switches = new Switches({
      layout,
      journal,
      nix: () => this.#settings.nix,
      probe: (guest, probe) => this.#observer.ask(guest, probe),
      forwards: (guest) => this.#observer.forwardedPorts(guest),
      onChange: (name) => this.#observer.refresh(name),
    });
    const log = (event: string, fields: Readonly<Record<string, unknown>>) =>
      options.journal.log('warn', event, fields);
    const environment = () => ({ N3X_KVM: options.probes.kvm ? 'yes' : 'no' });
    this.#direct = new DirectSupervisor({
      layout,
      get fence() {
        return options.fence;
      },
      environment,
      onExit: (name) => this.#observer.refresh(name),
      log,
    });
    this.#systemd = new SystemdSupervisor({
      layout,
      get fence() {
        return options.fence;
      },
      environment,
      log,
    });
    this.#settings = options;
    this.#strayBuildsEnded = endStrayBuilds(options.stateDir).then(
      (directories) => {
        if (directories.length > 0) options.journal.log('info', 'microvm.leftBuildsEnded', { directories });
      },
      (error: unknown) => log('microvm.leftBuildsNotEnded', { error: describeError(error) }),
    );
    [this.#actions, this.#standbyActions] = this.#makeActions(options);
    this.#observer = new Observer({
      layout,
      supervisor: choice.kind === 'systemd' ? this.#systemd : this.#direct,
      supervisorOf: (marker) => this.#supervisorOf(marker),
      frozen: this.#frozen,
      store: options.volumes.store,
      agents: this.agents,
      switches: this.#switches,
      exec,
      onObserved: (vms) => {
        options.userFilter?.track(this.processes());
        this.#report(vms);
      },
      onError: (error) => log('microvm.observeFailed', { error: String(error) }),
    });
  }

  /** Chooses a supervisor and reports the VMs on the host. Rejects when the configured supervisor cannot work. */
  static async create(options: MicrovmDriverOptions): Promise<MicrovmDriver> {
    const choice = await resolveSupervisor(options.supervisor, options.stateDir);
    const layout = new Layout({
      stateDir: options.stateDir,
      gcrootsDir: options.gcrootsDir,
      systemUnits: options.systemUnits,
      owner: await findOwner(),
      onUnguarded: (directory, error) =>
        options.journal.log('warn', 'microvm.notGuarded', { directory, error: describeError(error) }),
      ...(options.member === undefined ? {} : { member: options.member }),
      ...(options.bootedAtMs === undefined ? {} : { bootedAtMs: options.bootedAtMs }),
    });
    options.journal.log('info', 'microvm.supervisor', { kind: choice.kind, reason: choice.reason });
    return new MicrovmDriver(options, layout, choice);
  }

  /** Reports the VMs, with the state of their devices, builds and live migrations added. */
  #report(vms: readonly ObservedVm[]): void {
    this.#lastObserved = vms;
    const explained = vms.map((vm) => this.#buildRoom.withWaitReason(this.#devices?.withLostDevice(vm) ?? vm));
    this.#options.onObserved(explained.map((vm) => this.transfers.withTransfer(vm)));
  }

  /** Reports the last observation with a new state of the driver's own parts. */
  #reportAgain(): void {
    if (this.#lastObserved !== undefined && !this.#abort.signal.aborted) this.#report(this.#lastObserved);
  }

  /** Creates the actions for this host's VMs and for builds in advance. Both share one limit of concurrent builds. */
  #makeActions(settings: BuildSettings): [own: VmActions, standby: VmActions] {
    const limits = [settings, new Slots(settings.maxBuilds)] as const;
    return [this.#actionsIn(this.#layout, ...limits), this.#actionsIn(this.standbyBuilds.layout, ...limits)];
  }

  #actionsIn(layout: Layout, settings: BuildSettings, slots: Slots): VmActions {
    const options = this.#options;
    const nix = new Nix(settings.nix);
    const allQemus = () => [...(options.member?.()?.state.hosts() ?? [])].flatMap(({ facts }) => facts?.qemu ?? []);
    return new VmActions({
      nix,
      allQemus,
      probes: options.probes,
      transfers: this.transfers,
      switches: this.#switches,
      collisions: this.#collisions,
      get fence() {
        return options.fence;
      },
      layout,
      hasUnits: this.choice.kind === 'systemd',
      volumes: this.#options.volumes,
      secrets: options.secrets,
      userFilter: options.userFilter,
      devices: this.#devices,
      agents: this.agents,
      frozen: this.#frozen,
      checkStateDirectory: async () => await this.#options.marks?.checkStateDirectory(this.#options.stateDir),
      allowsTmpfs: () => {
        const member = options.member?.();
        const pools = member?.state.host(member.hostId)?.settings.pools ?? [];
        return pools.some(({ name, allowsTmpfs }) => name === DEFAULT_POOL && allowsTmpfs === true);
      },
      builder: new VmBuilder({
        layout,
        nix,
        sources: this.sources.store,
        system: this.#options.system,
        nixpkgs: settings.nixpkgs,
        microvm: settings.microvm,
        journal: this.#options.journal,
        fetchPath: (name, path, signal) => this.sources.fetch(name, path, signal, layout.directory(name)),
        standbyBuild: (name, runner) => this.standbyBuilds.find(name, runner),
        buildSlot: (work, signal) =>
          slots.run(() => this.#buildRoom.run(this.#vmBySignal.get(signal) ?? '', work, signal), signal),
        /** Only the VMs whose builds this host may trust. */
        clusterVms: () => {
          const view = options.member?.();
          return view
            ? [...view.state.vms()].filter(({ status }) => isVouched(view.state, view.hostId, status.built ?? {}))
            : [];
        },
      }),
      supervisor: this.choice.kind === 'systemd' ? this.#systemd : this.#direct,
      supervisorOf: (marker) => this.#supervisorOf(marker),
      wanted: (uid) => this.#watched.find((vm) => vm.uid === uid),
      system: this.#options.system,
      nixpkgs: settings.nixpkgs,
      microvm: settings.microvm,
      buildersGone: this.#strayBuildsEnded,
    });
  }

  /** Sends another host a store path that belongs to a VM. */
  async serveStore(duplex: Duplex, mayServe: (path: string, vm?: string) => boolean): Promise<void> {
    await serveStore(duplex, { nix: this.#settings.nix, directory: this.#options.stateDir, mayServe });
  }

  /** Applies to builds that begin from now on. */
  reconfigure(settings: BuildSettings): void {
    this.#settings = settings;
    [this.#actions, this.#standbyActions] = this.#makeActions(settings);
  }

  /** All microVMs of the host, managed by n3x or not. */
  async findVms(): Promise<FoundVm[]> {
    return await this.#adoption().find();
  }

  /**
   * The resources of a microVM that n3x does not manage, according to its flake. Rejects with a `DriverFailure` when it
   * cannot be adopted.
   */
  async adoptable(
    name: string,
    source: AdoptionSource = { attributes: [name] },
    request?: NixCallContext,
  ): Promise<Adoptable> {
    const signal = AbortSignal.any([this.#abort.signal, ...(request ? [request.signal] : [])]);
    return await this.#adoption(request?.log).examine(name, source, signal);
  }

  /** See {@link Adoption.examineDeclared}. */
  async examineDeclared(name: string, take: boolean): ReturnType<Adoption['examineDeclared']> {
    await this.#options.marks?.checkStateDirectory(this.#options.stateDir);
    return await this.#adoption().examineDeclared(name, take);
  }

  /** Starts to manage a microVM as `vm`. One that does not exist yet gets `newRunner`. */
  async adopt(vm: DriverVm, examined?: Adoptable, newRunner?: string): Promise<void> {
    await this.#queue.run(vm.name, async () => {
      if (newRunner !== undefined) await this.#adoption().install(vm.name, newRunner);
      await this.#adoption().adopt(vm, examined);
    });
    await this.#observer.observe(vm.name);
  }

  /** Stops managing a VM, which keeps running. */
  async release(name: string, uid: string): Promise<void> {
    await this.#queue.run(name, () => this.#adoption().release(name, uid));
    await this.#observer.observe(name);
  }

  /**
   * Lists the remains of deleted microVMs on this host. `interfaces` names the network interfaces that the cluster has
   * assigned to VMs here, which are not orphans.
   */
  async findOrphans(interfaces: ReadonlySet<string>): Promise<Orphan[]> {
    return await findOrphans(this.#orphanContext(), this.#queue.keys(), interfaces);
  }

  /** Volumes that another cluster or host left on this host's disks. */
  async findLeftovers(): Promise<LeftBehind[]> {
    const { store, snapshots, images } = this.#options.volumes;
    return await findLeftVolumes(this.#layout, store, snapshots, images);
  }

  /** Deletes something that was set aside or that others left, by name, with its data. */
  async cleanLeft(what: string): Promise<Orphan> {
    const { store, snapshots, images } = this.#options.volumes;
    const erase = async () => (await this.kept.delete(what)) ?? cleanLeft(this.#layout, store, what, snapshots, images);
    const cleaned = await this.#queue.run(what, erase);
    this.#options.journal.log('info', 'microvm.leftCleaned', { ...cleaned });
    await this.#observer.observe();
    return cleaned;
  }

  /**
   * Removes the orphans that `wanted` selects, if they still have no owner. Returns what was removed, and why anything
   * was not.
   */
  async cleanOrphans(
    interfaces: ReadonlySet<string>,
    wanted: (orphan: Orphan) => boolean,
  ): Promise<{ cleaned: Orphan[]; failed: { orphan: Orphan; message: string }[] }> {
    const context = this.#orphanContext();
    const cleaned: Orphan[] = [];
    const failed: { orphan: Orphan; message: string }[] = [];
    for (const orphan of (await this.findOrphans(interfaces)).filter(wanted)) {
      try {
        await cleanOrphan(context, orphan);
        cleaned.push(orphan);
        this.#options.journal.log('info', 'microvm.orphanCleaned', { ...orphan });
      } catch (error) {
        failed.push({ orphan, message: describeError(error) });
      }
    }
    return { cleaned, failed };
  }

  #orphanContext(): OrphanContext {
    const { stateDir, gcrootsDir } = this.#options;
    const systemd = this.choice.kind === 'systemd';
    const interfacesDir = '/sys/class/net';
    return { layout: this.#layout, stateDir, gcrootsDir, exec, systemd, runtimeUnits: RUNTIME_UNITS, interfacesDir };
  }

  #adoption(log?: NixCallContext['log']): Adoption {
    return new Adoption({
      layout: this.#layout,
      supervisor: this.choice.kind === 'systemd' ? this.#systemd : this.#direct,
      supervisorOf: (marker) => this.#supervisorOf(marker),
      inputHash: (vm) => this.#actions.inputHash(vm),
      nix: new Nix(this.#settings.nix, execWithLog(log)),
    });
  }

  /** The directories of the VMs. */
  get layout(): Layout {
    return this.#layout;
  }

  /** Reports all VMs on the host even if nothing has changed, for a new listener. */
  observeAgain(): void {
    this.#observer.observeAgain();
  }

  /** Reads again which volumes the guests have. */
  volumesChanged(): void {
    this.#observer.volumesChanged();
  }

  /** Call this when a guest has got a volume where its data lies, without a restart. */
  async gotVolume(name: string, volume: HostVolume): Promise<void> {
    const vm = this.#watched.find((one) => one.name === name);
    if (vm !== undefined) await markN3xOnly(this.#layout, { ...vm, volumes: [{ ...volume, writer: 0 }] });
    this.#observer.volumesChanged(name);
  }

  /** Starts to watch. The first report follows. */
  start(): void {
    this.#recoverGuests();
    this.#observer.start();
  }

  /** Resumes the guests that an interrupted snapshot or copy has left paused, or with frozen file systems. */
  #recoverGuests(): void {
    void this.guests.recover({ paused: resumeGuest, frozen: thawGuest }, this.#options.journal);
  }

  perform(token: number, action: DriverAction): void {
    // n3xd is shutting down. After its restart, the reconciler asks for this action again.
    if (this.#abort.signal.aborted && (action.type === 'build' || action.type === 'start')) return;
    const name = 'vm' in action ? action.vm.name : action.name;
    const cancelled = new AbortController();
    // How often the fencing watchdog has fired so far. A fenced start fails if it fires again before the process runs.
    const { firings } = this.#options.fence;
    if (action.type === 'build') this.#builds.set(token, cancelled);
    void this.#queue.run(name, async () => {
      let outcome: DriverOutcome = { ok: true };
      try {
        const signal = AbortSignal.any([this.#abort.signal, cancelled.signal]);
        this.#vmBySignal.set(signal, name);
        const act = async (): Promise<void> => {
          // A build with `sourcesOnly` builds nothing, and only finds the exact versions of the VM's sources.
          if (action.type !== 'build' || action.sourcesOnly !== true)
            await this.#actions.perform(action, signal, firings);
          else outcome = { ok: true, found: await this.sources.pinsOf(action.vm, signal, action.needs) };
        };
        // Actions other than builds also wait for work that holds the guest, such as a snapshot. An action that had to
        // wait is skipped if n3xd is ending by then.
        const isQueued = action.type !== 'build' && this.guests.turns.keys().has(name);
        const inTurn = async () => (isQueued && this.#abort.signal.aborted ? undefined : await act());
        const work = action.type === 'build' ? act() : this.guests.turns.run(name, inTurn);
        // A shutdown or a snapshot may take minutes, so do not wait for it when n3xd ends. The next daemon continues
        // from there.
        await (action.type === 'stop' || isQueued ? Promise.race([work, this.#closing]) : work);
      } catch (error) {
        outcome = cancelled.signal.aborted ? BUILD_CANCELLED : failedOutcome(error);
        if (!(error instanceof DriverFailure) && !cancelled.signal.aborted && !this.#abort.signal.aborted) {
          this.#options.journal.log('error', 'microvm.actionFailed', {
            vm: name,
            action: action.type,
            error: String(error),
          });
        }
      }
      this.#builds.delete(token);
      if (action.type === 'remove') this.kept.refresh();
      if (action.type === 'plug') this.#observer.volumesChanged(name);
      // Report the action's effect first, so that whoever learns of the completion finds current facts.
      await this.#observer.observe(name);
      if (!this.#abort.signal.aborted) this.#options.onDone(token, outcome);
    });
  }

  cancel(token: number): void {
    this.#builds.get(token)?.abort();
  }

  thaw(name: string, untilMs: number): void {
    const { journal } = this.#options;
    const thaw = async (): Promise<void> => {
      if (!(await this.#frozen.thaw(name, async () => (await this.#marker(name)).run, untilMs))) return;
      journal.log('info', 'microvm.thawed', { vm: name, frozenMs: Math.round(this.#frozen.totalFrozenMs(name)) });
      // A snapshot may have paused the guest just before the freeze, and given up waiting for it.
      this.#recoverGuests();
      await this.#observer.observe(name);
    };
    thaw().catch((error) => journal.log('warn', 'microvm.notThawed', { vm: name, message: describeError(error) }));
  }

  keepSources(sources: KeptSources): void {
    this.sources.keep(sources);
  }

  orderShutdown(order: ShutdownOrder): void {
    this.#shutdownOrder = order;
    void this.#barriers?.set(order.held);
  }

  watch(vms: readonly { readonly vm: DriverVm; readonly power: Power }[]): void {
    this.#watched = vms.map(({ vm }) => vm);
    this.#observer.watch(this.#watched);
  }

  /** A VM's log, from the disk or the journal. Rejects with `NotManaged` for a VM that n3x does not have here. */
  async readLog(
    name: string,
    options: TailOptions & { readonly which: 'console' | 'build' },
  ): Promise<AsyncIterable<Uint8Array>> {
    const marker = await this.#marker(name);
    if (options.which === 'build') {
      const path = this.#layout.path(name, BUILD_LOG);
      await checkLog(path);
      return tailFile(path, options);
    }
    await checkLog(this.#layout.path(name, CONSOLE_LOG));
    return this.#supervisorOf(marker).readConsole(name, options);
  }

  /** A VM's console: new output, and an input to type into. Ends with the signal. */
  async openConsole(name: string, signal: AbortSignal): Promise<{ input: Writable | null; output: Readable }> {
    const marker = await this.#marker(name);
    await checkLog(this.#layout.path(name, CONSOLE_LOG));
    const { input, output } = await this.#supervisorOf(marker).openConsole(name, signal);
    signal.addEventListener('abort', () => input?.destroy(), { once: true });
    const safeOutput = new PassThrough();
    // If the log file is later refused as unsafe, the output just ends. The next attempt to open the console says why.
    output.on('error', () => safeOutput.end());
    return { input, output: output.pipe(safeOutput) };
  }

  /**
   * A connection to a TCP port of a VM's guest, and the time at which the guest's current boot began. Rejects with
   * `N3X_UNREACHABLE` when the VM is not running or cannot be reached.
   */
  async openPort(
    vm: Pick<DriverVm, 'name' | 'spec' | 'allocation' | 'seenAddresses'>,
    port: number,
  ): Promise<{ stream: Duplex; startedAtMs: number }> {
    const { pid, startedAtMs, booted } = await this.#requireRunning(vm.name);
    const context = { vm, directory: this.#layout.directory(vm.name), pid, runner: await readRunner(booted) };
    const staticAddresses = (await readGuest(this.#layout, vm.name))?.addresses;
    const bootedAtMs = Math.round((await bootStartMs(context.runner.hypervisor, pid)) ?? startedAtMs);
    return { stream: await openGuestPort({ ...context, staticAddresses }, port), startedAtMs: bootedAtMs };
  }

  /** A connection to a VM's VNC server. Rejects with `N3X_UNREACHABLE` when the VM is not running. */
  async openScreen(name: string): Promise<Duplex> {
    const { pid } = await this.#requireRunning(name);
    return await (await import('./console/screen.ts')).connectScreen(name, this.#layout.directory(name), pid);
  }

  async #requireRunning(name: string): Promise<{ pid: number; startedAtMs: number; booted: string }> {
    const marker = await this.#marker(name);
    const running = await this.#supervisorOf(marker).inspect(name, marker);
    const booted = await this.#layout.readLink(name, 'booted');
    if (running !== undefined && booted !== undefined) return { ...running, booted };
    throw new N3xError('N3X_UNREACHABLE', `VM ${name} is not running`, { details: { name } });
  }

  /**
   * Shuts the VMs down because the host goes down: ends builds, starts nothing more, and resolves once no VM runs.
   * False when a VM does not end.
   */
  async shutDownGuests(): Promise<boolean> {
    this.#abort.abort();
    await this.transfers.close();
    return await shutDownGuests({
      frozen: this.#frozen,
      journal: this.#options.journal,
      watched: this.#watched,
      order: () => this.#shutdownOrder,
      ended: () => this.#observer.refresh(),
      idle: () => this.#queue.idle(),
      findVms: () => this.findVms(),
      marker: (name) => this.#marker(name),
      supervisorOf: (marker) => this.#supervisorOf(marker),
    });
  }

  /** Stops watching and ends running builds. VMs keep running. Resolves once all actions but guest shutdowns have ended. */
  async close(): Promise<void> {
    this.#abort.abort();
    this.#observer.stop();
    this.usage.close();
    await this.#strayBuildsEnded;
    await Promise.all([this.#queue.idle(), this.sources.idle(), this.transfers.close(), this.#switches.close()]);
    await this.#direct.close();
  }

  async #marker(name: string): Promise<Marker> {
    const claim = await this.#layout.claim(name);
    if (claim.kind === 'managed') return claim.marker;
    throw new DriverFailure('NotManaged', `n3x manages no microVM ${name} on this host`, false);
  }

  /**
   * Returns the supervisor that started the VM's process, even if the configuration has changed since. Without a
   * process, returns the configured one.
   */
  #supervisorOf(marker: Marker): Supervisor {
    const kind = marker.run?.supervisor ?? this.choice.kind;
    return kind === 'systemd' ? this.#systemd : this.#direct;
  }
}
