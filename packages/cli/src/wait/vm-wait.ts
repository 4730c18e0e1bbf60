/** `--wait`: watches a VM until it reaches the state that the command asked for. */

import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { readText } from '../sdk/client/http.ts';
import { whileWaiting } from '../sdk/client/revocation.ts';
import { watch } from '../sdk/client/watch.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { type Progress, startProgress } from '../terminal/progress.ts';
import { orInterrupted, timedOut, type WaitStatus } from './early-end.ts';
import { reportKills } from './kills.ts';
import { checkGoal, type GoalState, stateText, type VmBaseline, type VmGoal } from './vm-goal.ts';

/** Lines of a log shown after a failure. */
const LOG_LINES = 40;
/** How long, in ms, to wait for a log that explains a failure. */
const LOG_MS = 3_000;

/** What is waited for. */
export interface VmWait {
  readonly goal: VmGoal;
  /** The VM as the change left it. */
  readonly vm: VmView;
  readonly deadline: Deadline;
}

/** Returns the two deadlines of a command that may wait: one for its request, and one for the whole command. */
export function waitDeadlines(
  context: Context,
  waits: boolean,
): { readonly request: Deadline; readonly whole: Deadline } {
  const whole = context.deadline(waits ? WAIT_TIMEOUT_MS : REQUEST_TIMEOUT_MS);
  return { request: context.timeoutMs === undefined ? context.requestDeadline() : whole, whole };
}

/**
 * Waits until the VM has reached its goal, and returns its last state (for a deleted VM, the last one seen). Rejects
 * with `CommandFailure` on a timeout, on a failure (with the end of the VM's log), or if a later change supersedes this
 * one.
 */
export async function waitForVm(context: Context, wait: VmWait): Promise<VmView> {
  const progress = startProgress(context.terminal.stderr, context.hidesProgress);
  const limit = wait.deadline.signal();
  const signal = AbortSignal.any([limit.signal, context.terminal.interrupted]);
  const poller = new VmPoller(context, wait, progress, signal);
  const vm = await orInterrupted(context, poller.run(), () => poller.waitStatus()).finally(() => {
    limit.stop();
    progress.stop();
  });
  if (wait.goal === 'gone' || vm.status.killed !== undefined) {
    await reportKills(context, new Set([vm.name]), wait.vm.modifiedIndex);
  }
  return vm;
}

/** With `waits`, waits for the boot of a VM that should run. Gives the latest state of the VM. */
export async function waitForBootIf(context: Context, waits: boolean | undefined, vm: VmView): Promise<VmView> {
  if (!waits || vm.power !== 'running') return vm;
  return await waitForVm(context, { goal: 'running', vm, deadline: context.deadline(WAIT_TIMEOUT_MS) });
}

/** Watches one VM until it reaches the goal of a wait. */
class VmPoller {
  readonly #context: Context;
  readonly #wait: VmWait;
  readonly #progress: Progress;
  readonly #signal: AbortSignal;
  readonly #baseline: VmBaseline;
  #last: VmView;

  constructor(context: Context, wait: VmWait, progress: Progress, signal: AbortSignal) {
    this.#context = context;
    this.#wait = wait;
    this.#progress = progress;
    this.#signal = signal;
    this.#baseline = wait.vm;
    this.#last = wait.vm;
  }

  async run(): Promise<VmView> {
    try {
      while (!this.#signal.aborted) {
        if (await this.#watchOnce()) return this.#last;
      }
    } catch (error) {
      throw whileWaiting(error);
    }
    throw timedOut(this.#wait.deadline, this.waitStatus());
  }

  /** The current status of the wait. */
  waitStatus(): WaitStatus {
    const { name, phase } = this.#last;
    return {
      what: `vm ${name} to be ${this.#wait.goal} (${stateText(this.#last)})`,
      show: `n3xctl vm show ${name}`,
      details: { phase },
    };
  }

  /**
   * Opens a watch, and checks the VM once it is open and after every relevant change. Returns true when the goal is
   * reached, and false when the watch must be reopened.
   */
  async #watchOnce(): Promise<boolean> {
    const { name } = this.#wait.vm;
    const changes = watch(this.#context.client, {
      query: { kinds: 'vm,host' },
      signal: this.#signal,
      reconnectMs: this.#wait.deadline.remainingMs(),
      onConnection: (connected) => {
        if (!connected) this.#progress.update(`${name}: connection to n3xd lost, looking for another`);
      },
    });
    let hasChecked = false;
    for await (const line of changes) {
      if (line.type === 'relist') return false;
      // Check after each bookmark, a line that only reports the index. It shows that the watch is open, perhaps on
      // another host, so the watch will report every change after this check.
      const isWatchOpen = line.type === 'bookmark' || !hasChecked;
      hasChecked = true;
      const isVmChange =
        (line.type === 'changed' || line.type === 'removed') && line.kind === 'vm' && line.name === name;
      // A VM becomes lost through a change of its host, without a change of its own.
      const isHostChange = line.type === 'changed' && line.kind === 'host' && line.name === this.#last.hostName;
      if ((isWatchOpen || isVmChange || isHostChange) && (await this.#check())) return true;
    }
    return false;
  }

  /** Reads the VM and compares it with the goal. Gives true when the goal is reached. */
  async #check(): Promise<boolean> {
    const { goal, deadline } = this.#wait;
    const { name } = this.#wait.vm;
    let state: GoalState;
    try {
      const vm = await this.#context.call('getVm', {
        deadline: deadline.passed ? new Deadline(1) : deadline,
        signal: this.#context.terminal.interrupted,
        params: { name },
        query: { consistency: 'linearizable' },
      });
      if (vm.uid === this.#baseline.uid) this.#last = vm;
      state = checkGoal(goal, this.#baseline, vm);
    } catch (error) {
      if (error instanceof N3xError && error.code === ERROR_CODES.notFound) {
        if (goal === 'gone' || (goal === 'stopped' && this.#baseline.deleting === true)) return true;
        throw new CommandFailure(ERROR_CODES.notFound, `vm ${name} was deleted by someone else`, { cause: error });
      }
      // `run` reports the timeout, with the VM's state.
      if (error instanceof N3xError && error.code === ERROR_CODES.timeout && deadline.passed) return false;
      throw error;
    }
    switch (state.type) {
      case 'reached':
        return true;
      case 'waiting':
        this.#progress.update(`${name}: ${state.text}`);
        return false;
      case 'overtaken':
        throw new CommandFailure(ERROR_CODES.conflict, `stopped waiting for vm ${name}: ${state.text}`);
      case 'ignored':
        throw new CommandFailure(ERROR_CODES.driver, `vm ${name} has not stopped: ${state.text}`, {
          details: { phase: this.#last.phase, reason: this.#last.status.reason },
          hint: `n3xctl vm logs ${name} shows whether its shutdown has begun`,
        });
      case 'failed': {
        const retryNote = this.#last.phase === 'failed' ? 'n3x tries again automatically; ' : '';
        const why = goal === 'updated' ? await this.#rollbackReason() : undefined;
        if (why !== undefined) {
          throw new CommandFailure(ERROR_CODES.driver, `vm ${name} failed: ${state.text}: ${why}`, {
            details: { phase: this.#last.phase, reason: this.#last.status.reason },
            hint: `n3xctl vm history ${name}; n3xctl vm logs ${name} --build`,
          });
        }
        throw new CommandFailure(ERROR_CODES.driver, `vm ${name} failed: ${state.text}`, {
          ...(await this.#logTail(state.log)),
          details: { phase: this.#last.phase, reason: this.#last.status.reason },
          hint: `${retryNote}n3xctl vm logs ${name}${state.log === 'build' ? ' --build' : ''}`,
        });
      }
    }
  }

  /** Looks up why the requested build was rolled back. Undefined if it was not, or if the reason cannot be read. */
  async #rollbackReason(): Promise<string | undefined> {
    const requestedGeneration = this.#baseline.revision?.generation;
    if (requestedGeneration === undefined || this.#last.revision?.restores === undefined) return undefined;
    try {
      const { items } = await this.#context.call('getVmHistory', {
        deadline: new Deadline(LOG_MS),
        params: { name: this.#wait.vm.name },
        query: {},
      });
      return items.find(({ generation }) => generation === requestedGeneration)?.message;
    } catch (error) {
      if (error instanceof N3xError || error instanceof ConnectionError) return undefined;
      throw error;
    }
  }

  /** The end of the log that explains a failure. Empty if it cannot be read. */
  async #logTail(kind: 'build' | 'console'): Promise<{ log?: string }> {
    try {
      const answer = await this.#context.client.stream('getVmLogs', {
        params: { name: this.#wait.vm.name },
        query: { kind, lines: LOG_LINES },
        signal: AbortSignal.timeout(LOG_MS),
        openMs: LOG_MS,
      });
      return { log: await readText(answer) };
    } catch (error) {
      // An unreadable log must not hide the failure itself.
      if (error instanceof N3xError || error instanceof ConnectionError) return {};
      throw error;
    }
  }
}
