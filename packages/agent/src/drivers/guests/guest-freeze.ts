/** Freezes the file systems of a guest through its agent. */
import { describeError } from '@n3x/core/base/errors';
import { AgentFailure, ANSWER_TIMEOUT_MS, type GuestAgent } from '../guest-agent/client.ts';
import { withAgentNow } from '../guest-agent/port.ts';
import { CommandRefused, commandText } from '../qmp/request.ts';
import type { RunningGuest } from './running-guests.ts';
import { startGuard } from './undo-guard.ts';

/** Longest freeze in ms. A guest that n3x configures also thaws itself, after a longer time. */
export const FREEZE_LIMIT_MS = 50_000;
/**
 * Time in ms for the first answer. The agent may first have to finish a command of the call that the freeze
 * interrupted.
 */
const FIRST_ANSWER_TIMEOUT_MS = 10_000;
const THAW = 'guest-fsfreeze-thaw';
/** The thaw request for the undo guard: a process that sends it if n3xd dies or the time limit passes. */
const UNDO = { request: commandText(THAW, 'n3x-undo'), answer: 'n3x-undo' };

/** The outcome of a freeze. */
export interface Freeze {
  readonly frozenMs: number;
  /** Why the file systems were not frozen all the time. */
  readonly problem?: string;
  /** Set if the guest has no agent, or one whose owner has turned freezing off. */
  readonly isUnable?: true;
}

/** The guest cannot freeze, however often it is asked. */
class CannotFreeze extends Error {}

function isUnable(error: unknown): boolean {
  if (error instanceof AgentFailure) return error.code === 'NoPort' || error.code === 'NoAgent';
  return error instanceof CannotFreeze || isTurnedOff(error);
}

/** qemu-ga answers so for a command that its configuration blocks. */
function isTurnedOff(error: unknown): boolean {
  return error instanceof CommandRefused && error.errorClass === 'CommandNotFound';
}

/** Runs `work` with the agent, after it has thawed what an earlier attempt left frozen. */
async function withThawed<T>(guest: RunningGuest, work: (agent: GuestAgent) => Promise<T>): Promise<T> {
  if (guest.hypervisor !== 'qemu')
    throw new CannotFreeze(`n3x reaches a guest agent only on qemu, not on ${guest.hypervisor}`);
  return await withAgentNow(guest, FIRST_ANSWER_TIMEOUT_MS, async (agent) => {
    if ((await agent.execute('guest-fsfreeze-status')) === 'frozen') await agent.execute(THAW);
    return await work(agent);
  });
}

/**
 * Freezes the file systems, runs `work` and thaws them. Rejects without running `work` if the guest does not freeze.
 */
async function freezeFor(
  guest: RunningGuest,
  agent: GuestAgent,
  work: () => Promise<void>,
  limitMs: number,
): Promise<Freeze> {
  // Record the freeze on disk, so that the next n3xd can undo it.
  await guest.note('frozen', true);
  const guard = await startGuard(agent.lines, UNDO, limitMs);
  const began = performance.now();
  const frozenCount = await agent
    .execute('guest-fsfreeze-freeze', undefined, Math.min(ANSWER_TIMEOUT_MS, limitMs))
    .catch(async (error: unknown) => {
      // An agent that refuses has thawed what it had frozen. A freeze without an answer may still happen, and the
      // guard's thaw request then follows it.
      const isRefused = error instanceof CommandRefused;
      guard.end(isRefused);
      if (isRefused) await guest.note('frozen', false);
      throw isTurnedOff(error) ? error : new Error(`the guest did not freeze (${describeError(error)})`);
    });
  let thawedCount: number | undefined;
  let wasInTime = false;
  try {
    if (frozenCount <= 0) throw new CannotFreeze('the guest has no file system that can be frozen');
    await work();
    wasInTime = guard.isWaiting();
  } finally {
    thawedCount = await agent.execute(THAW).catch(() => undefined);
    guard.end(thawedCount !== undefined);
    if (thawedCount !== undefined) await guest.note('frozen', false);
  }
  const frozenMs = performance.now() - began;
  if (thawedCount === undefined) return { frozenMs, problem: 'qemu-ga did not confirm that the guest stayed frozen' };
  // The agent counts the file systems that were still frozen.
  const stayedFrozen = wasInTime && thawedCount >= frozenCount;
  return stayedFrozen ? { frozenMs } : { frozenMs, problem: 'the guest was thawed before the snapshot was done' };
}

/**
 * Runs `work` once, with the guest's file systems frozen if that is possible. They are thawed after `limitMs` at the
 * latest, even if n3xd dies. Rejects only if `work` does.
 */
export async function whileFrozen(guest: RunningGuest, work: () => Promise<void>, limitMs: number): Promise<Freeze> {
  let hasBegun = false;
  const begin = (): Promise<void> => {
    hasBegun = true;
    return work();
  };
  try {
    return await withThawed(guest, (agent) => freezeFor(guest, agent, begin, limitMs));
  } catch (error) {
    if (hasBegun) throw error;
    await work();
    return { frozenMs: 0, problem: describeError(error), ...(isUnable(error) && { isUnable: true }) };
  }
}

/** Thaws a guest that an earlier n3xd has frozen. */
export function thawGuest(guest: RunningGuest): Promise<void> {
  return withThawed(guest, async () => undefined);
}
