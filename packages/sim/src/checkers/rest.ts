/** Checks that rest is free, and that nothing is lost by it (`docs/internals/decisions/rest.md`). */
import { WORK_MISSED } from '@n3x/core/host/worker';
import type { NodeId } from '@n3x/core/raft/types';
import type { RunOptions } from '../run-types.ts';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const NO_WORK_MISSED = rule('no-work-missed', {
  summary: 'work that a host skips as needless would have had no effect',
  promise: 'A simulated host also does the work that a real one skips. That work neither acts nor reports.',
  broken:
    'A worker or a VM counted as resting, but its reconciler had something to do. Look for an input or a time that its step reads, and its test for rest does not.',
  shows: ['applies'],
});

export const REST_IS_FREE = rule('rest-is-free', {
  summary: 'a cluster without work or faults keeps its leader, and needs few ticks and messages',
  broken:
    'A host kept ticking or speaking although nothing happened, or it slept for so long that another one campaigned. Look at what it sends, and at what keeps its loop from resting.',
  shows: ['heartbeats', 'votes'],
});

/** Time in ms over which a host's ticks and messages are counted. */
const WINDOW_MS = 10_000;
/** Time in ms after a change of the state before the first window begins. */
const SETTLE_MS = 3_000;
/** The limits per second. A loop that never rests has 20 ticks, and more than 20 messages for each follower. */
const PER_SECOND = { ticksAlone: 2, ticks: 10, messagesToPeer: 10 };

/** Whether a run has neither faults nor writes. */
export function isAtRest({ profile, workload, faults = [] }: RunOptions): boolean {
  return profile.name === 'calm' && workload.name === 'idle' && faults.length === 0;
}

/** What one host has done since its state last changed, or since its last window. */
interface Window {
  readonly sinceMs: number;
  readonly index: number;
  readonly isSettling: boolean;
  ticks: number;
  readonly messages: Map<NodeId, number>;
}

/** For worlds without faults. It judges each host whenever its state has stayed the same for a window. */
export class RestChecker implements WorldObserver {
  /** The number of windows that were judged. */
  windows = 0;
  readonly #open = new Map<NodeId, Window>();

  sending(host: ObservedHost, to: NodeId): void {
    const messages = this.#open.get(host.id)?.messages;
    messages?.set(to, (messages.get(to) ?? 0) + 1);
  }

  ticked({ id, name, loop, clock }: ObservedHost): void {
    if (loop === undefined) return;
    if (loop.status.role !== 'leader' && loop.status.role !== 'follower' && loop.state.hostCount > 1)
      throw new Violation(REST_IS_FREE, `${name} campaigns, although nothing has failed`);
    const { index, hostCount } = loop.state;
    const window = this.#open.get(id);
    if (window?.index === index) {
      window.ticks++;
      if (clock.wallMs - window.sinceMs < (window.isSettling ? SETTLE_MS : WINDOW_MS)) return;
      if (!window.isSettling) this.#judge(name, window, hostCount);
    }
    const isSettling = window?.index !== index;
    this.#open.set(id, { sinceMs: clock.wallMs, index, isSettling, ticks: 0, messages: new Map() });
  }

  #judge(name: string, { ticks, messages }: Window, hostCount: number): void {
    this.windows++;
    const check = (count: number, what: string, perSecond: number): void => {
      if (count > (perSecond * WINDOW_MS) / 1_000)
        throw new Violation(REST_IS_FREE, `${name} needs ${count} ${what} in ${WINDOW_MS / 1_000} s at rest`);
    };
    check(ticks, 'ticks', hostCount === 1 ? PER_SECOND.ticksAlone : PER_SECOND.ticks);
    for (const [to, count] of messages) check(count, `messages to host ${to}`, PER_SECOND.messagesToPeer);
  }
}

/** Ends the run when a host says that it would have missed work. */
export class MissedWorkChecker implements WorldObserver {
  logged(host: ObservedHost, event: string, fields: object | undefined): void {
    if (event === WORK_MISSED)
      throw new Violation(NO_WORK_MISSED, `${host.name} would have missed work: ${JSON.stringify(fields)}`);
  }
}
