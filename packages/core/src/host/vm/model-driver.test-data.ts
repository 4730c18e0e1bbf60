/** A driver that keeps its VMs in a map, for tests of the reconciler. The test decides when actions end. */
import { same } from '../../machine/state/difference.ts';
import {
  type DriverAction,
  type DriverOutcome,
  type LastExit,
  type ObservedVm,
  RESTART_TIMES_MAX,
} from '../../ports/driver.ts';

interface ModelVm {
  managed: NonNullable<ObservedVm['managed']> | undefined;
  currentRunner?: string;
  bootedRunner?: string;
  process?: NonNullable<ObservedVm['process']>;
  ready: boolean;
  unhealthy?: true;
  /** The error of its probe. */
  said?: string;
  runState?: string;
  lastExit?: LastExit;
  leaseLost?: true;
  /** Inputs of `currentRunner`. */
  built?: unknown;
}

type Action<Type extends DriverAction['type']> = Extract<DriverAction, { type: Type }>;

const NOT_MANAGED: DriverOutcome = { ok: false, reason: 'NotManaged', message: 'not ours', retriable: false };

/** The VMs of one host. */
export class ModelDriver {
  readonly vms = new Map<string, ModelVm>();
  /** Violations of the driver's rules. */
  readonly breaches: string[] = [];
  /** Makes the next actions of a kind fail. */
  readonly failing = new Map<DriverAction['type'], Extract<DriverOutcome, { ok: false }>>();
  /** If true, a new build gives the same runner as the one before. */
  same = false;
  #lastPid = 100;

  observe(): ObservedVm[] {
    return [...this.vms].map(([name, { managed, built: _built, ...rest }]) => ({
      name,
      ...rest,
      ...(managed === undefined ? {} : { managed: { ...managed } }),
    }));
  }

  /** Carries out an action. */
  perform(action: DriverAction, nowMs: number): DriverOutcome {
    const name = action.type === 'build' || action.type === 'start' ? action.vm.name : action.name;
    const vm = this.vms.get(name);
    if (vm !== undefined && vm.managed === undefined) {
      this.breaches.push(`${action.type} of ${name}, which is not managed`);
      return NOT_MANAGED;
    }
    const failure = this.failing.get(action.type);
    if (failure !== undefined) return failure;
    switch (action.type) {
      case 'send':
      case 'resume':
        throw new Error('no guest of this model migrates live');
      case 'build':
        return this.#build(action, name, vm);
      case 'start':
        return this.#start(action, name, vm, nowMs);
      case 'switch':
      case 'keep':
        return { ok: true };
      case 'insert':
      case 'keys':
      case 'plug':
        throw new Error('no VM of this model has a CD-ROM, keys or a volume');
      case 'stop':
        return this.#stop(action, vm, nowMs);
      case 'remove':
        if (vm?.process !== undefined) this.breaches.push(`removal of ${name}, which runs`);
        if (vm?.managed?.uid === action.uid) this.vms.delete(name);
        return { ok: true };
    }
  }

  #build(action: Action<'build'>, name: string, vm: ModelVm | undefined): DriverOutcome {
    if (vm?.managed !== undefined && vm.managed.uid !== action.vm.uid) this.breaches.push(`build over another ${name}`);
    if (vm?.process !== undefined && vm.managed?.epoch !== action.vm.epoch) this.breaches.push(`build under ${name}`);
    const { uid, epoch, generation } = action.vm;
    const managed = { restarts: 0, ...vm?.managed, uid, epoch, builtGeneration: generation };
    const { spec, restore, rebuilds } = action.vm;
    const input = [spec.source, spec.memoryMib, rebuilds, restore];
    const isNew = vm?.currentRunner === undefined || (!this.same && !same(vm.built, input));
    const runner = restore?.runner ?? (isNew ? `/nix/store/${name}-${generation}` : vm.currentRunner);
    this.vms.set(name, {
      ready: false,
      ...vm,
      managed,
      built: input,
      ...(runner === undefined ? {} : { currentRunner: runner }),
    });
    return { ok: true };
  }

  #start(action: Action<'start'>, name: string, vm: ModelVm | undefined, nowMs: number): DriverOutcome {
    if (vm?.managed === undefined || vm.currentRunner === undefined) {
      this.breaches.push(`start of ${name} before its build`);
      return { ok: false, reason: 'StartFailed', message: 'not built', retriable: true };
    }
    if (vm.managed.epoch !== action.vm.epoch) this.breaches.push(`start of ${name} at another epoch`);
    if (vm.process !== undefined) return { ok: true };
    vm.managed = {
      ...vm.managed,
      restarts: action.restarts,
      startedGeneration: action.vm.generation,
      again: action.again === true ? [...(vm.managed.again ?? []), nowMs].slice(-RESTART_TIMES_MAX) : [],
    };
    vm.bootedRunner = vm.currentRunner;
    this.#lastPid += 1;
    vm.process = { pid: this.#lastPid, startedAtMs: nowMs };
    this.#clearGuestState(vm);
    delete vm.lastExit;
    delete vm.leaseLost;
    return { ok: true };
  }

  #stop(action: Action<'stop'>, vm: ModelVm | undefined, nowMs: number): DriverOutcome {
    if (vm?.managed?.uid === action.uid) {
      delete vm.process;
      delete vm.lastExit;
      if (action.unhealthy === true)
        vm.lastExit = { code: null, signal: null, atMs: nowMs, unhealthy: true, crashed: action.crashed };
      this.#clearGuestState(vm);
    }
    return { ok: true };
  }

  #clearGuestState(vm: ModelVm): void {
    vm.ready = false;
    delete vm.runState;
    delete vm.unhealthy;
    delete vm.said;
  }

  /** Kills the process of a VM, as the fencing watchdog does. */
  fence(name: string): void {
    const vm = this.vms.get(name);
    if (vm?.process === undefined) return;
    delete vm.process;
    this.#clearGuestState(vm);
    vm.leaseLost = true;
  }

  /** The process of a VM exits with a code, or is killed. */
  crash(name: string, atMs: number, code: number | null = 1): void {
    const vm = this.vms.get(name);
    if (vm?.process === undefined) return;
    delete vm.process;
    this.#clearGuestState(vm);
    vm.lastExit = { code, signal: code === null ? 'SIGKILL' : null, atMs };
  }

  /** Sets the probe's answer about a guest. Without a failure message, the guest is healthy. */
  probe(name: string, said?: string): void {
    const vm = this.vms.get(name);
    if (vm === undefined) return;
    delete vm.unhealthy;
    delete vm.said;
    if (said === undefined) return;
    if (vm.ready) vm.unhealthy = true;
    vm.said = said;
  }

  /** Marks every running guest as booted. */
  boot(): void {
    for (const vm of this.vms.values()) vm.ready = vm.process !== undefined;
  }
}
