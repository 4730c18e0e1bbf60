/**
 * The leader's controller of notifications. It puts lasting warnings and their ends into the queues of the channels, and
 * tells one server at a time to send a queue. Both go through the log, so a new leader continues where the last one stopped.
 */
import { type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import { latestAttempt } from '../machine/channel/kind.ts';
import { servers } from '../machine/secret/readers.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { AT_ONCE } from '../machine/warning/losses.ts';
import { generalWarnings, vmWarnings } from '../machine/warning/warnings.ts';
import { type Channel, hasTest } from '../model/channel/channel.ts';
import type { Warning } from '../model/warning/warning.ts';
import type { Decision, LeaderView } from './decision.ts';
import { LastingWarnings } from './lasting-warnings.ts';

/** Time in ms after which an attempt without a result goes to another host. It is twice the limit of the driver. */
export const TAKE_OVER_MS = 30_000;
/** The delays after failed attempts. */
const RETRIES: BackoffLimits = [5_000, 15 * 60_000];
/** The shortest and the longest time in ms between the starts of two looks at all warnings. */
const LOOK_MIN_MS = 500;
const LOOK_MAX_MS = 5_000;
/** Maximum number of VMs that one call looks at. A look continues in the next call. */
const VMS_PER_CALL = 500;

type View = Pick<LeaderView, 'selfId' | 'wallMs'>;

/** What the leader remembers of one channel. */
interface Memory {
  readonly warnings: LastingWarnings;
  /** The last step of its attempts, and the monotonic time of that step. */
  step: string;
  stepMs: number;
}

function stepOf(channel: Channel): string {
  return `${latestAttempt(channel)}/${channel.sending === undefined}`;
}

/** Time in ms from the last step of a channel to its next attempt. */
function pauseMs({ sending, last, queue, settings }: Channel): number {
  if (sending !== undefined) return TAKE_OVER_MS;
  if (last === undefined || hasTest(queue)) return 0;
  if (
    last.failure === undefined &&
    queue.some(({ event, warning }) => event === 'began' && warning !== undefined && AT_ONCE.has(warning.code))
  )
    return 0;
  return last.failure === undefined ? settings.afterSeconds * 1000 : backoffDelay(last.failures, RETRIES);
}

/** The leader sends. After a failure the servers take turns, because only one of them may lack a file or a route. */
function senderOf(state: ClusterState, { sending, last, queue }: Channel, selfId: number): number {
  if (sending !== undefined || last?.failure === undefined || hasTest(queue)) return selfId;
  const others = servers(state).filter(({ id, reachable }) => reachable && id !== selfId);
  return others[(last.failures % (others.length + 1)) - 1]?.id ?? selfId;
}

/** The controller. Without channels it does nothing. */
export class ChannelControl {
  /** By the index that created the channel. */
  readonly #memories = new Map<number, Memory>();
  /** The look in progress, with the name of its next VM. */
  #look: { readonly found: Warning[]; from: string } | undefined;
  #lookMs = Number.NEGATIVE_INFINITY;

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, view: View): Decision[] {
    if (state.table('channel').size + this.#memories.size === 0) return [];
    const channels = [...state.table('channel').all()];
    for (const index of this.#memories.keys()) {
      if (!channels.some(({ createdIndex }) => createdIndex === index)) this.#memories.delete(index);
    }
    if (channels.length === 0) {
      this.clear();
      return [];
    }
    const found = this.#warnings(state, channels, nowMs, view.wallMs);
    return channels.flatMap((channel): Decision[] => {
      const { name, queue } = channel;
      const memory = this.#memoryOf(channel, nowMs, view.wallMs);
      const decisions: Decision[] = [];
      const news = found && memory.warnings.look(state, channel, found, nowMs);
      if (news !== undefined && news.began.length + news.ended.length > 0) {
        decisions.push({
          type: 'command',
          key: `channelNote/${name}`,
          command: { type: 'channelNote', name, ...news },
        });
      }
      if (queue.length > 0 && nowMs - memory.stepMs >= pauseMs(channel)) {
        const order = { name, hostId: senderOf(state, channel, view.selfId), after: latestAttempt(channel) };
        decisions.push({ type: 'command', key: `channelSend/${name}`, command: { type: 'channelSend', ...order } });
      }
      return decisions;
    });
  }

  /** Forgets what it knew as leader. */
  clear(): void {
    this.#memories.clear();
    this.#look = undefined;
  }

  #memoryOf(channel: Channel, nowMs: number, wallMs: number): Memory {
    const { sending, last, createdIndex } = channel;
    const step = stepOf(channel);
    // Only the wall clock tells a new leader how much of a pause is over.
    const pastMs = sending === undefined ? Math.max(0, wallMs - (last?.atMs ?? wallMs)) : 0;
    const memory = this.#memories.get(createdIndex) ?? {
      warnings: new LastingWarnings(),
      step,
      stepMs: nowMs - pastMs,
    };
    this.#memories.set(createdIndex, memory);
    if (memory.step !== step) {
      memory.step = step;
      memory.stepMs = nowMs;
    }
    return memory;
  }

  /** Continues the look. Returns all warnings when it is complete. */
  #warnings(state: ClusterState, channels: readonly Channel[], nowMs: number, wallMs: number): Warning[] | undefined {
    if (this.#look === undefined) {
      const quarterMs = 250 * Math.min(...channels.map(({ settings }) => settings.afterSeconds));
      if (nowMs - this.#lookMs < Math.min(LOOK_MAX_MS, Math.max(LOOK_MIN_MS, quarterMs))) return undefined;
      this.#lookMs = nowMs;
      this.#look = { found: generalWarnings(state, wallMs), from: '' };
    }
    const look = this.#look;
    let left = VMS_PER_CALL;
    for (const vm of state.vms(look.from)) {
      look.from = vm.name;
      if (left-- === 0) return undefined;
      look.found.push(...vmWarnings(state, vm, wallMs));
    }
    this.#look = undefined;
    return look.found;
  }
}
