/**
 * Remembers what the log cannot learn while it happens: outages of the cluster, and freezes of this host's VMs. It
 * reports them once there is a quorum. All times here are of the boot clock, so that a jump of the wall clock changes no length.
 */
import { CONTROL_OPTIONS } from '../control/decision.ts';
import type { Command } from '../machine/command.ts';
import { inForce } from '../machine/in-force.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { FORMER_FREEZES_MAX, type FormerFreeze, SIGHTINGS_MAX, type Sighting } from '../model/host/witness.ts';
import type { ObservedVm } from '../ports/driver.ts';
import type { NodeId } from '../raft/types.ts';
import type { LoopOptions } from './options.ts';

/** An election may take this many of its timeouts. */
const ELECTION_ROUNDS = 4;
/** Time in ms for which a daemon that missed the beginning of an outage lets the other hosts report first. */
const DEFERENCE_MS = 3_000;
/** Maximum number of sightings that wait for their report. Later ones are dropped. */
const WAITING_MAX = 4_096;

type Outage = Extract<Sighting, { type: 'outage' }>;

/** A sighting that waits for its report. */
interface Waiting {
  sighting: Sighting;
  /** For an outage: this host's `reachableSinceMs` at its beginning. Undefined once that was compared. */
  reachableSinceMs?: number | undefined;
}

/** What the witness needs to know of the loop at a tick. */
export interface WitnessTick {
  readonly state: ClusterState;
  readonly bootMs: number;
  readonly wallMs: number;
  readonly term: number;
  readonly hasQuorum: boolean;
  /** Whether the state was confirmed to be current. */
  readonly isCurrent: boolean;
}

/** Whether a voter that the quorum still counts on has said that it goes. */
function isAnnounced(state: ClusterState): boolean {
  return [...state.hosts()].some(
    ({ membership, reachable, shutdownIndex, restarting }) =>
      membership === 'voter' &&
      reachable &&
      (shutdownIndex !== undefined || (restarting && restarting.cause !== 'quorum')),
  );
}

function onWallClock(sighting: Sighting, offsetMs: number): Sighting {
  const wall = (bootMs: number): number => Math.max(0, Math.round(bootMs + offsetMs));
  const span = { fromMs: wall(sighting.fromMs), untilMs: wall(sighting.untilMs) };
  if (sighting.type !== 'outage') return { ...sighting, ...span };
  const absences = sighting.absences.map(({ hostId, fromMs, untilMs }) => ({
    hostId,
    fromMs: wall(fromMs),
    ...(untilMs !== undefined && { untilMs: wall(untilMs) }),
  }));
  return { ...sighting, ...span, absences };
}

/** The witness of one run of a daemon. */
export class Witness {
  readonly #hostId: NodeId;
  readonly #bootId: string;
  /** After this many ms without a quorum, a new leader would have missed a host that is only cut off. */
  readonly #outageMinMs: number;
  /** Undefined once the state has it, or it waits for its report. */
  #machineBootId: string | undefined;
  readonly #formerFreezes: readonly FormerFreeze[];
  #startedMs: number | undefined;
  #nowMs = 0;
  /** The last term with a quorum. Undefined if this run has had none. */
  #quorumTerm: number | undefined;
  #outage: (Waiting & { sighting: Outage }) | undefined;
  /** The streams to other hosts: since when each is broken, or null while it is open. */
  readonly #brokenSinceMs = new Map<NodeId, number | null>();
  /** The frozen VMs, by name. */
  readonly #frozen = new Map<string, { readonly uid: string; readonly fromMs: number }>();
  /** Those whose processes have ended since the last tick, which gives the time. */
  #ended: { readonly name: string; readonly uid: string; readonly fromMs: number }[] = [];
  #waiting: Waiting[] = [];
  /** How many sightings of this run the log has. */
  #reportedCount = 0;

  constructor(
    options: Pick<LoopOptions, 'hostId' | 'bootId' | 'machineBootId' | 'formerFreezes' | 'electionTicks' | 'tickMs'>,
  ) {
    const { hostId, bootId, machineBootId, electionTicks, tickMs } = options;
    this.#machineBootId = machineBootId;
    this.#formerFreezes = options.formerFreezes ?? [];
    this.#outageMinMs = CONTROL_OPTIONS.lostAfterMs + ELECTION_ROUNDS * electionTicks * tickMs;
    this.#hostId = hostId;
    this.#bootId = bootId;
  }

  /** Whether the log lacks something that is over. */
  get hasUnreported(): boolean {
    return this.#waiting.length + this.#ended.length > 0;
  }

  /** The stream to another host has opened or broken. */
  stream(hostId: NodeId, isOpen: boolean): void {
    if ((this.#brokenSinceMs.get(hostId) === null) === isOpen) return;
    this.#brokenSinceMs.set(hostId, isOpen ? null : this.#nowMs);
    const absences = this.#outage?.sighting.absences;
    if (absences === undefined) return;
    const open = absences.find((one) => one.hostId === hostId && one.untilMs === undefined);
    if (isOpen && open !== undefined) open.untilMs = this.#nowMs;
    else if (!isOpen && open === undefined && absences.length < SIGHTINGS_MAX)
      absences.push({ hostId, fromMs: this.#nowMs });
  }

  /** Takes each observation of the driver. */
  observed(vms: readonly ObservedVm[]): void {
    if (this.#frozen.size > 0) this.#endFreezes(new Map(vms.map((vm) => [vm.name, vm])));
    for (const { name, managed, frozenAtMs } of vms) {
      if (frozenAtMs !== undefined && managed !== undefined && !this.#frozen.has(name))
        this.#frozen.set(name, { uid: managed.uid, fromMs: frozenAtMs });
    }
  }

  #endFreezes(vms: ReadonlyMap<string, ObservedVm>): void {
    for (const [name, freeze] of this.#frozen) {
      const { frozenAtMs, thawedAtMs = Number.NEGATIVE_INFINITY } = vms.get(name) ?? {};
      if (frozenAtMs === freeze.fromMs) continue;
      this.#frozen.delete(name);
      if (thawedAtMs < freeze.fromMs) this.#ended.push({ name, ...freeze });
      else this.#add({ sighting: { type: 'freeze', name, ...freeze, untilMs: thawedAtMs, isThawed: true } });
    }
  }

  /** Returns the report that is due. The same one is returned until the state has it. */
  tick(tick: WitnessTick): Command | undefined {
    const { bootMs, hasQuorum } = tick;
    this.#nowMs = bootMs;
    this.#startedMs ??= bootMs;
    if (this.#machineBootId !== undefined && tick.isCurrent)
      this.#noteBoot(tick.state, this.#machineBootId, this.#startedMs);
    if (!hasQuorum) this.#outage ??= this.#beginOutage(tick);
    else {
      if (this.#outage !== undefined && bootMs - this.#outage.sighting.fromMs >= this.#outageMinMs)
        this.#add({ ...this.#outage, sighting: { ...this.#outage.sighting, untilMs: bootMs } });
      this.#outage = undefined;
      this.#quorumTerm = tick.term;
    }
    if (!this.hasUnreported) return undefined;
    for (const freeze of this.#ended)
      this.#add({ sighting: { type: 'freeze', ...freeze, untilMs: bootMs, isThawed: false } });
    this.#ended = [];
    // The announcements before a shutdown may be in entries that a new daemon applies only with its first leader.
    const first = this.#waiting.find(({ reachableSinceMs }) => reachableSinceMs !== undefined)?.sighting;
    if (first?.type === 'outage' && first.isSinceStart) first.isPlanned ||= isAnnounced(tick.state);
    return tick.isCurrent ? this.#report(tick) : undefined;
  }

  #noteBoot(state: ClusterState, machineBootId: string, atMs: number): void {
    const self = state.host(this.#hostId);
    if (self === undefined || !inForce(state, 9)) return;
    this.#machineBootId = undefined;
    if (self.machineBootId === machineBootId) return;
    const freezes = this.#formerFreezes.filter(({ name }) => state.vm(name) !== undefined).slice(0, FORMER_FREEZES_MAX);
    this.#add({
      sighting: { type: 'boot', fromMs: atMs, untilMs: atMs, machineBootId, ...(freezes.length > 0 && { freezes }) },
    });
  }

  #add(waiting: Waiting): void {
    if (this.#waiting.length < WAITING_MAX) this.#waiting.push(waiting);
  }

  #beginOutage({ state, bootMs, term }: WitnessTick): Waiting & { sighting: Outage } {
    const self = state.host(this.#hostId);
    const voters = [...state.hosts()].filter(({ id, membership }) => membership === 'voter' && id !== this.#hostId);
    const absences = voters.flatMap(({ id, reachable }) => {
      const sinceMs = this.#brokenSinceMs.get(id);
      return sinceMs === null || !reachable ? [] : { hostId: id, fromMs: sinceMs ?? bootMs };
    });
    return {
      reachableSinceMs: self?.reachable === true ? self.reachableSinceMs : Number.NaN,
      sighting: {
        type: 'outage',
        fromMs: bootMs,
        untilMs: bootMs,
        term: this.#quorumTerm ?? term,
        isSinceStart: this.#quorumTerm === undefined,
        isPlanned: isAnnounced(state),
        ...(state.hostIds('restarting').size > 0 && { hasLongLeases: true }),
        lostIds: voters.flatMap(({ id, reachable }) => (reachable ? [] : id)),
        absences,
      },
    };
  }

  #report({ state, bootMs, wallMs }: WitnessTick): Command | undefined {
    const self = state.host(this.#hostId);
    if (self === undefined || !inForce(state, 9)) {
      this.#waiting = [];
      return undefined;
    }
    if (self.witnessed?.bootId === this.#bootId) {
      this.#waiting.splice(0, self.witnessed.count - this.#reportedCount);
      this.#reportedCount = self.witnessed.count;
    }
    // If a leader has missed this host, the cluster worked, and the log has the absence.
    const wasMissed = ({ reachableSinceMs: before }: Waiting): boolean =>
      before !== undefined && (!self.reachable || self.reachableSinceMs !== before);
    this.#waiting = this.#waiting.filter((one) => !wasMissed(one));
    const sightings: Sighting[] = [];
    for (const waiting of this.#waiting.slice(0, SIGHTINGS_MAX)) {
      const { sighting } = waiting;
      if (sighting.type === 'outage' && sighting.isSinceStart && bootMs < sighting.untilMs + DEFERENCE_MS) break;
      // From now on it has its number, and must stay in the list.
      waiting.reachableSinceMs = undefined;
      sightings.push(onWallClock(sighting, wallMs - bootMs));
    }
    if (sightings.length === 0) return undefined;
    const after = { bootId: this.#bootId, count: this.#reportedCount };
    return { type: 'hostWitnessed', hostId: this.#hostId, after, sightings };
  }
}
