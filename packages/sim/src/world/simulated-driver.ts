/**
 * The microVM driver of one host in virtual time. Builds and boots take time, fail, or hang until they time out. VMs
 * belong to the host and not to the daemon: they keep running when it ends, and the next daemon finds them. A power cut
 * ends them.
 */

import type { Random } from '@n3x/core/base/random';
import { STOP_IGNORED } from '@n3x/core/model/vm/ignored-stop';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import {
  type DriverAction,
  type DriverOutcome,
  type DriverPort,
  type DriverVm,
  type LastExit,
  NO_LEASE,
  RESTART_TIMES_MAX,
  type ShutdownOrder,
} from '@n3x/core/ports/driver';
import type { SwitchAction } from '@n3x/core/ports/switch';
import { cpuValue } from '@n3x/core/runner/cpu';
import { BUILD_CANCELLED, failure, refusal } from './driver-failures.ts';
import {
  BARE_MACHINE,
  type DriverListener,
  type DriverMachine,
  type DriverProfile,
  type DriverTime,
  type DriverTrouble,
  durationOf,
  type MachineTransfers,
  type ProcessControl,
} from './driver-parts.ts';
import { BAD_SOURCE, builtFor, scheduleGuestFailures } from './guest-life.ts';
import { type MicroVm, toObservedVm, unbuiltVm } from './micro-vm.ts';
import type { VmProcessEvent } from './observer.ts';
import { askForKeys, bootWithKeys } from './simulated-keys.ts';
import { isMountedBy } from './simulated-places.ts';
import { belongsTo, NOBODY, type Tenant } from './tenant.ts';

/** Slowdown factor of a slow driver. */
const SLOW_FACTOR = 10;

/** Time in ms between two writes of a guest with volumes. */
const WRITE_MS: readonly [number, number] = [300, 3_000];

/** Time in ms between two regular checks of the host. */
const POLL_MS = 5_000;
/** Maximum time in ms from the end of a stall until a poll that fell due during the stall. */
const OVERDUE_POLL_MS = 250;
/** Time in ms between two checks of the guests while the machine shuts down. */
const SHUTDOWN_POLL_MS = 250;

/** The VMs of one host, and their driver. */
export class SimulatedDriver {
  readonly #time: DriverTime;
  readonly #random: Random;
  /** Separate generator for the health and exits of guests, so that other draws do not depend on them. */
  readonly #healthRandom: Random;
  /** Decides whether an ending process is killed. */
  readonly #killRandom: Random;
  /** Returns the current time on the host's clock. */
  readonly #hostNowMs: () => number;
  readonly #machine: DriverMachine;
  readonly #vms = new Map<string, MicroVm>();
  /** Tokens of the builds that the current daemon has begun. */
  readonly #builds = new Set<number>();
  /** The last daemon that has begun a build, by the name of the VM. */
  readonly #lastBuilders = new Map<string, number>();
  /** True time until which an action hangs, by the name of its VM. */
  readonly #hangsUntilMs = new Map<string, number>();
  #profile: DriverProfile;
  /** Current problems, one per fault. */
  readonly #troubles: DriverTrouble[] = [];
  #listener: DriverListener | undefined;
  /** Increases with each process of the daemon. */
  #incarnation = 0;
  /** Increases with each power cut. */
  #powerCuts = 0;
  #nextPid = 100;
  #fencedEnds = 0;
  #isShuttingDown = false;
  /**
   * The daemon's latest instructions for a shutdown: which guests must wait, and whether the machine must stay up.
   * Undefined without a daemon.
   */
  #shutdownOrder: ShutdownOrder | undefined;
  /** The VMs that the daemon has last asked the driver to watch. */
  #watched: readonly { readonly vm: DriverVm }[] = [];
  /** The cluster member whose daemon runs here. */
  tenant: Tenant = NOBODY;
  /** Whether guests get ready on the machine's NixOS system. */
  bootsGuests = true;
  /** Names of the guests that do not get ready, whatever the host's system is. */
  readonly sick = new Set<string>();
  /** Names of the guests that ignore their power button. */
  readonly deaf = new Set<string>();
  /** Set on a machine whose guests can migrate live. */
  transfers: MachineTransfers | undefined;
  /** Set on a machine whose guests can switch: activate a new system without a reboot. */
  switches: ((vm: MicroVm, action: SwitchAction) => DriverOutcome) | undefined;
  readonly processes: ProcessControl = {
    wake: (vm, start) => this.#execute(vm, start),
    pause: (vm, isPaused) => {
      vm.paused = isPaused;
      if (!vm.frozen) this.#machine.onFrozen(vm.uid, isPaused);
    },
    kill: (vm) => this.#exit(vm, { code: null, signal: 'SIGKILL', atMs: this.#hostNowMs() }),
    report: () => this.#report(),
  };

  constructor(
    time: DriverTime,
    random: Random,
    hostNowMs: () => number,
    profile: DriverProfile,
    machine = BARE_MACHINE,
  ) {
    this.#machine = machine;
    this.#time = time;
    this.#random = random;
    this.#healthRandom = random.fork('care');
    this.#killRandom = random.fork('kills');
    this.#hostNowMs = hostNowMs;
    this.#profile = profile;
  }

  /** The microVMs on its disk by name. Change them only before the first daemon starts. */
  get vms(): Map<string, MicroVm> {
    return this.#vms;
  }

  /** Changes how reliable builds and boots are from now on. */
  setProfile(profile: DriverProfile): void {
    this.#profile = profile;
  }

  setBuildMs(buildMs: readonly [number, number]): void {
    this.#profile = { ...this.#profile, buildMs };
  }

  /** Starts a problem. Returns a function that ends it. */
  trouble(kind: DriverTrouble): () => void {
    this.#troubles.push(kind);
    return () => {
      const at = this.#troubles.indexOf(kind);
      if (at >= 0) this.#troubles.splice(at, 1);
    };
  }

  /** Number of VMs that the fencing watchdog has frozen or ended here. */
  get fencedEnds(): number {
    return this.#fencedEnds;
  }

  /** Whether a full disk for VMs is the only problem here. */
  get isFull(): boolean {
    return this.#troubles.length > 0 && this.#troubles.every((kind) => kind === 'full-driver');
  }

  /** Whether an action on this VM hangs. */
  hangsOn(name: string): boolean {
    return this.#time.nowMs < (this.#hangsUntilMs.get(name) ?? 0);
  }

  /** Whether the guest of this assignment is ready and healthy. */
  isServing(name: string, epoch: number | undefined): boolean {
    const vm = this.#vms.get(name);
    return vm?.ready === true && !vm.unhealthy && vm.epoch === epoch;
  }

  /**
   * When the running VM's guest last became unhealthy, on the host's clock. If it never did, when its time to get ready
   * ends. Undefined when the VM is not running.
   */
  unwellSinceMs(name: string, readyTimeoutMs: number): number | undefined {
    const vm = this.#vms.get(name);
    return vm?.process === undefined
      ? undefined
      : (vm.unhealthySinceMs ?? (vm.thawedAtMs ?? vm.process.startedAtMs) + readyTimeoutMs);
  }

  /** The machine has disappeared, with everything on it. */
  discard(): void {
    this.detach('power');
    this.#vms.clear();
  }

  /**
   * Takes over the disks of another machine, or of this one before its reinstallation. VMs keep running under their old
   * mark, which names the member that created them.
   */
  inherit(former: SimulatedDriver): void {
    for (const [name, vm] of former.#vms) this.#vms.set(name, vm);
    former.#vms.clear();
  }

  /** Whether another member left a microVM with this name here. */
  hasOther(name: string): boolean {
    const vm = this.#vms.get(name);
    return vm !== undefined && !belongsTo(this.tenant, vm.mark);
  }

  /**
   * Called when the fencing watchdog fires, `lateMs` after its deadline. Freezes or ends the VMs that are due, and
   * returns whether a VM still runs within its grace period.
   */
  fence(lateMs: number): boolean {
    const running = [...this.#vms.values()].filter((vm) => vm.fenced && vm.process !== undefined && !vm.frozen);
    const due = running.filter((vm) => !vm.freezes || vm.graceMs <= lateMs);
    for (const vm of due) {
      this.#fencedEnds++;
      if (vm.freezes) this.#freeze(vm, true);
      else this.#endByOrder(vm, { cutShort: 'watchdog' });
    }
    if (due.length > 0 && !this.#machine.isStalled()) this.#report();
    return due.length < running.length;
  }

  /** Whether a guest executes that the watchdog should have stopped by `lateMs` after its deadline. */
  isOverdue(lateMs: number): boolean {
    return [...this.#vms.values()].some(
      (vm) => vm.fenced && vm.process !== undefined && !vm.frozen && (vm.freezes ? vm.graceMs : 0) <= lateMs,
    );
  }

  /** Tells the watchdog whether to freeze or kill a VM, and after which grace period. */
  #setWatchdogPolicy({ name, uid, freezes, graceMs = 0 }: DriverVm): void {
    const vm = this.#vms.get(name);
    if (vm?.uid === uid) Object.assign(vm, { freezes: freezes === true, graceMs });
  }

  #freeze(vm: MicroVm, isFrozen: boolean): void {
    vm.frozen = isFrozen;
    vm[isFrozen ? 'frozenAtMs' : 'thawedAtMs'] = this.#hostNowMs();
    if (!vm.paused) this.#machine.onFrozen(vm.uid, isFrozen);
  }

  #thaw(name: string, untilMs: number): void {
    const vm = this.#vms.get(name);
    if (vm?.frozen !== true || this.#hostNowMs() >= untilMs || !this.#machine.mayStart()) return;
    this.#freeze(vm, false);
    this.#report();
  }

  /**
   * Shuts the machine down in an orderly way: no VM starts any more, and each guest takes up to `maxMs` to stop. Calls
   * `onPoweredOff` at the end.
   */
  shutDown(maxMs: number, onPoweredOff: () => void): void {
    this.#isShuttingDown = true;
    const powerCutsAtStart = this.#powerCuts;
    const stopTimes = [...this.#vms.values()].map((vm) => ({
      vm,
      atMs: this.#time.nowMs + this.#drawBetween([1, maxMs]),
    }));
    const inspect = (): void => {
      if (powerCutsAtStart !== this.#powerCuts) return;
      for (const one of stopTimes) {
        const { vm } = one;
        if (this.#shutdownOrder?.held.includes(vm.name) === true) one.atMs += SHUTDOWN_POLL_MS;
        else if (vm.frozen) this.#endByOrder(vm, { cutShort: 'shutdown' });
        else if (this.#time.nowMs >= one.atMs) this.#endByOrder(vm, { withHost: true });
      }
      this.#report();
      const staysUp = this.#shutdownOrder?.staysUp === true;
      if (staysUp || stopTimes.some(({ vm }) => vm.process !== undefined)) this.#time.after(SHUTDOWN_POLL_MS, inspect);
      else onPoweredOff();
    };
    inspect();
  }

  /** Ends the VM's process, if it has one, and reports that end as ordered from outside. */
  #endByOrder(vm: MicroVm, how: Pick<Extract<VmProcessEvent, { type: 'ended' }>, 'cutShort' | 'withHost'> = {}): void {
    if (vm.process === undefined) return;
    this.#machine.onCourse({ type: 'ended', uid: vm.uid, cause: 'order', code: null, ...how });
    this.#end(vm);
    vm.leaseLost = how.cutShort === 'watchdog';
  }

  /** All guests hear their power button from now on, and those that have ignored it shut down. */
  obeyLate(): void {
    this.deaf.clear();
    for (const vm of this.#vms.values()) if (vm.askedPid === vm.process?.pid) this.#endByOrder(vm);
    this.#report();
  }

  /** Uids of n3x's VMs with a running process. */
  running(): string[] {
    return [...this.#vms.values()].filter((vm) => vm.managed && vm.process !== undefined).map((vm) => vm.uid);
  }

  /** Creates a microVM that n3x does not know, as a user would. Observers know it by `uid`. */
  place(name: string, uid: string, runs: boolean, runner = `/nix/store/${name}`): void {
    const process = runs ? { pid: this.#nextPid++, startedAtMs: this.#hostNowMs() } : undefined;
    const vm = {
      ...unbuiltVm(name, uid, this.tenant),
      managed: false,
      runner,
      bootedRunner: runner,
      process,
      ready: runs,
    };
    this.#vms.set(name, vm);
    if (runs && this.#machine.disks.places?.open(vm)) this.#keepWriting(vm, process, []);
    if (runs) this.#machine.onProcess(uid, true);
    this.#report();
  }

  /** Whether n3x manages the VM. */
  manages(name: string): boolean {
    return this.#vms.get(name)?.managed === true;
  }

  /** Whether its process runs, no matter who owns it. */
  runs(name: string): boolean {
    return this.#vms.get(name)?.process !== undefined;
  }

  /** Returns an object that identifies the VM's current process, or undefined if it has none. */
  processOf(name: string): object | undefined {
    return this.#vms.get(name)?.process;
  }

  /** Adopts an existing VM without touching its process. */
  adopt(vm: DriverVm): void {
    const { name, uid, epoch, generation } = vm;
    const found = this.#vms.get(name);
    if (found?.uid !== uid || found.managed) return;
    const evaluated = this.#machine.disks.places?.evaluate(vm, found.runner);
    if (typeof evaluated === 'string') return;
    const built = { ...evaluated, builtGeneration: generation, startedGeneration: generation };
    Object.assign(found, { ...built, managed: true, epoch, restarts: 0, again: [], mark: this.tenant.mark });
    this.#report();
  }

  /** Hands a VM back to its user: removes n3x's marks, and leaves everything else. */
  release(name: string, uid: string): void {
    const found = this.#vms.get(name);
    if (found?.uid !== uid) return;
    found.managed = false;
    // As on a real host, the fencing watchdog leaves it alone from now on.
    found.fenced = false;
    this.#machine.disks.places?.handBack(found);
    this.#report();
  }

  /** Returns the VM if n3x manages it under this uid. Tells the observers if another member left it here. */
  #managedVm(name: string, uid: string): MicroVm | undefined {
    const vm = this.#vms.get(name);
    if (vm?.uid !== uid || !vm.managed) return undefined;
    if (!belongsTo(this.tenant, vm.mark)) this.tenant.touched(`microVM ${name}`, vm.mark);
    return vm;
  }

  /** A daemon starts. It receives the list of VMs regularly and after each change. */
  attach(listener: DriverListener): DriverPort {
    const incarnation = ++this.#incarnation;
    this.#listener = listener;
    this.#time.after(0, () => this.#poll(incarnation));
    return {
      perform: (token, action) => {
        if (incarnation === this.#incarnation) this.#perform(incarnation, token, action);
      },
      cancel: (token) => {
        if (incarnation === this.#incarnation) this.#cancel(incarnation, token);
      },
      thaw: (name, untilMs) =>
        this.#time.after(this.#slowed(this.#healthRandom.below(100)), () => this.#thaw(name, untilMs)),
      watch: (vms) => {
        for (const { vm } of vms) if (vm.fenceIndex === undefined) this.#setWatchdogPolicy(vm);
        this.#watched = vms;
      },
      keepSources: () => undefined,
      orderShutdown: (order) => {
        if (incarnation === this.#incarnation) this.#shutdownOrder = order;
      },
    };
  }

  /** The daemon ends. Work that was passed to systemd continues. A power cut ends all processes. */
  detach(kind: 'process' | 'power'): void {
    this.#incarnation++;
    this.#builds.clear();
    this.#listener = undefined;
    this.#shutdownOrder = undefined;
    if (kind === 'process') return;
    this.#powerCuts++;
    this.#isShuttingDown = false;
    for (const vm of this.#vms.values()) this.#endByOrder(vm);
  }

  /** The VM ends on its own, or because it is unhealthy. */
  #exit(vm: MicroVm, exit: LastExit): void {
    this.#machine.onCourse({ type: 'ended', uid: vm.uid, cause: 'itself', code: exit.code });
    vm.lastExit = exit;
    this.#end(vm);
  }

  #end(vm: MicroVm): void {
    if (vm.process !== undefined) this.#machine.onProcess(vm.uid, false);
    vm.process = undefined;
    vm.ready = false;
    vm.unhealthy = false;
    vm.frozen = false;
    vm.thawedAtMs = undefined;
    vm.lastSwitch = undefined;
    vm.guestSystem = undefined;
  }

  #poll(incarnation: number): void {
    if (incarnation !== this.#incarnation) return;
    const isStalled = this.#machine.isStalled();
    if (!isStalled) this.#report();
    this.#time.after(isStalled ? OVERDUE_POLL_MS : POLL_MS, () => this.#poll(incarnation));
  }

  /**
   * Adds running guests to the watchdog's list or removes them, as the daemon wants. Only a poll does that. A frozen
   * guest stays on the list.
   */
  #changeFences(): void {
    for (const { vm: wanted } of this.#watched) {
      const vm = this.#vms.get(wanted.name);
      if (vm?.uid !== wanted.uid || vm.process === undefined || (vm.frozen && !wanted.fenced)) continue;
      vm.fenceIndex = wanted.fenceIndex;
      if (wanted.fenceIndex === undefined) continue;
      vm.fenced = wanted.fenced;
      this.#setWatchdogPolicy(wanted);
    }
  }

  /** Reports all VMs to the daemon, if one runs. */
  #report(): void {
    if (this.#listener !== undefined) this.#changeFences();
    this.#listener?.observed([...this.#vms.values()].map(toObservedVm));
  }

  #drawBetween([from, to]: readonly [number, number]): number {
    return from + this.#random.below(Math.max(1, to - from));
  }

  #slowed(ms: number): number {
    return ms * (this.#troubles.includes('slow-driver') ? SLOW_FACTOR : 1);
  }

  #chance(permille: number): boolean {
    return this.#random.below(1_000) < permille;
  }

  #perform(incarnation: number, token: number, action: DriverAction): void {
    const hangs = this.#chance(this.#profile.hangPermille) || this.#troubles.includes('hanging-driver');
    const fails = hangs || this.#chance(this.#profile.failPermille) || this.#troubles.includes('failing-driver');
    const powerCutsAtStart = this.#powerCuts;
    const startsBefore = action.type === 'start' ? this.#vms.get(action.vm.name)?.starts : undefined;
    if (action.type === 'build') {
      this.#builds.add(token);
      this.#lastBuilders.set(action.vm.name, incarnation);
    }
    if (hangs)
      this.#hangsUntilMs.set('vm' in action ? action.vm.name : action.name, this.#time.nowMs + this.#profile.hangMs);
    const usualMs = this.#slowed(this.#drawBetween(durationOf(this.#profile, action)));
    this.#time.after(hangs ? this.#profile.hangMs : usualMs, () => {
      // Drop the action after a power cut, and drop a start while the machine shuts down.
      if (powerCutsAtStart !== this.#powerCuts || (this.#isShuttingDown && action.type === 'start')) return;
      if (action.type === 'build' && this.#isDropped(incarnation, token, action.vm.name)) return;
      // A start that an earlier daemon began is not repeated if a later daemon has started the VM meanwhile.
      const isAlreadyStarted = action.type === 'start' && this.#vms.get(action.vm.name)?.starts !== startsBefore;
      const outcome: DriverOutcome = fails
        ? failure(action, hangs)
        : isAlreadyStarted
          ? { ok: true }
          : this.#carryOut(action);
      if (outcome.ok) this.#report();
      if (incarnation === this.#incarnation) this.#listener?.done(token, outcome);
    });
  }

  /**
   * Ends a build whose time is over, and returns whether it has no effect. A cancelled one has had its answer. And n3xd
   * itself installs what Nix has built, so the build of an earlier daemon never replaces that of a later one.
   */
  #isDropped(incarnation: number, token: number, name: string): boolean {
    return incarnation === this.#incarnation
      ? !this.#builds.delete(token)
      : this.#lastBuilders.get(name) !== incarnation;
  }

  /** Ends a build immediately, without a result. */
  #cancel(incarnation: number, token: number): void {
    if (!this.#builds.delete(token)) return;
    this.#time.after(1, () => {
      if (incarnation !== this.#incarnation) return;
      this.#listener?.done(token, BUILD_CANCELLED);
    });
  }

  #carryOut(action: DriverAction): DriverOutcome {
    const needsRoom = action.type === 'build' || action.type === 'start';
    if (needsRoom && this.#troubles.includes('full-driver')) return refusal('DiskFull', 'the simulated disk is full');
    switch (action.type) {
      case 'build':
        return this.#build(action.vm);
      case 'start':
        return this.#start(action);
      case 'insert':
        Object.assign(this.#managedVm(action.name, action.uid) ?? {}, { cdroms: action.cdroms });
        return { ok: true };
      case 'keys':
        return askForKeys(this.#managedVm(action.name, action.uid), action.wanted);
      case 'plug':
        return this.#plug(action);
      case 'switch':
      case 'keep': {
        const vm = this.#managedVm(action.name, action.uid);
        return (vm && this.switches?.(vm, action)) ?? refusal('Unsupported', 'it cannot switch');
      }
      case 'send':
      case 'resume': {
        const vm = this.#managedVm(action.name, action.uid);
        return (vm && this.transfers?.perform(vm, action)) ?? refusal('Unsupported', 'it cannot migrate live');
      }
      case 'stop':
        return this.#stop(action);
      case 'remove': {
        const vm = this.#managedVm(action.name, action.uid);
        if (vm === undefined) return { ok: true };
        this.#end(vm);
        this.#vms.delete(action.name);
        this.#machine.disks.places?.remove(action.name, action.discard);
        return { ok: true };
      }
    }
  }

  #stop({
    name,
    uid,
    timeoutSeconds,
    spares,
    unhealthy,
    crashed,
  }: Extract<DriverAction, { type: 'stop' }>): DriverOutcome {
    const vm = this.#managedVm(name, uid);
    if (vm === undefined) return { ok: true };
    const ignoring = this.deaf.has(name) && timeoutSeconds > 0 ? vm.process : undefined;
    if (ignoring !== undefined && spares !== undefined) {
      vm.askedPid = ignoring.pid;
      return { ok: false, reason: STOP_IGNORED, message: 'it ignores its power button', retriable: false };
    }
    Object.assign(vm, { lastExit: undefined, transfer: undefined });
    if (unhealthy === true) {
      this.#exit(vm, { code: null, signal: null, atMs: this.#hostNowMs(), unhealthy, crashed });
      return { ok: true };
    }
    this.#machine.onCourse({
      type: 'ended',
      uid,
      cause: 'order',
      code: null,
      ...(ignoring && { cutShort: 'timeout' }),
    });
    vm.again = [];
    this.#end(vm);
    return { ok: true };
  }

  /** Attaches volumes to a running VM. */
  #plug({ name, uid, volumes, epoch }: Extract<DriverAction, { type: 'plug' }>): DriverOutcome {
    const vm = this.#managedVm(name, uid);
    if (vm?.process === undefined) return { ok: true };
    const others = (vm.volumes ?? []).filter((old) => !volumes.some((one) => one.uid === old.uid));
    vm.volumes = [...others, ...volumes];
    this.#machine.disks.open(volumes, epoch);
    return { ok: true };
  }

  #build(wanted: DriverVm): DriverOutcome {
    const { name, uid } = wanted;
    const found = this.#managedVm(name, uid);
    const built = builtFor(wanted);
    if (found === undefined && this.#vms.has(name)) return refusal('NotManaged', `${name} is another VM`);
    if (built === undefined) return BAD_SOURCE;
    const evaluated = this.#machine.disks.places?.evaluate(wanted, built.runner ?? '', found);
    if (typeof evaluated === 'string')
      return { ok: false, reason: 'DataDropped', message: evaluated, retriable: false };
    this.#vms.set(name, Object.assign(found ?? unbuiltVm(name, uid, this.tenant), built, evaluated));
    return { ok: true };
  }

  #keepWriting(vm: MicroVm, process: MicroVm['process'], volumes: readonly AttachedVolume[]): void {
    this.#time.after(this.#drawBetween(WRITE_MS), () => {
      if (vm.process !== process) return;
      if (!vm.frozen && !vm.paused) {
        this.#machine.disks.write(volumes);
        this.#machine.disks.places?.write(vm);
      }
      this.#keepWriting(vm, process, volumes);
    });
  }

  #start(start: Extract<DriverAction, { type: 'start' }>): DriverOutcome {
    const { vm: wanted, restarts, again, cdroms, incoming } = start;
    const { name, uid, fenced, epoch, volumes } = wanted;
    const vm = this.#managedVm(name, uid);
    if (vm === undefined) return refusal('NotBuilt', `${name} has no runner`);
    if (vm.process !== undefined) return { ok: true };
    if (fenced && !this.#machine.mayStart()) return refusal(NO_LEASE, `the lease expired before ${name} was started`);
    if (volumes?.some(({ mirror }) => mirror !== undefined && !this.#machine.disks.mirrors?.isOpen(mirror, epoch)))
      return refusal('VolumeMissing', `a mirror of ${name} is not open for epoch ${epoch}`);
    vm.fenced = fenced;
    vm.fenceIndex = undefined;
    vm.cdroms = cdroms;
    vm.volumes = volumes ?? [];
    bootWithKeys(vm, wanted);
    this.#setWatchdogPolicy(this.#watched.find((one) => one.vm.uid === uid)?.vm ?? wanted);
    vm.leaseLost = false;
    vm.unhealthySinceMs = undefined;
    const process = { pid: this.#nextPid++, startedAtMs: this.#hostNowMs() };
    vm.process = process;
    vm.starts++;
    vm.restarts = restarts;
    vm.startedGeneration = wanted.generation;
    vm.again = again === true ? [...vm.again, process.startedAtMs].slice(-RESTART_TIMES_MAX) : [];
    vm.ready = false;
    vm.lastExit = undefined;
    vm.cpu = start.cpu && cpuValue(start.cpu.booted, wanted.spec, start.cpu.here);
    // The receiver of a live migration starts from the runner that the guest has booted. That is the older one if the
    // guest has switched since.
    vm.bootedRunner = (incoming?.booted && vm.oldRunner) ?? vm.runner;
    if (vm.bootedRunner !== vm.runner)
      vm.lastSwitch = { runner: vm.runner, generation: wanted.generation, attempt: 1, phase: 'kept', sinceMs: 0 };
    Object.assign(vm, { paused: true, transfer: undefined, bootState: this.transfers && start.bootState });
    if (incoming === undefined) this.#execute(vm, start);
    else this.transfers?.receive(vm, start);
    return { ok: true };
  }

  /**
   * Lets the guest of a started process execute: opens its disks, and schedules its writes, its boot and its random
   * failures.
   */
  #execute(vm: MicroVm, { vm: wanted, restarts, devices }: Extract<DriverAction, { type: 'start' }>): void {
    const { name, uid, epoch, volumes } = wanted;
    vm.paused = false;
    this.#machine.onCourse({ type: 'started', vm: wanted, restarts, devices });
    if (volumes !== undefined) this.#machine.disks.open(volumes, epoch);
    const hasPlaces = this.#machine.disks.places?.open(vm) === true;
    const mounted = volumes?.filter((volume) => isMountedBy(vm.runner, volume));
    if (mounted !== undefined || hasPlaces) this.#keepWriting(vm, vm.process, mounted ?? []);
    this.#machine.onProcess(uid, true);
    // The runner's path ends with its source's flaw. With `boot`, the guest never gets ready.
    const neverGetsReady = vm.runner.endsWith('/boot');
    const bootMs = this.#drawBetween(this.#profile.paces?.get(name)?.bootMs ?? this.#profile.bootMs);
    const boot = (): void => {
      // If the host's system runs no guests, or this guest is sick, try again later. A real host reboots to leave such
      // a system, which starts the guest again. A simulated host only switches.
      if (!this.bootsGuests || this.sick.has(name)) this.#later(vm, bootMs + POLL_MS, boot);
      else if (!neverGetsReady) vm.ready = true;
    };
    this.#later(vm, bootMs, boot);
    scheduleGuestFailures(vm, {
      profile: this.#profile,
      random: this.#random,
      healthRandom: this.#healthRandom,
      killRandom: this.#killRandom,
      hostNowMs: this.#hostNowMs,
      later: (delayMs, happen) => this.#later(vm, delayMs, happen),
      exit: (exit) => this.#exit(vm, exit),
    });
  }

  /** Schedules an event for the current process, unless that ends first. */
  #later(vm: MicroVm, delayMs: number, happen: () => void): void {
    const { process } = vm;
    this.#time.after(delayMs, () => {
      if (vm.process !== process || process === undefined) return;
      if (vm.frozen) return this.#later(vm, POLL_MS, happen);
      happen();
      this.#report();
    });
  }
}
