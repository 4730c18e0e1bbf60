/**
 * One simulated run of a VM on a mirror. At each step something random happens: a host applies an entry, looks, acts or
 * hears a result, a command reaches the log, a guest writes, or a fault begins or ends.
 */
import { SeededRandom } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { MirrorEngine } from '@n3x/core/model/mirror';
import type { MirrorAction } from '@n3x/core/ports/mirrors';
import { CephModel } from './ceph-model.ts';
import { MirrorChecker } from './checker.ts';
import { MirrorCluster, mirrorSample } from './cluster.ts';
import { DrbdModel } from './drbd-model.ts';
import type { EngineModel } from './engine.ts';
import { MirrorHost, type Start } from './host.ts';

const STEP_MS = 20;
/** Steps with faults, and the most steps after them until all must be well. */
const [FAULTY_STEPS, CALM_STEPS] = [8_000, 20_000];

/** The state of a host outside of its agent. */
interface Machine {
  readonly host: MirrorHost;
  isOn: boolean;
  /** Whether it reaches the log. */
  isHeard: boolean;
  hasLease: boolean;
  /** Whether its looks and commands are held up. */
  isSlow: boolean;
  guest: Start | undefined;
  /** A guest that was killed while a write was on its way. */
  killed: Start | undefined;
  actions: { readonly token: number; readonly action: MirrorAction }[];
  /** Looks and results on their way to the agent, in order. */
  news: (() => void)[];
}

/** What happened in a run that broke no rule. */
export interface MirrorRun {
  readonly acknowledged: number;
  readonly takeovers: number;
}

class Run {
  readonly #random: SeededRandom;
  readonly #cluster: MirrorCluster;
  readonly #engine: EngineModel;
  readonly #checker: MirrorChecker;
  readonly #machines: Machine[];
  /** Commands that their host has given up on. They may still reach the log. */
  readonly #late: Command[] = [];
  #nowMs = 0;
  #writes = 0;
  #takeovers = 0;
  #lastHostId: number | undefined;
  #hasLostDisk = false;

  constructor(engine: MirrorEngine, seed: number) {
    this.#random = new SeededRandom(seed);
    const ids = engine === 'drbd' ? [1, 2] : [1, 2, 3];
    this.#cluster = new MirrorCluster(engine, ids.length);
    this.#engine = engine === 'drbd' ? new DrbdModel() : new CephModel();
    this.#checker = new MirrorChecker(this.#engine);
    this.#machines = ids.map((id) => {
      const perform = (token: number, action: MirrorAction): void => void machine.actions.push({ token, action });
      const machine: Machine = {
        host: new MirrorHost(id, mirrorSample(engine, ids.length), { perform }),
        ...{ isOn: true, isHeard: true, hasLease: false, isSlow: false, guest: undefined, killed: undefined },
        ...{ actions: [], news: [] },
      };
      return machine;
    });
  }

  play(): MirrorRun {
    for (let step = 0; step < FAULTY_STEPS; step++) {
      if (this.#random.below(60) === 0) this.#fault(this.#anyMachine());
      this.#step();
    }
    for (const machine of this.#machines) this.#heal(machine);
    const before = this.#checker.acknowledged.length;
    // A lost disk may have had the only data. Then the VM must wait for ever.
    for (let step = 0; step < (this.#hasLostDisk ? FAULTY_STEPS / 4 : CALM_STEPS); step++) {
      this.#step();
      const isWell =
        this.#checker.acknowledged.length > before + 2 && this.#cluster.volume.mirror?.peer?.inSync !== false;
      if (isWell) return { acknowledged: this.#checker.acknowledged.length, takeovers: this.#takeovers };
    }
    if (this.#hasLostDisk) return { acknowledged: before, takeovers: this.#takeovers };
    throw new Error('the VM does not write to a whole mirror again after the faults');
  }

  #anyMachine(): Machine {
    return this.#machines[this.#random.below(this.#machines.length)] as Machine;
  }

  #heal(machine: Machine): void {
    [machine.isOn, machine.isHeard, machine.isSlow] = [true, true, false];
    this.#engine.cut(machine.host.id, false);
  }

  #fault(machine: Machine): void {
    const { id } = machine.host;
    const kind = this.#random.below(20);
    if (kind < 8) this.#heal(machine);
    else if (kind < 11) this.#engine.cut(id, true);
    else if (kind < 13) machine.isSlow = true;
    else if (kind < 15) machine.isHeard = false;
    else if (kind < 16) this.#restart(machine);
    else if (kind < 18) this.#powerOff(machine);
    else if (kind < 19) this.#migrate(machine);
    else {
      this.#engine.cut(id, true);
      machine.isHeard = false;
    }
  }

  #restart(machine: Machine): void {
    this.#late.push(...machine.host.proposals.values());
    machine.host.proposals.clear();
    machine.host.restart();
    [machine.actions, machine.news] = [[], []];
  }

  #powerOff(machine: Machine): void {
    const isDiskLost = this.#random.below(16) === 0;
    this.#hasLostDisk ||= isDiskLost;
    this.#restart(machine);
    this.#engine.powerOff(machine.host.id, isDiskLost);
    [machine.isOn, machine.hasLease, machine.guest, machine.killed] = [false, false, undefined, undefined];
  }

  #migrate(target: Machine): void {
    const source = this.#machines.find(({ host }) => host.id === this.#cluster.vm.assignment?.hostId);
    if (source?.isOn !== true || !source.isHeard || !this.#cluster.migrate(target.host.id).ok) return;
    source.guest = undefined;
    source.host.follow(this.#cluster.entries);
  }

  #step(): void {
    this.#nowMs += STEP_MS;
    const machine = this.#anyMachine();
    const kind = this.#random.below(10);
    if (kind === 0) this.#lead(machine);
    else if (kind === 1) this.#engine.work(this.#random);
    else if (!machine.isOn) return;
    else if (kind === 2) this.#guest(machine);
    else if (kind === 3) this.#act(machine);
    else if (kind === 4) this.#look(machine);
    else if (kind < 7) machine.host.run(this.#nowMs);
    else if (kind < 9) this.#hear(machine);
    else this.#propose(machine);
  }

  #lead(machine: Machine): void {
    const { id } = machine.host;
    if (machine.isOn && machine.isHeard) this.#cluster.hear(id, true);
    else if (this.#random.below(4) === 0) {
      [machine.killed, machine.guest, machine.hasLease] = [machine.guest ?? machine.killed, undefined, false];
      this.#cluster.failOver(id);
    }
    if (this.#random.below(4) === 0) this.#cluster.place();
    const late = this.#random.below(16) === 0 ? this.#late.shift() : undefined;
    if (late !== undefined) this.#commit(late);
  }

  #commit(command: Command): void {
    this.#cluster.commit(command);
    this.#checker.check(this.#cluster.volume);
  }

  #hear(machine: Machine): void {
    // A lease counts once the host has applied all that was in the log when it was granted.
    if (machine.isHeard && machine.host.follow(this.#cluster.entries, 1)) machine.hasLease = true;
    if (!machine.isSlow || this.#random.below(16) === 0) machine.news.shift()?.();
  }

  #propose({ host, isHeard, isSlow }: Machine): void {
    const [key, command] = [...host.proposals][this.#random.below(2)] ?? [];
    if (key === undefined || command === undefined) return;
    if (this.#random.below(8) === 0) this.#late.push(command);
    else if (!isHeard || isSlow) return;
    else this.#commit(command);
    host.proposals.delete(key);
  }

  #look(machine: Machine, isNeeded = false): void {
    const { host, news } = machine;
    if (news.length > 1 && !isNeeded) return;
    const mirrors = this.#engine.look(host.id);
    news.push(() => host.worker.handle({ type: 'mirrorsObserved', mirrors }, this.#nowMs));
  }

  #act(machine: Machine): void {
    const [next] = machine.actions.splice(this.#random.below(2), 1);
    if (next === undefined) return;
    const { token, action } = next;
    const result = this.#engine.act(machine.host.id, action);
    if (result === 'waits') return void machine.actions.push(next);
    // What waited for a closed device never reaches it.
    if (result === 'done' && (action.type === 'close' || action.type === 'open')) machine.killed = undefined;
    const failure = { ok: false, reason: 'MirrorFailed', message: 'refused', retriable: true } as const;
    this.#look(machine, true);
    const outcome = result === 'done' ? ({ ok: true } as const) : failure;
    machine.news.push(() => machine.host.worker.handle({ type: 'mirrorDone', token, outcome }, this.#nowMs));
  }

  #guest(machine: Machine): void {
    const { host, guest, killed } = machine;
    const writer = guest ?? killed;
    if (writer !== undefined) {
      const id = ++this.#writes;
      const result = this.#engine.write(host.id, writer.name, id);
      if (result === 'acknowledged' && guest !== undefined) this.#checker.acknowledged.push(id);
      this.#checker.stored(id, writer, this.#cluster.volume.place?.hostId ?? 0);
      this.#checker.check(this.#cluster.volume);
    }
    const start = guest === undefined && machine.hasLease ? host.start : undefined;
    // The driver looks again before it starts a guest.
    const found = this.#engine.look(host.id).find(({ name }) => name === start?.name);
    if (start === undefined || found?.isOpen !== true || found.epoch !== start.epoch) return;
    this.#checker.started(host.id, start);
    [machine.guest, machine.killed] = [start, undefined];
    if ((this.#lastHostId ?? host.id) !== host.id) this.#takeovers++;
    this.#lastHostId = host.id;
  }
}

/** Plays the run of a seed. Throws when a rule is broken. */
export function playMirror(engine: MirrorEngine, seed: number): MirrorRun {
  return new Run(engine, seed).play();
}
