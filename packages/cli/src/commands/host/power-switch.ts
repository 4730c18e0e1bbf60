/** Switches the power of a host by Wake-on-LAN or IPMI. */
import type { RouteResult } from '@n3x/core/api/routes';
import { agree } from '../../invocation/consent.ts';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { isTransient, pollWithProgress } from '../../wait/poll.ts';

/** Time limit in ms for asking a host for its boot id. */
const BOOT_ID_MS = 3_000;
/** All reads must work without a quorum. */
const query = { consistency: 'stale' } as const;

type Answer = RouteResult<'cycleHost'>;

export interface PowerOptions {
  readonly pxe?: 'uefi' | 'bios';
  readonly force?: true;
  readonly yes?: true;
  readonly wait?: boolean;
}

/**
 * Returns the options of a power request. It is pinned to one host, so that a slow BMC (the management controller that
 * IPMI talks to) does not get the same command again from a second host.
 */
function requestFor(name: string) {
  return { params: { name }, pinned: true };
}

/** `host power NAME on|off|cycle|status`. */
export async function power(context: Context, args: readonly string[], options: PowerOptions): Promise<void> {
  const [name = '', action = ''] = args;
  const cutsPower = action === 'off' || action === 'cycle';
  checkFlags(action, options);
  if (action !== 'status') context.refuseStale();
  // This also finds a host that answers, before a request is pinned to it.
  const { powerMethod } = await context.call('getHost', { params: { name }, query });
  if (action === 'status') return await status(context, name);
  if (cutsPower && powerMethod?.type === 'ipmi') {
    const warning = `This cuts the power of host ${name} without a shutdown. The host and its VMs lose all unsaved data.`;
    await agree(context, warning, name, options.yes === true);
  }
  const waits = options.wait === true;
  const formerBoot = waits && action === 'cycle' ? await bootIdOf(context, name) : undefined;
  const answer = await send(context, name, action, options);
  if (waits) await (action === 'off' ? waitUntilOff(context, name) : waitUntilBack(context, answer, formerBoot));
  await context.show(answer, { names: [name], text: () => `host ${name}: ${resultText(answer, action, waits)}\n` });
}

function checkFlags(action: string, { pxe, force, wait }: PowerOptions): void {
  if (pxe && action !== 'on' && action !== 'cycle') throw new UsageError('--pxe goes with "on" and "cycle"');
  if (force && action !== 'off' && action !== 'cycle') throw new UsageError('--force goes with "off" and "cycle"');
  if (wait && action === 'status') throw new UsageError('--wait goes with "on", "off" and "cycle"');
}

function send(context: Context, name: string, action: string, { pxe, force }: PowerOptions): Promise<Answer> {
  const request = requestFor(name);
  if (action === 'on') return context.call('switchHostOn', { ...request, body: { pxe } });
  if (action === 'off') return context.call('switchHostOff', { ...request, body: { force } });
  return context.call('cycleHost', { ...request, body: { force, pxe } });
}

function resultText({ method, from, changed }: Answer, action: string, hasWaited: boolean): string {
  if (hasWaited && action !== 'off') return 'is up';
  if (method === 'wol') return `${from} has sent the Wake-on-LAN packet`;
  if (!changed) return `is ${action} already`;
  return action === 'cycle' ? 'power cycled' : `switched ${action}`;
}

async function status(context: Context, name: string): Promise<void> {
  const answer = await context.call('getPowerSwitch', requestFor(name));
  const texts = {
    on: answer.reachable ? 'on' : 'on, but its n3xd is unreachable',
    off: 'off',
    unknown: 'unknown: its n3xd is unreachable, and Wake-on-LAN cannot read the power',
  };
  await context.show(answer, { names: [name], text: () => `host ${name}: ${texts[answer.power]}\n` });
}

/** The id of the host's current boot; undefined if it does not answer. */
async function bootIdOf(context: Context, name: string): Promise<string | undefined> {
  try {
    const request = { params: { name }, deadline: new Deadline(BOOT_ID_MS), signal: context.terminal.interrupted };
    return (await context.call('getHostPower', request)).bootId;
  } catch (error) {
    if (isTransient(error) && !context.terminal.interrupted.aborted) return undefined;
    throw error;
  }
}

async function waitUntilOff(context: Context, name: string): Promise<void> {
  const waitStatus = () => ({ what: `host ${name} to go off`, show: `n3xctl host power ${name} status` });
  await pollWithProgress(context, context.deadline(WAIT_TIMEOUT_MS), waitStatus, async () => {
    const request = { ...requestFor(name), signal: context.terminal.interrupted };
    return (await context.call('getPowerSwitch', request)).power === 'off' || undefined;
  });
}

async function waitUntilBack(context: Context, { host: name, method }: Answer, formerBoot?: string): Promise<void> {
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  const waitStatus = () => ({ what: `host ${name} to come back`, show: `n3xctl host power ${name} status` });
  await pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, params: { name }, query, signal: context.terminal.interrupted };
    const { reachable, shutdownIndex } = await context.call('getHost', request);
    // `shutdownIndex` is set from the host's announced shutdown until it is back.
    if (!reachable || shutdownIndex !== undefined) return undefined;
    // With Wake-on-LAN, do not ask for the boot id. The answering host may be an agent, which can wake a host but may
    // not query it.
    if (method === 'wol') return true;
    // After a power cut, a host counts as reachable for a few more seconds.
    const boot = await bootIdOf(context, name);
    return (boot !== undefined && boot !== formerBoot) || undefined;
  });
}
