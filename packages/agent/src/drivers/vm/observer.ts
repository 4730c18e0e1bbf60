/** Finds the VMs on the host by inspecting it, and reports changes. */

import { same } from '@n3x/core/machine/state/difference';
import type { EvaluatedTap } from '@n3x/core/model/revision';
import type { DriverVm, LastExit, ObservedVm } from '@n3x/core/ports/driver';
import { isUnderWay } from '@n3x/core/ports/live';
import { readdir } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { readProcess, ticksMs } from '../../base/process-identity.ts';
import { Watcher } from '../../base/watcher.ts';
import type { GuestAgents } from '../guest-agent/guest-agents.ts';
import { agentAnswers } from '../guest-agent/port.ts';
import { noteFile } from '../guests/running-guests.ts';
import { readBuilt } from '../microvm/built-file.ts';
import { readCdroms } from '../microvm/cdroms-file.ts';
import type { Layout, Left } from '../microvm/layout.ts';
import { observeLive } from '../microvm/live-file.ts';
import type { Marker, Run } from '../microvm/marker.ts';
import { readForwards } from '../microvm/runner.ts';
import { readTaps } from '../microvm/taps-file.ts';
import type { VmProcess } from '../usage/counters.ts';
import type { FrozenVms } from './frozen-vms.ts';
import { listensOn } from './ports/host-sockets.ts';
import { guestAccepted } from './ports/qemu-forward.ts';
import type { ProbeContext } from './probes/probe.ts';
import { type Condition, ProbeLoop, UNASKED } from './probes/probe-loop.ts';
import { StalledGuests } from './probes/stalled-guests.ts';
import { readKilled } from './supervise/killed-file.ts';
import { hasLostLease } from './supervise/run-end.ts';
import type { RunningProcess, Supervisor } from './supervise/supervisor.ts';

/** Time in ms between two full checks, and between two checks of the known processes. */
const FULL_LOOK_MS = 3000;
const QUICK_LOOK_MS = 250;
/** Log sizes and QEMU's state of healthy guests are checked once per this many full checks. */
const TEND_EVERY = 5;

/** Bytes read of a command's output. */
const COMMAND_OUTPUT_BYTES = 4096;

/** What an observer needs. */
export interface ObserverOptions {
  readonly layout: Layout;
  readonly supervisorOf: (marker: Marker) => Supervisor;
  readonly frozen: FrozenVms;
  readonly agents?: GuestAgents;
  /** Runs a program with the rights of the VMs' runners. */
  readonly exec: Exec;
  readonly onObserved: (vms: readonly ObservedVm[]) => void;
  readonly onError: (error: unknown) => void;
}

/** How one check inspects the VMs of each supervisor. */
type Surveys = Map<Supervisor, Supervisor['inspect']>;

interface Probed {
  readonly runId: string;
  readonly vm: DriverVm;
  readonly loop: ProbeLoop;
}

/** The evaluated part of a configuration, without absent fields. */
function evaluatedOf(
  { vcpu, memoryMib, disks }: NonNullable<Marker['evaluated']>,
  taps: EvaluatedTap[] | undefined,
): NonNullable<ObservedVm['evaluated']> {
  return { vcpu, memoryMib, ...(disks === undefined ? {} : { disks }), ...(taps === undefined ? {} : { taps }) };
}

/** Watches the VMs of a host. */
export class Observer {
  readonly #options: ObserverOptions;
  readonly #watcher = new Watcher({
    look: () => this.#look(),
    report: (vms) => this.#options.onObserved(vms),
    onError: (error) => this.#options.onError(error),
    pollMs: FULL_LOOK_MS,
  });
  #quickTimer: NodeJS.Timeout | undefined;
  readonly #probes = new Map<string, Probed>();
  readonly #stalled = new StalledGuests(() => this.refresh());
  /** Pids at the last check, by VM. */
  #running = new Map<string, number>();
  #watched = new Map<string, DriverVm>();
  #looks = 0;
  /** The processes of managed VMs at the last check. */
  processes: readonly VmProcess[] = [];

  constructor(options: ObserverOptions) {
    this.#options = options;
  }

  /** Starts periodic checks. */
  start(): void {
    void this.#watcher.start();
    this.#quickTimer = setInterval(() => void this.#quickLook(), QUICK_LOOK_MS);
  }

  /** Stops reporting. */
  stop(): void {
    void this.#watcher.stop();
    clearInterval(this.#quickTimer);
    for (const probed of this.#probes.values()) probed.loop.stop();
    this.#probes.clear();
    this.#stalled.keep(new Set());
    this.#options.agents?.close();
  }

  /** Sets which VMs to probe, and how. Replaces the previous list. */
  watch(vms: readonly DriverVm[]): void {
    const before = this.#watched;
    this.#watched = new Map(vms.map((vm) => [vm.name, vm]));
    this.#refreshIfOutdated(before);
  }

  /** A check reads the files of all VMs, and the list matters only for those with a process. */
  #refreshIfOutdated(before: ReadonlyMap<string, DriverVm>): void {
    if ([...this.#running.keys()].some((name) => !same(before.get(name), this.#watched.get(name)))) this.refresh();
  }

  /** Schedules a check that reports even without a change. */
  observeAgain(): void {
    void this.#watcher.observeAgain();
  }

  /** Schedules a check soon. */
  refresh(): void {
    void this.observe();
  }

  /** Checks the host, and resolves once its current state is reported. */
  observe(): Promise<void> {
    return this.#watcher.observe();
  }

  async #look(): Promise<ObservedVm[]> {
    const { layout } = this.#options;
    const found: ObservedVm[] = [];
    const running = new Map<string, number>();
    const watched = this.#watched;
    const surveys: Surveys = new Map();
    this.#looks += 1;
    for (const name of await layout.names()) {
      const vm = await this.#lookAt(name, surveys);
      if (vm === undefined) continue;
      if (vm.process !== undefined) running.set(name, vm.process.pid);
      found.push(vm);
    }
    for (const [name, probed] of this.#probes) {
      // A frozen or paused guest answers no probe, and that must not count against it.
      const pid = running.get(name);
      if (pid !== undefined && !this.#standsStill(name, pid)) continue;
      probed.loop.stop();
      this.#probes.delete(name);
    }
    this.#running = running;
    this.#refreshIfOutdated(watched);
    this.processes = found.flatMap(({ name, managed, process, bootedRunner: runner }) =>
      managed === undefined || process === undefined ? [] : { name, uid: managed.uid, pid: process.pid, runner },
    );
    this.#stalled.keep(new Set(running.values()));
    return this.#options.agents?.tend(found) ?? found;
  }

  async #lookAt(name: string, surveys: Surveys): Promise<ObservedVm | undefined> {
    const { layout, supervisorOf, frozen } = this.#options;
    let claim = await layout.claim(name);
    let process: RunningProcess | undefined;
    let live: Pick<ObservedVm, 'bootState' | 'transfer' | 'emulated'> = {};
    if (claim.kind === 'managed') {
      const supervisor = supervisorOf(claim.marker);
      const inspect = surveys.get(supervisor) ?? (await supervisor.survey?.()) ?? supervisor.inspect.bind(supervisor);
      surveys.set(supervisor, inspect);
      process = await inspect(name, claim.marker);
      live = await observeLive(layout, name, process?.pid);
      const isTended = this.#looks % TEND_EVERY === 0;
      // That may let the guest go on.
      if (process !== undefined && !frozen.has(name) && !isUnderWay(live.transfer)) {
        // A stop must learn soon that its guest cannot shut down.
        const isUrgent = claim.marker.run?.stopping === true || claim.marker.run?.unhealthySaid !== undefined;
        if (isTended || isUrgent || !this.#stalled.executes(process.pid)) this.#askQemu(name, process.pid);
      }
      if (isTended) await supervisor.tend(name);
      // The check itself may have found that a run has ended.
      if (process !== undefined || claim.marker.run !== null) claim = await layout.claim(name);
      if (process !== undefined && claim.kind === 'managed') await this.#keepFenced(name, claim.marker);
    }
    const isFrozen = await frozen.look(name, process?.pid);
    const thawedAtMs = process && this.#continuedAtMs(name, process.pid);
    if (claim.kind === 'free') return undefined;
    const linked = await layout.readLink(name, 'current');
    const bootedRunner = await layout.readLink(name, 'booted');
    // After a reinstallation of the host, the directory may be back while the Nix store is a new one.
    const currentRunner = linked !== undefined && (await exists(linked)) ? linked : undefined;
    const links = {
      ...(currentRunner === undefined ? {} : { currentRunner }),
      ...(bootedRunner === undefined ? {} : { bootedRunner }),
    };
    // Foreign VMs are neither tended nor probed. Their owner decides about them.
    if (claim.kind === 'foreign') {
      const { left } = claim;
      return { name, ...(left === undefined ? {} : { managed: managedOf(left, layout) }), ...links, ready: false };
    }
    process ??= endingOf(claim.marker);
    if (claim.mark === undefined) await layout.sign(layout.directory(name));
    const isAwaited = live.transfer?.side === 'receiver' && isUnderWay(live.transfer);
    const condition = process === undefined || isAwaited ? UNASKED : this.#condition(name, claim.marker, process.pid);
    const marker = condition.ready ? await this.#noteVolumes(name, claim.marker) : claim.marker;
    const { evaluated, lastExit } = marker;
    const noted = linked === undefined ? undefined : await readBuilt(layout, name);
    const taps = evaluated === undefined ? undefined : await readTaps(layout, name);
    const runState = process && this.#stalled.runState(process.pid);
    const killed = await readKilled(layout, name);
    return {
      name,
      managed: managedOf({ marker, mark: claim.mark }, layout),
      ...links,
      ...(process === undefined
        ? {}
        : { process: { pid: process.pid, startedAtMs: startOf(marker.run ?? process, layout) } }),
      ...live,
      ready: condition.ready,
      ...(condition.unhealthy ? { unhealthy: true } : {}),
      ...(condition.said === undefined ? {} : { said: condition.said }),
      ...(evaluated === undefined ? {} : { evaluated: evaluatedOf(evaluated, taps) }),
      ...(noted === undefined || noted.built.runner !== currentRunner ? {} : { built: noted.built }),
      ...(process === undefined && (await hasLostLease(layout, name)) ? { leaseLost: true } : {}),
      ...(noted?.built.machineType === undefined ? {} : { cdroms: await readCdroms(layout, name) }),
      ...(runState === undefined ? {} : { runState }),
      ...(isFrozen ? { frozen: true } : {}),
      ...(thawedAtMs === undefined ? {} : { thawedAtMs }),
      ...(killed === undefined ? {} : { killed }),
      ...(lastExit === undefined ? {} : { lastExit: { ...exitOf(lastExit), atMs: layout.sinceBoot(lastExit.atMs) } }),
    };
  }

  #standsStill(name: string, pid: number): boolean {
    return this.#options.frozen.has(name) || this.#stalled.runState(pid) !== undefined;
  }

  /** When the guest last went on after a freeze or a pause. */
  #continuedAtMs(name: string, pid: number): number | undefined {
    const thawedAtMs = this.#options.frozen.thawedAtMs(name);
    const continuedAtMs = this.#stalled.continuedAtMs(pid);
    return continuedAtMs === undefined ? thawedAtMs : Math.max(continuedAtMs, thawedAtMs ?? 0);
  }

  /** A pause in a full pool may be over before any look has shown it. */
  #askQemu(name: string, pid: number): void {
    void this.#stalled.ask(pid, () => this.#options.agents?.notePause({ name, pid }, false));
  }

  /** The VM's registration with the dead-man's switch may have been removed along with its directory. */
  async #keepFenced(name: string, marker: Marker): Promise<void> {
    const vm = this.#watched.get(name);
    if (vm === undefined || vm.uid !== marker.uid) return;
    try {
      await this.#options.supervisorOf(marker).keepFenced(name, marker, {
        fenced: vm.fenced,
        stopSeconds: vm.spec.stopTimeoutSeconds,
        freezes: vm.freezes === true,
        graceMs: vm.graceMs ?? 0,
        notified: vm.spec.readiness.type === 'notify',
      });
    } catch (error) {
      this.#options.onError(error);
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

  /** The condition of the guest in this run. Starts to probe it if necessary. */
  #condition(name: string, marker: Marker, pid: number): Condition {
    const condition = this.#probed(name, marker, pid);
    const said = this.#stalled.problem(pid);
    return said === undefined ? condition : { ...condition, unhealthy: true, said };
  }

  #probed(name: string, marker: Marker, pid: number): Condition {
    const { run } = marker;
    if (run === null) return UNASKED;
    const probed = this.#probes.get(name);
    const known = probed?.runId === run.id ? probed.loop.condition : noted(run);
    const vm = this.#watched.get(name);
    if (vm === undefined || vm.uid !== marker.uid || this.#standsStill(name, pid)) return known;
    if (probed?.runId === run.id && asks(probed.vm) === asks(vm)) return known;
    probed?.loop.stop();
    const loop = new ProbeLoop({
      vm,
      context: this.#context(name, pid),
      from: known,
      isPaused: () => exists(this.#options.layout.path(name, noteFile('paused'))).catch(() => false),
      startedAtMs: this.#continuedAtMs(name, pid) ?? startOf(run, this.#options.layout),
      onChange: (condition) => void this.#changed(name, run.id, condition),
      onError: this.#options.onError,
    });
    this.#probes.set(name, { runId: run.id, vm, loop });
    return known;
  }

  #context(name: string, pid: number): ProbeContext {
    const { layout, exec } = this.#options;
    return {
      consoleText: () => this.#consoleText(name),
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

  /** Stores the condition, so that a restarted daemon continues from it. */
  async #changed(name: string, runId: string, { ready, unhealthy, said }: Condition): Promise<void> {
    if (this.#probes.get(name)?.runId !== runId) return;
    try {
      await this.#options.layout.updateMarker(name, (marker) => {
        if (marker.run?.id !== runId) return marker;
        const { unhealthySaid: before, ...run } = marker.run;
        const unhealthySaid = unhealthy ? (before ?? said ?? '') : undefined;
        const noted = { ...run, readySeen: ready, ...(unhealthySaid === undefined ? {} : { unhealthySaid }) };
        return { ...marker, run: noted };
      });
    } catch (error) {
      this.#options.onError(error);
    }
    await this.observe();
  }

  async #consoleText(name: string): Promise<string> {
    const claim = await this.#options.layout.claim(name);
    if (claim.kind !== 'managed') return '';
    return await this.#options.supervisorOf(claim.marker).consoleText(name, claim.marker);
  }

  /** Notices quickly when a process has ended, even one that is not a child of this daemon, or was frozen. */
  async #quickLook(): Promise<void> {
    try {
      const { frozen } = this.#options;
      for (const [name, pid] of this.#running) {
        const state = (await readProcess(pid))?.state;
        if (state === undefined) return this.refresh();
        const was = frozen.has(name);
        if (was !== (state === 'T') && was !== (await frozen.look(name, pid))) return this.refresh();
      }
    } catch (error) {
      this.#options.onError(error);
    }
  }
}

/** The stored condition of a run's guest. */
function noted({ readySeen, unhealthySaid }: Run): Condition {
  if (unhealthySaid === undefined) return { ready: readySeen, unhealthy: false };
  return { ready: readySeen, unhealthy: true, said: unhealthySaid };
}

/** Everything that affects a loop's probes, as text. */
function asks({ spec, allocation, seenAddresses }: DriverVm): string {
  const leases = seenAddresses?.flatMap(({ leased }) => leased ?? []) ?? [];
  return JSON.stringify([spec.readiness, spec.health, spec.readyTimeoutSeconds, allocation, ...leases]);
}

/**
 * The process of a run whose end is not recorded yet. It counts as running until then: without its exit a VM would start again
 * whatever its restart policy says.
 */
function endingOf({ run }: Marker): RunningProcess | undefined {
  return run?.pid == null ? undefined : { pid: run.pid, startedAtMs: run.startedAtMs };
}

/** Start time of a process on the boot clock. Prefers the kernel's value, since a marker may have wall time. */
function startOf(run: Pick<Run, 'startedAtMs'> & Partial<Pick<Run, 'startTicks'>>, layout: Layout): number {
  const { startTicks, startedAtMs } = run;
  return startTicks == null ? layout.sinceBoot(startedAtMs) : ticksMs(startTicks);
}

function managedOf({ marker, mark }: Left, layout: Layout): NonNullable<ObservedVm['managed']> {
  const { uid, epoch, builtGeneration, restarts, startedGeneration, again } = marker;
  return {
    uid,
    epoch,
    builtGeneration,
    restarts,
    ...(mark === undefined ? {} : { mark }),
    ...(startedGeneration === undefined ? {} : { startedGeneration }),
    ...(again === undefined ? {} : { again: again.map((time) => layout.sinceBoot(time)) }),
  };
}

function exitOf({ code, signal, atMs, unhealthy }: NonNullable<Marker['lastExit']>): LastExit {
  if (unhealthy && signal !== null) return { code, signal: null, atMs, unhealthy, crashed: signal };
  return { code, signal, atMs, ...(unhealthy === undefined ? {} : { unhealthy }) };
}
