/**
 * Faults aimed at critical moments, which random faults would rarely hit. Examples: power fails just after a host has
 * voted or acknowledged an entry. A leader is cut off with entries that only some hosts have, or killed right after a
 * client learned that its change took effect.
 */
import type { Random } from '@n3x/core/base/random';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { ObservedHost, SnapshotEvent, VolumeEvent, WorldObserver } from '../world/observer.ts';
import type { Fault } from './fault.ts';

/** Chances in permille. */
export interface AimedRates {
  /** Power fails right after a host has voted or requested a vote. */
  readonly vote: number;
  /** Power fails right after a host has acknowledged entries. */
  readonly acknowledgement: number;
  /** A leader is cut off, alone or with the follower that it has just sent entries to. */
  readonly append?: number;
  /** A leader sleeps while it is cut off, and wakes up before the network recovers. */
  readonly sleep?: number;
  /** Power fails during the installation of a snapshot's last piece. */
  readonly snapshot?: number;
  /** The leader is killed right after any host has told a client that its change took effect. */
  readonly answer?: number;
  /** A host fails briefly, is cut off or runs out of room during a step of a snapshot, a copy or a restore. */
  readonly step?: number;
  /** A host is away for longer than a lease, right after its guest has written. Some replicas are made in between. */
  readonly writer?: number;
  /** The same, right after it has restored a volume. */
  readonly restored?: number;
}

/** Maximum time in ms from the message to the failure, and from the failure to the restart. */
const AFTER_MS = 4;
const DOWN_MS = 400;
/** Minimum and maximum time in ms for which a leader is cut off. */
const CUT_OFF_MS = [300, 2_500] as const;
/** Time in ms between a leader's wake-up and the recovery of the network. */
const AWAKE_MS = 200;
/** In ms: maximum time from the start of a step to its fault, and duration of that fault and of a long absence. */
const STEP_MS = 300;
const BRIEF_MS = [300, 4_000] as const;
const AWAY_MS = [8_000, 16_000] as const;
/** Least number of fetched snapshots between two absences of writers. */
const FETCHES = 7;

/** Aims faults at hosts while it is switched on. */
export class AimedFaults implements WorldObserver {
  readonly #random: Random;
  readonly #rates: AimedRates;
  readonly #later: (delayMs: number, fault: Fault) => void;
  readonly #names: () => readonly { readonly id: NodeId; readonly name: string }[];
  #isOn = false;
  #fetches = 0;

  /** `later` schedules a fault, and `names` lists all hosts. */
  constructor(
    random: Random,
    rates: AimedRates,
    later: (delayMs: number, fault: Fault) => void,
    names: () => readonly { readonly id: NodeId; readonly name: string }[],
  ) {
    this.#random = random;
    this.#rates = rates;
    this.#later = later;
    this.#names = names;
  }

  /** Switches the aiming on or off. */
  set on(isOn: boolean) {
    this.#isOn = isOn;
  }

  sending(host: ObservedHost, to: NodeId, peer: PeerMessage): void {
    if (!this.#isOn) return;
    if (peer.type === 'snapshotAck') this.#powerOff(host, this.#rates.snapshot ?? 0);
    if (peer.type !== 'raft') return;
    const { message } = peer;
    if (message.type === 'MsgApp') {
      if (message.entries.length > 0) this.#cutOff(host, to);
      return;
    }
    const rate =
      message.type === 'MsgVote' || (message.type === 'MsgVoteResp' && !message.reject)
        ? this.#rates.vote
        : message.type === 'MsgAppResp' && !message.reject
          ? this.#rates.acknowledgement
          : 0;
    this.#powerOff(host, rate);
  }

  answered(_host: ObservedHost, _requestId: string, outcome: CommandOutcome): void {
    const { answer = 0 } = this.#rates;
    if (!this.#isOn || answer === 0 || outcome.type !== 'result' || !outcome.result.ok) return;
    if (this.#random.below(1_000) >= answer) return;
    this.#later(0, { type: 'crash', host: 'leader', downMs: 1 + this.#random.below(DOWN_MS) });
  }

  snapshot(host: ObservedHost, { type }: SnapshotEvent): void {
    if (type === 'fetched') this.#fetches += 1;
    if (type !== 'incremental') this.#disturb(host, this.#rates.step, BRIEF_MS, 4);
  }

  volume(host: ObservedHost, _uid: string, event: VolumeEvent): void {
    const mayLeave = event === 'written' && this.#fetches >= FETCHES;
    if (mayLeave && this.#disturb(host, this.#rates.writer, AWAY_MS, 3)) this.#fetches = 0;
    if (event === 'restored') this.#disturb(host, this.#rates.restored, AWAY_MS, 3);
    if (event === 'restored' || event === 'copied') this.#disturb(host, this.#rates.step, BRIEF_MS, 4);
  }

  /** Draws one of the first `kinds` faults of its list. Returns whether the chance has hit. */
  #disturb({ name: host }: ObservedHost, rate = 0, [least, most]: readonly [number, number], kinds: number): boolean {
    if (!this.#isOn || rate === 0 || this.#random.below(1_000) >= rate) return false;
    const forMs = least + this.#random.below(most - least);
    const faults: readonly Fault[] = [
      { type: 'power', host, downMs: forMs },
      { type: 'crash', host, downMs: forMs },
      { type: 'isolate', host, forMs },
      { type: 'full-driver', host, forMs },
    ];
    const fault = faults[this.#random.below(kinds)];
    if (fault !== undefined) this.#later(this.#random.below(STEP_MS), fault);
    return true;
  }

  #powerOff(host: ObservedHost, rate: number): void {
    if (rate === 0 || this.#random.below(1_000) >= rate) return;
    const downMs = 1 + this.#random.below(DOWN_MS);
    this.#later(this.#random.below(AFTER_MS * 1_000) / 1_000, { type: 'power', host: host.name, downMs });
  }

  #cutOff(host: ObservedHost, to: NodeId): void {
    const { append = 0 } = this.#rates;
    if (append === 0 || this.#random.below(1_000) >= append) return;
    const alone = this.#random.below(3) === 0;
    const all = this.#names();
    const near = all.filter(({ id }) => id === host.id || (id === to && !alone)).map(({ name }) => name);
    const far = all.map(({ name }) => name).filter((name) => !near.includes(name));
    const beginMs = this.#random.below(AFTER_MS * 1_000) / 1_000;
    const [shortest, longest] = CUT_OFF_MS;
    this.#later(beginMs, { type: 'partition', groups: [near, far] });
    const forMs = shortest + this.#random.below(longest - shortest);
    const { sleep = 0 } = this.#rates;
    if (sleep > 0 && this.#random.below(1_000) < sleep) {
      this.#later(beginMs, { type: 'stall', host: host.name, forMs: Math.max(shortest, forMs - AWAKE_MS) });
    }
    this.#later(beginMs + forMs, { type: 'heal' });
  }
}
