/** `host reboot`: reboots a host, and reports what happens to its VMs. */

import type { HostPowerView } from '@n3x/core/api/power-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { isHostBound } from '@n3x/core/model/volume/vm-data';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { CommandFailure, Interrupted, reportOf } from '../../output/error-report.ts';
import { freezesSoon, KILLED_FROZEN } from '../../output/frozen-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitForDrain } from '../../wait/drain-wait.ts';
import { isTransient, pollWithProgress } from '../../wait/poll.ts';

/** Maximum number of VMs named in one note. */
const SHOWN_VMS = 8;

/** Flags of a reboot. */
export interface RebootOptions {
  readonly force?: true;
  readonly drain?: true;
  /** False with `--no-wait`. */
  readonly wait?: boolean;
}

/** A reboot with `--force` must also work without a quorum. */
const query = { consistency: 'stale' } as const;

/** `host reboot NAME [--drain] [--force] [--no-wait]`. */
export async function reboot(context: Context, args: readonly string[], options: RebootOptions): Promise<void> {
  context.refuseStale();
  const name = args[0] ?? '';
  const force = options.force === true;
  if (options.drain && options.wait === false) {
    throw new UsageError('--drain must wait for the host, to undrain it: leave out --no-wait');
  }
  const { client } = context;
  const params = { name };
  const request = () => ({ deadline: context.requestDeadline(), params });
  // A `problem` makes the reboot impossible. An `obstacle` yields to `--force`.
  const { bootId, problem, obstacle } = await powerOf(context, name);
  if (problem !== null) throw new CommandFailure(ERROR_CODES.refused, `host ${name} ${printable(problem)}`);
  if (obstacle !== null && !force) {
    throw new CommandFailure(ERROR_CODES.refused, `${obstacle}; try again later, or add --force`);
  }
  const runsOnThatHost = context.localSockets !== undefined && (await context.call('getLocal')).name === name;
  if (options.drain && runsOnThatHost) {
    throw new UsageError(`this command would end with ${name}, and could not undrain it: run this on another host`);
  }
  const shouldUndrain = options.drain === true && (await drain(context, name));
  const failBeforeReboot = (error: unknown): never => {
    throw options.drain ? notRebooted(context, name, error) : error;
  };
  const { fates, losses } = await rebootNotes(context, name).catch(failBeforeReboot);
  const answer = await client.call('rebootHost', { ...request(), body: { force, bootId } }).catch((error: unknown) => {
    // Only a refusal proves that the host does not reboot. After any other error, it may have received the request.
    if (isRefusal(error)) failBeforeReboot(error);
    throw error;
  });
  context.warn(losses);
  for (const fate of answer.changed ? fates : [`host ${name} is already shutting down`]) context.tell(fate);
  const waits = options.wait !== false && !runsOnThatHost;
  if (waits) await waitForBoot(context, name, bootId);
  if (shouldUndrain) await client.call('undrainHost', request());
  const outcomeText = waits ? `rebooted${shouldUndrain ? ' and undrained' : ''}` : 'reboots now';
  await context.show({ ...answer, back: waits }, { names: [name], text: () => `host ${name}: ${outcomeText}\n` });
}

function isRefusal(error: unknown): boolean {
  return error instanceof N3xError && error.code === ERROR_CODES.refused;
}

/**
 * Asks the host whether it can reboot. If it is silent after an orderly shutdown, which `shutdownIndex` records, the
 * error says so.
 */
async function powerOf(context: Context, name: string): Promise<HostPowerView> {
  const params = { name };
  try {
    return await context.call('getHostPower', { params });
  } catch (error) {
    if (!(error instanceof N3xError) || !isTransient(error)) throw error;
    // Without an answer, the first error says enough.
    const host = await context.call('getHost', { params, query }).catch(() => undefined);
    if (host?.shutdownIndex === undefined) throw error;
    throw new CommandFailure(error.code, `host ${name} is already shutting down, or off`, {
      hint: `wait for its boot, or power it on; see: n3xctl host show ${name}`,
    });
  }
}

/** Whether the VM's own settings keep it on its host during a drain. */
function staysOnHost(vm: VmView): boolean {
  const { host, strategy } = vm.spec.placement;
  if (host === vm.hostName || (host === undefined && strategy === 'manual')) return true;
  // Data that cannot move binds a VM too.
  return vm.spec.failover === 'stay' || isHostBound(vm);
}

/**
 * Moves away all VMs that can move. Returns true if the host was not cordoned before, and so should be undrained
 * afterwards.
 */
async function drain(context: Context, name: string): Promise<boolean> {
  const params = { name };
  try {
    const wasUncordoned = (await context.call('getHost', { params })).cordonedSinceMs === undefined;
    await context.call('drainHost', { params, body: {} });
    if (wasUncordoned)
      context.tell(`if this command ends early, ${name} gets no VMs until "n3xctl host undrain ${name}"`);
    await waitForDrain(context, name, context.deadline(WAIT_TIMEOUT_MS)).catch(async (error: unknown) => {
      // A drain that cannot finish is fine if only VMs that must stay are left.
      if (!isRefusal(error)) throw error;
      const { items } = await context.call('listVms');
      if (!items.every((vm) => vm.hostName !== name || staysOnHost(vm))) throw error;
    });
    return wasUncordoned;
  } catch (error) {
    throw notRebooted(context, name, error);
  }
}

/** Builds the error for a `--drain` that ends before the reboot, with a hint on how to continue. */
function notRebooted(context: Context, name: string, error: unknown): unknown {
  const { message, log, details } = reportOf(error);
  const text = `host ${name} was not rebooted: ${message}`;
  const hint = `repeat this command to go on, or leave out --drain to shut the remaining VMs down; "n3xctl host undrain ${name}" ends the drain`;
  if (error instanceof Interrupted) return new Interrupted(text, hint);
  if (error instanceof N3xError) {
    return new CommandFailure(error.code, text, { hint, details: { ...details }, ...(log && { log }) });
  }
  context.warn([`host ${name} was not rebooted: ${hint}`]);
  return error;
}

/**
 * Returns notes on what the reboot means for the VMs that should run on the host. `losses` has the note on frozen
 * guests, which cannot shut down.
 */
async function rebootNotes(context: Context, name: string): Promise<{ fates: string[]; losses: string[] }> {
  const { leader, local, quorum, hosts } = await context.call('getCluster', { query });
  const { items } = await context.call('listVms', { query });
  const vmsOnHost = items.filter(({ hostName, power }) => hostName === name && power === 'running');
  const hasQuorum = leader !== null && quorum.reachable >= quorum.needed;
  const isVoter = hosts.some((host) => host.name === name && host.membership === 'voter');
  // A sole voter hands its vote to another host.
  const keepsQuorum = hasQuorum && (!isVoter || quorum.voters === 1 || quorum.reachable > quorum.needed);
  const outcomeOf = (vm: VmView): string => {
    if (freezesSoon(vm, local, hasQuorum)) return KILLED_FROZEN;
    // A VM with an unmirrored volume waits for its host, because only a mirror has every write. A replica does not.
    const hasUnmirroredData = vm.volumes?.some(({ mirror }) => mirror === undefined) === true;
    if (vm.failover === 'stay' || hasUnmirroredData || vm.spec.placement.host === name) {
      return `these VMs shut down, and wait for ${name}`;
    }
    return `these VMs shut down, and ${keepsQuorum ? 'then start on another host if one has capacity' : 'wait for a quorum'}`;
  };
  const notes = { fates: [] as string[], losses: [] as string[] };
  for (const [fate, vms] of Map.groupBy(vmsOnHost, outcomeOf)) {
    const names = vms.map((vm) => vm.name);
    notes[fate === KILLED_FROZEN ? 'losses' : 'fates'].push(`${fate}: ${firstFew(names, SHOWN_VMS)}`);
  }
  return notes;
}

/** Waits until the host has booted again, and the cluster knows that it is back. */
async function waitForBoot(context: Context, name: string, formerBootId: string): Promise<void> {
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  let step = 'to shut down';
  const waitStatus = () => ({ what: `host ${name} ${step}`, show: `n3xctl host show ${name}` });
  await pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, params: { name }, signal: context.terminal.interrupted };
    const { reachable, shutdownIndex } = await context.call('getHost', { ...request });
    if (!reachable) step = 'to come back';
    if (!reachable || shutdownIndex !== undefined) return undefined;
    return (await context.call('getHostPower', request)).bootId === formerBootId ? undefined : true;
  });
}
