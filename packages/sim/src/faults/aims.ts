/**
 * Injects faults at critical moments, which random faults would rarely hit. Examples: power fails just after a host has
 * voted or acknowledged an entry. A leader is cut off with entries that only some hosts have, or killed right after a
 * client learned that its change took effect.
 */
import type { Random } from '@n3x/core/base/random';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { ObservedHost, PlaceEvent, SnapshotEvent, VolumeEvent, WorldObserver } from '../world/observer.ts';
import type { Fault } from './fault.ts';
import { MirrorFaults } from './mirror-faults.ts';
import { Outages } from './outages.ts';
import { PoolFaults } from './pool-faults.ts';

/** The chance of each aimed fault in permille. The last three fields instead switch a whole group of faults on. */
export interface AimedRates {
  /** Power fails right after a host has voted or requested a vote. */
  readonly vote: number;
  /** Power fails right after a host has acknowledged entries. */
  readonly acknowledgement: number;
  /** A leader is cut off, alone or with the follower that it has just sent entries to. */
  readonly append?: number;
  /** A leader's process is frozen while it is cut off, and resumes before the network recovers. */
  readonly sleep?: number;
  /** Power fails during the installation of a snapshot's last piece. */
  readonly snapshot?: number;
  /** The leader is killed right after any host has told a client that its change took effect. */
  readonly answer?: number;
  /**
   * A host fails briefly, is cut off or runs out of disk space during a step of a snapshot, a copy, a restore or a
   * transfer.
   */
  readonly step?: number;
  /** Hosts of VMs with replicas are unavailable for longer than a lease, and replicas fall behind. */
  readonly outages?: true;
  /** Pools fail or are full for a long time. */
  readonly pools?: true;
  /** Hosts with mirrors are unavailable for longer than a lease, or lose their storage network or disk. */
  readonly mirrors?: true;
}

/** Maximum time in ms from the message to the failure, and from the failure to the restart. */
const MAX_FAULT_DELAY_MS = 4;
const MAX_DOWN_MS = 400;
/** Minimum and maximum time in ms for which a leader is cut off. */
const CUT_OFF_MS = [300, 2_500] as const;
/** Time in ms between a leader's wake-up and the recovery of the network. */
const AWAKE_MS = 200;
/** In ms: maximum time from the start of a step to its fault, and duration of that fault. */
const MAX_STEP_DELAY_MS = 300;
const BRIEF_MS = [300, 4_000] as const;

/** Aims faults at hosts while it is switched on. */
export class AimedFaults implements WorldObserver {
  readonly #random: Random;
  readonly #rates: AimedRates;
  readonly #schedule: (delayMs: number, fault: Fault) => void;
  readonly #hosts: () => readonly { readonly id: NodeId; readonly name: string }[];
  readonly #outages: Outages | undefined;
  readonly #pools: PoolFaults | undefined;
  readonly #mirrors: MirrorFaults | undefined;
  #isOn = false;

  /** `later` schedules a fault after a delay, `names` lists all hosts, and `nowMs` returns the true time. */
  constructor(
    random: Random,
    rates: AimedRates,
    later: (delayMs: number, fault: Fault) => void,
    names: () => readonly { readonly id: NodeId; readonly name: string }[],
    nowMs: () => number,
  ) {
    this.#random = random;
    this.#rates = rates;
    this.#schedule = later;
    this.#hosts = names;
    this.#outages = rates.outages && new Outages(random.fork('outages'), nowMs, later);
    this.#mirrors = rates.mirrors && new MirrorFaults(random.fork('mirrors'), nowMs, later);
    this.#pools = rates.pools && new PoolFaults(random.fork('pools'), nowMs, later);
  }

  /** Switches the aiming on or off. */
  set on(isOn: boolean) {
    this.#isOn = isOn;
  }

  sending(host: ObservedHost, to: NodeId, peer: PeerMessage): void {
    if (!this.#isOn) return;
    if (host.loop !== undefined) this.#mirrors?.planFaults(host.loop.state);
    if (peer.type === 'snapshotAck') this.#maybePowerOff(host, this.#rates.snapshot ?? 0);
    if (peer.type !== 'raft') return;
    const { message } = peer;
    if (message.type === 'MsgApp') {
      if (message.entries.length > 0) this.#maybeCutOffLeader(host, to);
      return;
    }
    // Votes, vote requests and acknowledgements are promises that the sender must still keep after a power failure.
    const rate =
      message.type === 'MsgVote' || (message.type === 'MsgVoteResp' && !message.reject)
        ? this.#rates.vote
        : message.type === 'MsgAppResp' && !message.reject
          ? this.#rates.acknowledgement
          : 0;
    this.#maybePowerOff(host, rate);
  }

  answered(_host: ObservedHost, _requestId: string, outcome: CommandOutcome): void {
    const { answer = 0 } = this.#rates;
    if (!this.#isOn || answer === 0 || outcome.type !== 'result' || !outcome.result.ok) return;
    if (this.#random.below(1_000) >= answer) return;
    this.#schedule(0, { type: 'crash', host: 'leader', downMs: 1 + this.#random.below(MAX_DOWN_MS) });
  }

  snapshot(host: ObservedHost, { type, id }: SnapshotEvent): void {
    if (!this.#isOn) return;
    if (type === 'fetched') this.#outages?.fetched(host, id);
    if (type === 'fetched') this.#pools?.fetched(host);
    if (type !== 'incremental') this.#maybeBriefFault(host);
  }

  volume(host: ObservedHost, uid: string, event: VolumeEvent): void {
    if (!this.#isOn) return;
    if (event === 'written') this.#outages?.written(host);
    if (event === 'restored') this.#outages?.restored(host);
    if (event === 'copied') this.#pools?.copied(host, uid);
    if (event === 'restored' || event === 'copied') this.#maybeBriefFault(host);
  }

  /** Aims faults at a host that converts one of a guest's own files into a volume, or back. */
  place(host: ObservedHost, { type }: PlaceEvent): void {
    if (!this.#isOn || (type !== 'adopting' && type !== 'releasing')) return;
    this.#outages?.restored(host);
    this.#maybeBriefFault(host);
  }

  /** With the probability `step`, schedules a brief random fault on the host. */
  #maybeBriefFault({ name: host }: ObservedHost): void {
    const { step = 0 } = this.#rates;
    if (step === 0 || this.#random.below(1_000) >= step) return;
    const [minMs, maxMs] = BRIEF_MS;
    const forMs = minMs + this.#random.below(maxMs - minMs);
    const faults: readonly Fault[] = [
      { type: 'power', host, downMs: forMs },
      { type: 'crash', host, downMs: forMs },
      { type: 'isolate', host, forMs },
      { type: 'full-driver', host, forMs },
    ];
    const fault = faults[this.#random.below(faults.length)];
    if (fault !== undefined) this.#schedule(this.#random.below(MAX_STEP_DELAY_MS), fault);
  }

  /** With a probability of `rate` permille, schedules a brief power failure of the host. */
  #maybePowerOff(host: ObservedHost, rate: number): void {
    if (rate === 0 || this.#random.below(1_000) >= rate) return;
    const downMs = 1 + this.#random.below(MAX_DOWN_MS);
    this.#schedule(this.#random.below(MAX_FAULT_DELAY_MS * 1_000) / 1_000, { type: 'power', host: host.name, downMs });
  }

  /**
   * With the probability `append`, partitions the leader from the other hosts, alone or together with the follower
   * `to`, and heals the network later.
   */
  #maybeCutOffLeader(host: ObservedHost, to: NodeId): void {
    const { append = 0 } = this.#rates;
    if (append === 0 || this.#random.below(1_000) >= append) return;
    const alone = this.#random.below(3) === 0;
    const all = this.#hosts();
    const leaderSide = all.filter(({ id }) => id === host.id || (id === to && !alone)).map(({ name }) => name);
    const otherSide = all.map(({ name }) => name).filter((name) => !leaderSide.includes(name));
    const beginMs = this.#random.below(MAX_FAULT_DELAY_MS * 1_000) / 1_000;
    const [minCutMs, maxCutMs] = CUT_OFF_MS;
    this.#schedule(beginMs, { type: 'partition', groups: [leaderSide, otherSide] });
    const forMs = minCutMs + this.#random.below(maxCutMs - minCutMs);
    const { sleep = 0 } = this.#rates;
    if (sleep > 0 && this.#random.below(1_000) < sleep) {
      this.#schedule(beginMs, { type: 'stall', host: host.name, forMs: Math.max(minCutMs, forMs - AWAKE_MS) });
    }
    this.#schedule(beginMs + forMs, { type: 'heal' });
  }
}
