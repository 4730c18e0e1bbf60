/** Freezes the file systems of a guest through qemu-ga, on a serial port of QEMU (qemu-ga-ref(7)). */
import { describeError } from '@n3x/core/base/errors';
import { AGENT_PORT } from '@n3x/core/guest/volume-care';
import { LineSocket } from '../qmp/line-socket.ts';
import { pathOf, valuesOf } from '../qmp/process-arguments.ts';
import { commandText, request } from '../qmp/request.ts';
import type { RunningGuest } from './running-guests.ts';
import { type Guard, startGuard } from './undo-guard.ts';

/** Longest freeze in ms. The timer inside a guest that n3x configures is longer. */
export const FREEZE_LIMIT_MS = 50_000;
/** Time in ms for the first answer. Without an agent, none comes. */
const PING_MS = 5_000;
/** Time in ms to freeze or thaw. */
const ANSWER_MS = 15_000;
/** The port of the flakes that n3x writes, and the usual one. */
const PORTS = [AGENT_PORT, 'org.qemu.guest_agent.0'];
const THAW = 'guest-fsfreeze-thaw';

/** How a freeze went. */
export interface Freeze {
  readonly frozenMs: number;
  /** Why the file systems were not frozen all the time. */
  readonly problem?: string;
}

/** The value of `key` in an option of QEMU, such as `socket,id=a,path=b`. */
function optionOf(option: string, key: string): string | undefined {
  return option
    .split(',')
    .find((part) => part.startsWith(`${key}=`))
    ?.slice(key.length + 1);
}

async function agentSocket(pid: number): Promise<string | undefined> {
  const [devices, chardevs] = [await valuesOf(pid, '-device'), await valuesOf(pid, '-chardev')];
  const [port] = PORTS.flatMap((name) => devices.filter((device) => optionOf(device, 'name') === name));
  const chardev = port && chardevs.find((one) => optionOf(one, 'id') === optionOf(port, 'chardev'));
  const path = chardev && optionOf(chardev, 'path');
  return path ? pathOf(pid, path) : undefined;
}

/** Connects to the agent, and thaws what an earlier attempt left frozen. */
async function connectAgent({ pid, hypervisor }: RunningGuest): Promise<LineSocket> {
  if (hypervisor !== 'qemu') throw new Error(`n3x reaches a guest agent only on qemu, not on ${hypervisor}`);
  const path = await agentSocket(pid);
  if (path === undefined) throw new Error('its runner has no port for qemu-ga');
  const conversation = await LineSocket.open(path);
  try {
    const status = await request(conversation, 'guest-fsfreeze-status', PING_MS).catch((error: unknown) => {
      throw new Error(`qemu-ga in the guest does not answer (${describeError(error)})`);
    });
    if (status === 'frozen') await request(conversation, THAW, ANSWER_MS);
    return conversation;
  } catch (error) {
    conversation.close();
    throw error;
  }
}

/**
 * Runs `work` once, with the guest's file systems frozen if that is possible. They are thawed after `limitMs` at the
 * latest, even if n3xd dies. Rejects only if `work` does.
 */
export async function whileFrozen(guest: RunningGuest, work: () => Promise<void>, limitMs: number): Promise<Freeze> {
  let conversation: LineSocket | undefined;
  let guard: Guard | undefined;
  let frozen: unknown;
  let began = 0;
  try {
    conversation = await connectAgent(guest);
    await guest.note('frozen', true);
    guard = await startGuard(conversation, { request: commandText(THAW, 'n3x-undo'), answer: 'n3x-undo' }, limitMs);
    began = performance.now();
    frozen = await request(conversation, 'guest-fsfreeze-freeze', Math.min(ANSWER_MS, limitMs)).catch(
      (error: unknown) => {
        throw new Error(`the guest did not freeze (${describeError(error)})`);
      },
    );
    if (typeof frozen !== 'number' || frozen === 0) throw new Error('the guest has no file system that can be frozen');
  } catch (error) {
    // A freeze that is late still happens. The guard's request follows it.
    guard?.end(false);
    conversation?.close();
    await work();
    return { frozenMs: 0, problem: describeError(error) };
  }
  let thawed: unknown;
  let wasInTime = false;
  try {
    await work();
    wasInTime = guard.isWaiting();
  } finally {
    thawed = await request(conversation, THAW, ANSWER_MS).catch(() => undefined);
    guard.end(thawed !== undefined);
    conversation.close();
    if (thawed !== undefined) await guest.note('frozen', false);
  }
  const frozenMs = performance.now() - began;
  if (thawed === undefined) return { frozenMs, problem: 'qemu-ga did not confirm that the guest stayed frozen' };
  // The agent counts the file systems that were still frozen.
  const stayed = wasInTime && typeof thawed === 'number' && thawed >= frozen;
  return stayed ? { frozenMs } : { frozenMs, problem: 'the guest was thawed before the snapshot was done' };
}

/** Thaws a guest that an earlier n3xd has frozen. */
export async function thawGuest(guest: RunningGuest): Promise<void> {
  (await connectAgent(guest)).close();
}
