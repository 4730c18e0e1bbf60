/**
 * Inspects the VMs that `vm-watch.ts` chooses, runs their probes, and reports changes. A run is one process of a VM. The
 * current run is recorded in the VM's marker, n3x's file in its directory. A guest's condition is whether it is ready
 * and healthy, and `said` is the last error text that explains it.
 */

import { same } from '@n3x/core/machine/state/difference';
import { healthOf as healthSettings } from '@n3x/core/model/vm/care';
import { sinceLastShutdown } from '@n3x/core/model/vm/console-signs';
import type { Probe } from '@n3x/core/model/vm/health';
import type { DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import { isMigrationUnderWay } from '@n3x/core/ports/live';
import { readdir } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { ticksMs } from '../../base/process-identity.ts';
import { DEEP_REST_MS, DOZE_MS, type Look } from '../../base/sleepers.ts';
import { Watcher } from '../../base/watcher.ts';
import type { GuestAgents } from '../guest-agent/guest-agents.ts';
import { agentAnswers, type GuestProcess } from '../guest-agent/port.ts';
import { HTTP_APIS } from '../guests/http-apis.ts';
import { noteFile } from '../guests/running-guests.ts';
import type { Claim, Layout } from '../microvm/layout.ts';
import { observeLive } from '../microvm/live-file.ts';
import type { Marker, Run } from '../microvm/marker.ts';
import { markN3xOnly } from '../microvm/n3x-only.ts';
import { readForwards, readRunner } from '../microvm/runner.ts';
import type { VolumeStore } from '../storage/volumes/volume-store.ts';
import type { VmProcess } from '../usage/counters.ts';
import { CONSOLE_LOG, printsToJournal } from './console/console.ts';
import type { FrozenVms } from './frozen-vms.ts';
import { managedOf, readBuild, readLastEnd, readRunners } from './observed-files.ts';
import { PlainPlaces } from './plain-places.ts';
import { listensOn } from './ports/host-sockets.ts';
import { guestAccepted } from './ports/qemu-forward.ts';
import { gaugesOf } from './probes/guest-rooms.ts';
import { GuestSigns } from './probes/guest-signs.ts';
import { type Answer, ask, no, type ProbeContext } from './probes/probe.ts';
import { type Condition, ProbeLoop, UNPROBED } from './probes/probe-loop.ts';
import { RoomGuard } from './probes/room-guard.ts';
import { StalledGuests } from './probes/stalled-guests.ts';
import type { RunningProcess, Supervisor } from './supervise/supervisor.ts';
import type { Switches } from './switch/switches.ts';
import { UnmanagedGuests } from './unmanaged-guests.ts';
import { UsedVolumes, volumeUidsOf } from './used-volumes.ts';
import { AWAKE_MS, VmWatch } from './vm-watch.ts';

/** Time in ms between two looks at a VM whose process has gone, while its unit or its helpers still end. */
const ENDING_MS = 250;
/** Bytes read of a command's output. */
const COMMAND_OUTPUT_BYTES = 4096;

/** What an observer needs. */
export interface ObserverOptions {
  readonly layout: Layout;
  readonly supervisorOf: (marker: Marker) => Supervisor;
  /** Finds the processes of microVMs that n3x does not manage. */
  readonly supervisor: Pick<Supervisor, 'findForeign' | 'pathsOf'>;
  readonly frozen: FrozenVms;
  /** For pausing guests before their disks are full. */
  readonly store?: Pick<VolumeStore, 'pools' | 'driver'>;
  readonly agents?: GuestAgents;
  readonly switches?: Pick<Switches, 'observe'>;
  /** Runs a program with the rights of the VMs' runners. */
  readonly exec: Exec;
  readonly onObserved: (vms: readonly ObservedVm[]) => void;
  readonly onError: (error: unknown) => void;
}

/** The probe loop of one run, and the VM's settings with which it was started. */
interface ProbedRun {
  readonly runId: string;
  readonly vm: DriverVm;
  readonly loop: ProbeLoop;
}

/** The owner of a VM's directory, and what runs in it. */
interface Inspection {
  readonly claim: Claim;
  readonly process: RunningProcess | undefined;
  /** What the VM reports about live migration, emulation and fencing. */
  readonly live: Pick<ObservedVm, 'bootState' | 'transfer' | 'emulated' | 'fenceIndex'>;
  /** Whether its unit or its registration with the fencing watchdog needs another look. */
  readonly isUnsettled?: boolean;
}

/** Watches the VMs of a host. */
export class Observer {
  readonly #options: ObserverOptions;
  readonly #watcher = new Watcher({
    inspect: () => this.#poll(),
    report: (vms) => this.#options.onObserved(vms),
    onError: (error) => this.#options.onError(error),
    pollMs: () => this.#watch.nextMs,
  });
  readonly #watch: VmWatch<ObservedVm | undefined>;
  readonly #probes = new Map<string, ProbedRun>();
  /** Tracks the guests that QEMU has stopped executing, for example because their pool is full. */
  readonly #stalled = new StalledGuests((pid) => {
    for (const [name, one] of this.#runningPids) if (one === pid) this.refresh(name);
  });
  /** What each guest shows by its console and its reboots, by pid. */
  readonly #signs = new Map<number, GuestSigns>();
  /** By pid. Null for a guest that needs none, or that n3x cannot pause. */
  readonly #roomGuards = new Map<number, RoomGuard | null>();
  readonly #volumes: UsedVolumes;
  readonly #places: PlainPlaces;
  readonly #unmanaged: UnmanagedGuests;
  /** Pids at the last check, by VM. */
  #runningPids = new Map<string, number>();
  #watched = new Map<string, DriverVm>();
  /** The processes of managed VMs at the last check. */
  processes: readonly VmProcess[] = [];

  constructor(options: ObserverOptions) {
    this.#options = options;
    this.#volumes = new UsedVolumes(options.layout);
    this.#places = new PlainPlaces(options.layout, (name) => this.refresh(name), options.onError);
    this.#unmanaged = new UnmanagedGuests(options.supervisor);
    const { layout, supervisor, frozen } = options;
    this.#watch = new VmWatch({
      layout,
      pathsOf: (name) => [
        layout.directory(name),
        layout.path(name, CONSOLE_LOG),
        layout.path(name, 'current/bin'),
        ...supervisor.pathsOf(name),
      ],
      look: (name) => this.#look(name),
      freezeNotes: () => frozen.notes,
      onFreezeNote: () => this.#followFreezes(),
      onDue: () => void this.#watcher.observe(),
    });
  }

  /** Starts to watch. */
  start(): void {
    void this.#watcher.start();
  }

  /** Stops reporting. */
  stop(): void {
    const end = (): void => {
      this.#watch.close();
      this.#runningPids = new Map();
      for (const probed of this.#probes.values()) probed.loop.stop();
      this.#probes.clear();
      this.#forgetOthers(new Set());
      this.#options.agents?.close();
    };
    // A look that is under way may begin new watches.
    void this.#watcher.stop().then(end);
    end();
  }

  /** Sets which VMs to probe, and how. Replaces the previous list. */
  watch(vms: readonly DriverVm[]): void {
    const before = this.#watched;
    this.#watched = new Map(vms.map((vm) => [vm.name, vm]));
    for (const name of new Set([...before.keys(), ...this.#watched.keys()]))
      if (this.#watch.has(name) && !same(before.get(name), this.#watched.get(name))) this.refresh(name);
  }

  /** Looks at all VMs, and reports even without a change. */
  observeAgain(): void {
    this.#watch.wake();
    void this.#watcher.observeAndReport();
  }

  /** Reads again which volumes a guest has, or without a name all guests. */
  volumesChanged(name?: string): void {
    this.#volumes.forget(name);
    this.refresh(name);
  }

  /** Like {@link observe}, without waiting. */
  refresh(name?: string): void {
    void this.observe(name);
  }

  /** Looks at a VM, or without a name at all, and resolves once the result is reported. */
  observe(name?: string): Promise<void> {
    this.#watch.wake(name);
    return this.#watcher.observe();
  }

  /** Runs a probe once, outside of the periodic checks. */
  async ask({ name, pid }: GuestProcess, probe: Probe): Promise<Answer> {
    const vm = this.#watched.get(name);
    if (vm === undefined) return no('not asked yet');
    return await ask(probe, vm, this.#probeContext(name, pid), healthSettings(vm.spec).timeoutSeconds * 1000);
  }

  /** The guest's TCP ports that its spec or its own flake forwards. */
  async forwardedPorts({ name, pid }: GuestProcess): Promise<number[]> {
    const source = this.#watched.get(name)?.spec.source;
    const forwards = source?.kind === 'inline' ? source.forwards : await this.#probeContext(name, pid).forwards();
    return forwards.flatMap(({ protocol, guestPort }) => (protocol === 'tcp' ? guestPort : []));
  }

  async #poll(): Promise<ObservedVm[]> {
    const found = (await this.#watch.pass()).filter((vm) => vm !== undefined);
    const running = new Map(found.flatMap(({ name, process }) => (process ? [[name, process.pid] as const] : [])));
    const names = new Set(found.map(({ name }) => name));
    this.#places.endCheck(names);
    this.#unmanaged.keep(names);
    this.#volumes.keep(names);
    this.#watch.watchEnds(new Map([...running, ...this.#unmanaged.pids()]));
    for (const [name, probed] of this.#probes) {
      // A frozen or paused guest answers no probe, and that must not count against it.
      const pid = running.get(name);
      if (pid !== undefined && !this.#isSuspended(name, pid)) continue;
      probed.loop.stop();
      this.#probes.delete(name);
    }
    this.#runningPids = running;
    if (found.some(({ frozen }) => frozen)) this.#followFreezes();
    this.processes = found.flatMap(({ name, managed, process, bootedRunner: runner }) =>
      managed === undefined || process === undefined ? [] : { name, uid: managed.uid, pid: process.pid, runner },
    );
    this.#forgetOthers(new Set(running.values()));
    return this.#options.agents?.processPoll(found) ?? found;
  }

  #followFreezes(): void {
    this.#options.frozen.follow(
      () => this.#runningPids,
      (name) => this.refresh(name),
      this.#options.onError,
    );
  }

  #forgetOthers(pids: ReadonlySet<number>): void {
    this.#stalled.keep(pids);
    for (const pid of this.#signs.keys()) if (!pids.has(pid)) this.#signs.delete(pid);
    for (const [pid, guard] of this.#roomGuards) {
      if (pids.has(pid)) continue;
      guard?.stop();
      this.#roomGuards.delete(pid);
    }
  }

  /** Starts the guard of a process at the first call. */
  async #roomGuardOf(name: string, pid: number): Promise<RoomGuard | undefined> {
    const { layout, store, onError } = this.#options;
    const runner = this.#roomGuards.has(pid) ? undefined : await layout.readLink(name, 'booted');
    if (runner !== undefined && store !== undefined) {
      const gauges = async () => await gaugesOf(pid, await volumeUidsOf(layout, name), store);
      const onChange = () => this.#askHypervisor(name, pid);
      const isGuarded = HTTP_APIS.has((await readRunner(runner)).hypervisor ?? '');
      this.#roomGuards.set(pid, isGuarded ? new RoomGuard({ name, pid, layout, gauges, onChange, onError }) : null);
    }
    return this.#roomGuards.get(pid) ?? undefined;
  }

  async #look(name: string): Promise<Look<ObservedVm | undefined>> {
    const inspection = await this.#inspect(name);
    const vm = await this.#observeVm(name, inspection);
    if (vm === undefined) return { found: undefined, restMs: DEEP_REST_MS };
    const { found, restMs } = await this.#places.describe(vm, this.#watched.get(name));
    return { found, restMs: Math.min(restMs, this.#restOf(found, inspection)) };
  }

  /** Time in ms after which a VM needs another look, although it has given no sign. */
  #restOf(vm: ObservedVm, { claim, process, isUnsettled }: Inspection): number {
    // A read error makes a managed VM look foreign. One that is foreign may start without a sign.
    if (claim.kind !== 'managed') return this.#watched.has(vm.name) ? AWAKE_MS : DOZE_MS;
    if (process === undefined) {
      if (claim.marker.run !== null) return vm.process === undefined ? AWAKE_MS : ENDING_MS;
      return vm.bootedRunner === undefined ? DEEP_REST_MS : DOZE_MS;
    }
    const isBusy =
      isUnsettled ||
      vm.frozen ||
      isMigrationUnderWay(vm.transfer) ||
      this.#isWorrying(claim.marker, process.pid) ||
      this.#signs.get(process.pid)?.isBetweenBoots;
    const agentMs = this.#options.agents?.restMs(vm.name) ?? DEEP_REST_MS;
    return isBusy ? AWAKE_MS : Math.max(AWAKE_MS, Math.min(DEEP_REST_MS, agentMs, this.#stalled.restMs(process.pid)));
  }

  /** Whether the guest may stand still. While it stops or is unhealthy, a stop must learn soon that it cannot shut down. */
  #isWorrying({ run }: Marker, pid: number): boolean {
    if (run?.stopping === true || run?.unhealthySaid !== undefined) return true;
    return this.#roomGuards.get(pid)?.pause !== undefined || !this.#stalled.isExecuting(pid);
  }

  async #observeVm(name: string, { claim, process, live }: Inspection): Promise<ObservedVm | undefined> {
    const { layout, frozen } = this.#options;
    await frozen.poll(name, process?.pid);
    const frozenAtMs = frozen.frozenAtMs(name);
    const thawedAtMs = process && this.#continuedAtMs(name, process.pid);
    if (claim.kind === 'free') return undefined;
    const { links, isLinked } = await readRunners(layout, name);
    // A foreign VM, which this host does not manage, gets no upkeep and no probes. `left` has its records if another
    // cluster or host left it.
    if (claim.kind === 'foreign') {
      const { left } = claim;
      const run = await this.#unmanaged.observe(name, links).catch(this.#options.onError);
      return { name, ...(left && { managed: managedOf(left, layout) }), ...links, ...run, ready: false };
    }
    this.#unmanaged.forget(name);
    // A managed VM without a mark, which names its cluster and host, gets one now.
    if (claim.mark === undefined) await layout.sign(layout.directory(name));
    const running = process ?? endingProcess(claim.marker);
    const isReceiving = live.transfer?.side === 'receiver' && isMigrationUnderWay(live.transfer);
    const probedPid = isReceiving ? undefined : running?.pid;
    const condition = probedPid === undefined ? UNPROBED : this.#condition(name, claim.marker, probedPid);
    // Read the console after the condition, so that the signs of a ready guest include all that it printed before it
    // was ready.
    if (process !== undefined) await this.#readSigns(name, process.pid, links.bootedRunner, condition);
    const marker = condition.ready ? await this.#noteVolumes(name, claim.marker) : claim.marker;
    const used = await this.#volumesOf(name, marker, process);
    return {
      name,
      managed: managedOf({ marker, mark: claim.mark }, layout),
      ...links,
      ...(await this.#otherRunners(name, running?.pid)),
      ...live,
      ...(await readBuild(layout, name, marker, { links, isLinked })),
      // A stall and its explanation must be of one moment.
      ...healthOf(this.#withStall(condition, probedPid)),
      ...(running && this.#processOf(marker, running)),
      ...(await readLastEnd(layout, name, marker, running)),
      ...used,
      ...(frozenAtMs !== undefined && { frozen: true, frozenAtMs }),
      ...(thawedAtMs === undefined ? {} : { thawedAtMs }),
    };
  }

  /**
   * For a stopped VM, returns its previous runner. For a running one, returns its last switch to a new system without a
   * reboot.
   */
  async #otherRunners(name: string, pid: number | undefined): Promise<Pick<ObservedVm, 'oldRunner' | 'lastSwitch'>> {
    if (pid === undefined) {
      const oldRunner = await this.#options.layout.readLink(name, 'old');
      return oldRunner === undefined ? {} : { oldRunner };
    }
    const lastSwitch = await this.#options.switches?.observe(name, pid);
    return lastSwitch === undefined ? {} : { lastSwitch };
  }

  /** Finds out who owns a VM. For a managed one, it finds the process and does the periodic upkeep. */
  async #inspect(name: string): Promise<Inspection> {
    const { layout, supervisorOf, frozen } = this.#options;
    let claim = await layout.claim(name);
    if (claim.kind !== 'managed') return { claim, process: undefined, live: {} };
    const supervisor = supervisorOf(claim.marker);
    const process = await supervisor.look(name, claim.marker);
    const live = await observeLive(layout, name, process?.pid);
    const guard = process && (await this.#roomGuardOf(name, process.pid));
    guard?.expectIn(this.#watched.get(name)?.volumes?.map(({ pool }) => pool) ?? []);
    // Asking QEMU may resume the guest, which must not happen during a freeze or a live migration.
    if (process !== undefined && !frozen.has(name) && !isMigrationUnderWay(live.transfer)) {
      if (this.#isWorrying(claim.marker, process.pid) || this.#stalled.isDue(process.pid))
        this.#askHypervisor(name, process.pid);
    }
    await supervisor.limitConsoleLog(name);
    // Read the marker again, because the supervisor may just have recorded the end of a run.
    if (process !== undefined || claim.marker.run !== null) claim = await layout.claim(name);
    if (process === undefined || claim.kind !== 'managed') return { claim, process, live };
    const vm = this.#watched.get(name);
    if (vm?.uid !== claim.marker.uid) return { claim, process, live };
    if (!(await this.#keepFenced(vm, claim.marker, process.pid))) return { claim, process, live, isUnsettled: true };
    return { claim, process, live: vm.fenceIndex ? { ...live, fenceIndex: vm.fenceIndex } : live };
  }

  /**
   * Updates what a guest's console and reboots show (`GuestSigns`). After a reboot within its process, the guest has to
   * become ready again.
   */
  async #readSigns(name: string, pid: number, runner: string | undefined, { ready }: Condition): Promise<void> {
    if (runner === undefined) return;
    const signs =
      this.#signs.get(pid) ??
      new GuestSigns({
        pid,
        hypervisor: (await readRunner(runner)).hypervisor,
        log: this.#options.layout.path(name, CONSOLE_LOG),
        consoleText: () => this.#consoleText(name),
      });
    this.#signs.set(pid, signs);
    // Remember the count of reboots, to notice a new one.
    const { reboots } = signs;
    await signs.update(ready).catch(this.#options.onError);
    const probed = this.#probes.get(name);
    if (signs.reboots === reboots || probed === undefined) return;
    probed.loop.stop();
    this.#probes.delete(name);
    await this.#storeCondition(name, probed.runId, UNPROBED);
    this.refresh(name);
  }

  #processOf(
    { run }: Marker,
    process: RunningProcess,
  ): Pick<ObservedVm, 'process' | 'runState' | 'emergency' | 'units'> {
    const signs = this.#signs.get(process.pid);
    const runState = this.#stalled.runState(process.pid) ?? signs?.runState;
    return {
      process: { pid: process.pid, startedAtMs: startOf(run ?? process, this.#options.layout) },
      ...(runState === undefined ? {} : { runState }),
      ...(signs?.isInEmergency && { emergency: true }),
      ...(signs?.units && { units: signs.units }),
    };
  }

  async #volumesOf(name: string, marker: Marker, process?: RunningProcess): Promise<Pick<ObservedVm, 'volumes'>> {
    const { uid, startedGeneration, run } = marker;
    if (startedGeneration === undefined) return {};
    // The last argument is the key of a cache: the volumes are read again when it changes.
    return { volumes: await this.#volumes.of(name, process?.pid, `${uid}/${startedGeneration}/${run?.readySeen}`) };
  }

  #isSuspended(name: string, pid: number): boolean {
    return this.#options.frozen.has(name) || this.#stalled.runState(pid) !== undefined;
  }

  /** When the guest last resumed after a freeze or a pause, or began to reboot. */
  #continuedAtMs(name: string, pid: number): number | undefined {
    const thawedAtMs = this.#options.frozen.thawedAtMs(name);
    const continuedAtMs = this.#stalled.continuedAtMs(pid) ?? this.#signs.get(pid)?.rebootedAtMs;
    return continuedAtMs === undefined ? thawedAtMs : Math.max(continuedAtMs, thawedAtMs ?? 0);
  }

  /**
   * Asks whether the guest runs, and tells the guest agents when it was resumed. A pause due to a full pool may be
   * over before any poll has shown it.
   */
  #askHypervisor(name: string, pid: number): void {
    const onContinued = () => this.#options.agents?.notePause({ name, pid }, false);
    void this.#stalled.ask(pid, onContinued, this.#roomGuards.get(pid) ?? undefined);
  }

  /**
   * Renews the VM's registration with the fencing watchdog, which may have been removed along with its directory. The
   * VM has a `fenceIndex` while the cluster changes whether it is fenced, which is reported as a confirmation. Returns
   * whether the registration matches.
   */
  async #keepFenced(vm: DriverVm, marker: Marker, pid: number): Promise<boolean> {
    const { name } = vm;
    const isChanging = vm.fenceIndex !== undefined;
    try {
      // Keep a frozen guest registered, because only a registered guest can be thawed.
      if (isChanging && !vm.fenced && (await this.#options.frozen.poll(name, pid))) return false;
      if (isChanging) await markN3xOnly(this.#options.layout, vm);
      const rules = {
        fenced: vm.fenced,
        stopSeconds: vm.spec.stopTimeoutSeconds,
        freezes: vm.freezes === true,
        graceMs: vm.graceMs ?? 0,
        notified: vm.spec.readiness.type === 'notify',
      };
      return await this.#options.supervisorOf(marker).keepFenced(name, marker, rules, isChanging);
    } catch (error) {
      this.#options.onError(error);
      return false;
    }
  }

  /** Records the volume images of a VM that has booted. From now on they hold data. */
  async #noteVolumes(name: string, marker: Marker): Promise<Marker> {
    const entries = await readdir(this.#options.layout.directory(name), { withFileTypes: true });
    // Links lead to volumes that n3x created and manages itself.
    const images = entries.filter((one) => one.isFile() && one.name.endsWith('.img')).map((one) => one.name);
    images.sort();
    if (images.join('/') === marker.volumes.join('/')) return marker;
    return await this.#options.layout.updateMarker(name, (before) => ({ ...before, volumes: images }));
  }

  #withStall(condition: Condition, pid: number | undefined): Condition {
    const said = pid === undefined ? undefined : this.#stalled.problem(pid);
    return said === undefined ? condition : { ...condition, unhealthy: true, said };
  }

  /**
   * Returns the condition that the probes have found so far. Starts a new probe loop if the run or the probe settings
   * have changed.
   */
  #condition(name: string, marker: Marker, pid: number): Condition {
    const { run } = marker;
    if (run === null) return UNPROBED;
    const last = this.#probes.get(name);
    // An adoption declares its guest ready, perhaps after the probes have begun. Then the probe loop is outdated, and
    // is ignored.
    const probed = run.readySeen && last?.loop.condition.ready === false ? undefined : last;
    const conditionSoFar = probed?.runId === run.id ? probed.loop.condition : storedCondition(run);
    const vm = this.#watched.get(name);
    if (vm === undefined || vm.uid !== marker.uid || this.#isSuspended(name, pid)) return conditionSoFar;
    if (probed?.runId === run.id && probeSettings(probed.vm) === probeSettings(vm)) return conditionSoFar;
    last?.loop.stop();
    const loop = new ProbeLoop({
      vm,
      context: this.#probeContext(name, pid),
      from: conditionSoFar,
      lacksConsole: async () => run.unmarked === true || (run.supervisor === 'systemd' && (await printsToJournal(pid))),
      isPaused: () => this.#options.layout.has(name, noteFile('paused')).catch(() => false),
      startedAtMs: this.#continuedAtMs(name, pid) ?? startOf(run, this.#options.layout),
      onChange: (condition) => void this.#onConditionChanged(name, run.id, condition),
      onError: this.#options.onError,
    });
    this.#probes.set(name, { runId: run.id, vm, loop });
    return conditionSoFar;
  }

  #probeContext(name: string, pid: number): ProbeContext {
    const { layout, exec } = this.#options;
    return {
      consoleText: async () => {
        const text = await this.#consoleText(name);
        return this.#signs.get(pid)?.reboots ? sinceLastShutdown(text) : text;
      },
      notified: async () => {
        const claim = await layout.claim(name);
        if (claim.kind !== 'managed') return { ok: false, said: 'notify: the VM no longer exists' };
        return await this.#options.supervisorOf(claim.marker).notified(name);
      },
      forwards: async () => {
        const booted = await layout.readLink(name, 'booted');
        return booted === undefined ? [] : await readForwards(booted);
      },
      agentAnswers: (timeoutMs) => agentAnswers({ name, pid }, timeoutMs),
      listens: (port) => listensOn(pid, port),
      accepted: (hostPort, clientPort) => guestAccepted(pid, hostPort, clientPort),
      run: (argv, env, timeoutMs) => {
        const user = layout.owner;
        const options = { cwd: layout.directory(name), env, timeoutMs, keepBytes: COMMAND_OUTPUT_BYTES };
        return exec(argv, { ...options, ...(user === undefined ? {} : { user }) });
      },
    };
  }

  async #onConditionChanged(name: string, runId: string, condition: Condition): Promise<void> {
    if (this.#probes.get(name)?.runId !== runId) return;
    await this.#storeCondition(name, runId, condition);
    await this.observe(name);
  }

  /** Stores the condition, so that a restarted daemon continues from it. */
  async #storeCondition(name: string, runId: string, { ready, unhealthy, said }: Condition): Promise<void> {
    try {
      await this.#options.layout.updateMarker(name, (marker) => {
        if (marker.run?.id !== runId) return marker;
        // While the guest stays unhealthy, the first error text is kept.
        const { unhealthySaid: before, ...run } = marker.run;
        const unhealthySaid = unhealthy ? (before ?? said ?? '') : undefined;
        const noted = { ...run, readySeen: ready, ...(unhealthySaid === undefined ? {} : { unhealthySaid }) };
        return { ...marker, run: noted };
      });
    } catch (error) {
      this.#options.onError(error);
    }
  }

  async #consoleText(name: string): Promise<string> {
    const claim = await this.#options.layout.claim(name);
    if (claim.kind !== 'managed') return '';
    return await this.#options.supervisorOf(claim.marker).consoleText(name, claim.marker);
  }
}

/** The stored condition of a run's guest. */
function storedCondition({ readySeen, unhealthySaid }: Run): Condition {
  if (unhealthySaid === undefined) return { ready: readySeen, unhealthy: false };
  return { ready: readySeen, unhealthy: true, said: unhealthySaid };
}

/** Serialises everything that affects a loop's probes, for comparison. */
function probeSettings({ spec, allocation, seenAddresses }: DriverVm): string {
  const leases = seenAddresses?.flatMap(({ leased }) => leased ?? []) ?? [];
  return JSON.stringify([spec.readiness, spec.health, spec.readyTimeoutSeconds, allocation, ...leases]);
}

/**
 * Returns the process of a run whose end is not recorded yet. It counts as running until then, because without a
 * recorded exit the VM would start again regardless of its restart policy.
 */
function endingProcess({ run }: Marker): RunningProcess | undefined {
  return run?.pid == null ? undefined : { pid: run.pid, startedAtMs: run.startedAtMs };
}

/** Start time of a process on the boot clock. Prefers the kernel's value, since a marker may have wall time. */
function startOf(run: Pick<Run, 'startedAtMs'> & Partial<Pick<Run, 'startTicks'>>, layout: Layout): number {
  const { startTicks, startedAtMs } = run;
  return startTicks == null ? layout.sinceBoot(startedAtMs) : ticksMs(startTicks);
}

function healthOf({ ready, unhealthy, said }: Condition): Pick<ObservedVm, 'ready' | 'unhealthy' | 'said'> {
  return { ready, ...(unhealthy ? { unhealthy: true } : {}), ...(said === undefined ? {} : { said }) };
}
