/**
 * The leader's controller of notifications. It scans for warnings, queues a notice on each channel when a lasting
 * warning begins or ends, and tells one server at a time to send the queue. Both steps go through the log, so a new
 * leader continues where the last one stopped.
 */

import { type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import { latestAttempt } from '../machine/channel/kind.ts';
import { secretServers } from '../machine/secret/readers.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import { UNDELAYED_CODES } from '../machine/warning/losses.ts';
import { generalWarnings, vmWarnings } from '../machine/warning/warnings.ts';
import { type Channel, hasTest, NOTICE_TEXT_MAX } from '../model/channel/channel.ts';
import { isPaused } from '../model/cluster/cluster.ts';
import type { Warning } from '../model/warning/warning.ts';
import type { Decision, LeaderView } from './decision.ts';
import { LastingWarnings } from './lasting-warnings.ts';

/**
 * Time in ms after which a delivery attempt without a result goes to another host. It is twice the time limit that the
 * sending host has for one attempt.
 */
export const TAKE_OVER_MS = 30_000;
/** The delays after failed attempts. */
const RETRY_BACKOFF: BackoffLimits = [5_000, 15 * 60_000];
/** Minimum and maximum time in ms between the starts of two scans for warnings. */
const SCAN_MIN_MS = 500;
const SCAN_MAX_MS = 5_000;
/** Maximum number of VMs that one call scans. The scan continues in the next call. */
const VMS_PER_CALL = 500;

type View = Pick<LeaderView, 'selfId' | 'wallMs'>;

/** Completes the messages of warnings that begin. The situations do that, which stand above the controllers. */
type Complete = (state: ClusterState, warnings: readonly Warning[], view: View) => Warning[];

/** What the leader remembers of one channel. */
interface ChannelMemory {
  readonly warnings: LastingWarnings;
  /**
   * Identifies the channel's latest delivery attempt and whether it has ended. `stepMs` is the monotonic time at which
   * that last changed.
   */
  step: string;
  stepMs: number;
}

function attemptKey(channel: Channel): string {
  return `${latestAttempt(channel)}/${channel.sending === undefined}`;
}

/** Returns the time in ms from the start or end of a channel's latest attempt to its next attempt. */
function pauseMs({ sending, last, queue, settings }: Channel): number {
  if (sending !== undefined) return TAKE_OVER_MS;
  if (last === undefined || hasTest(queue)) return 0;
  // Unless the last attempt has failed, urgent warnings are sent without the channel's usual delay.
  if (
    last.failure === undefined &&
    queue.some(({ event, warning }) => event === 'began' && warning !== undefined && UNDELAYED_CODES.has(warning.code))
  )
    return 0;
  return last.failure === undefined ? settings.afterSeconds * 1000 : backoffDelay(last.failures, RETRY_BACKOFF);
}

/**
 * Chooses the host that sends, normally the leader. After a failure the servers take turns, because the cause may be a
 * file or a route that only one of them lacks.
 */
function senderOf(state: ClusterState, { sending, last, queue }: Channel, selfId: number): number {
  if (sending !== undefined || last?.failure === undefined || hasTest(queue)) return selfId;
  const others = secretServers(state).filter(({ id, reachable }) => reachable && id !== selfId);
  // The number of failures selects among the other servers, with 0 (modulo their count plus one) for the leader.
  return others[(last.failures % (others.length + 1)) - 1]?.id ?? selfId;
}

/** The controller. Without channels it does nothing. */
export class ChannelControl {
  /** By the index that created the channel. */
  readonly #channelMemories = new Map<number, ChannelMemory>();
  /** The scan in progress, with the name of its next VM. */
  #scan: { readonly found: Warning[]; from: string } | undefined;
  #scanStartMs = Number.NEGATIVE_INFINITY;
  readonly #complete: Complete;

  constructor(complete: Complete) {
    this.#complete = complete;
  }

  /** Whether a scan is in progress. */
  get isBusy(): boolean {
    return this.#scan !== undefined;
  }

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, view: View): Decision[] {
    if (state.table('channel').size + this.#channelMemories.size === 0) return [];
    const channels = [...state.table('channel').all()];
    for (const index of this.#channelMemories.keys()) {
      if (!channels.some(({ createdIndex }) => createdIndex === index)) this.#channelMemories.delete(index);
    }
    if (channels.length === 0) {
      this.clear();
      return [];
    }
    // A paused cluster sends only the tests that users ask for.
    const paused = isPaused(state.cluster);
    const found = paused ? undefined : this.#scanWarnings(state, channels, nowMs, view.wallMs);
    return channels.flatMap((channel): Decision[] => {
      const { name, queue } = channel;
      const memory = this.#memoryOf(channel, nowMs, view.wallMs);
      const decisions: Decision[] = [];
      const changes = found && memory.warnings.look(state, channel, found, nowMs);
      if (changes !== undefined && changes.began.length + changes.ended.length > 0) {
        const began = this.#complete(state, changes.began, view).map((warning) => ({
          ...warning,
          message: clip(warning.message, NOTICE_TEXT_MAX),
        }));
        decisions.push({
          type: 'command',
          key: `channelNote/${name}`,
          command: { type: 'channelNote', name, began, ended: changes.ended },
        });
      }
      if ((paused ? hasTest(queue) : queue.length > 0) && nowMs - memory.stepMs >= pauseMs(channel)) {
        const order = { name, hostId: senderOf(state, channel, view.selfId), after: latestAttempt(channel) };
        decisions.push({ type: 'command', key: `channelSend/${name}`, command: { type: 'channelSend', ...order } });
      }
      return decisions;
    });
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#channelMemories.clear();
    this.#scan = undefined;
  }

  #memoryOf(channel: Channel, nowMs: number, wallMs: number): ChannelMemory {
    const { sending, last, createdIndex } = channel;
    const step = attemptKey(channel);
    // Only the wall clock tells a new leader how much of a pause is over.
    const elapsedMs = sending === undefined ? Math.max(0, wallMs - (last?.atMs ?? wallMs)) : 0;
    const memory = this.#channelMemories.get(createdIndex) ?? {
      warnings: new LastingWarnings(),
      step,
      stepMs: nowMs - elapsedMs,
    };
    this.#channelMemories.set(createdIndex, memory);
    if (memory.step !== step) {
      memory.step = step;
      memory.stepMs = nowMs;
    }
    return memory;
  }

  /**
   * Starts a scan for warnings when one is due, or continues the current scan. Returns all warnings once the scan is
   * complete.
   */
  #scanWarnings(
    state: ClusterState,
    channels: readonly Channel[],
    nowMs: number,
    wallMs: number,
  ): Warning[] | undefined {
    if (this.#scan === undefined) {
      // Scan four times within the shortest delay of any channel.
      const quarterDelayMs = 250 * Math.min(...channels.map(({ settings }) => settings.afterSeconds));
      if (nowMs - this.#scanStartMs < Math.min(SCAN_MAX_MS, Math.max(SCAN_MIN_MS, quarterDelayMs))) return undefined;
      this.#scanStartMs = nowMs;
      this.#scan = { found: generalWarnings(state, wallMs), from: '' };
    }
    const scan = this.#scan;
    let left = VMS_PER_CALL;
    for (const vm of state.vms(scan.from)) {
      scan.from = vm.name;
      if (left-- === 0) return undefined;
      scan.found.push(...vmWarnings(state, vm, wallMs));
    }
    this.#scan = undefined;
    return scan.found;
  }
}
