/** Reboots a host, and says what becomes of its VMs. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { UsageError } from '../../arguments/usage-error.ts';
import { type Context, WAIT_TIMEOUT_MS } from '../../context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { printable } from '../../output/table.ts';
import { waitForDrain } from '../../wait/drain-wait.ts';
import { follow } from '../../wait/poll.ts';

/** VMs named in one note. */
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
  const [name, force] = [args[0] ?? '', options.force === true];
  if (options.drain && options.wait === false) {
    throw new UsageError('--drain must wait for the host, to undrain it: leave out --no-wait');
  }
  const { client } = context;
  const params = { name };
  const request = () => ({ deadline: context.requestDeadline(), params });
  const { bootId, problem, obstacle } = await client.call('getHostPower', request());
  if (problem !== null) throw new CommandFailure(ERROR_CODES.refused, `host ${name} ${printable(problem)}`);
  if (obstacle !== null && !force) {
    throw new CommandFailure(ERROR_CODES.refused, `${obstacle}; try again later, or add --force`);
  }
  const isHere = context.localSockets !== undefined && (await context.call('getLocal')).name === name;
  if (options.drain && isHere) {
    throw new UsageError(`this command would end with ${name}, and could not undrain it: run this on another host`);
  }
  const undrains = options.drain === true && (await drain(context, name));
  const fates = await fatesOf(context, name);
  const body = { force, bootId };
  const answer = await client.call('rebootHost', { ...request(), body });
  for (const fate of fates) context.tell(fate);
  const waits = options.wait !== false && !isHere;
  if (waits) await waitForBoot(context, name, bootId);
  if (undrains) await client.call('undrainHost', request());
  const done = waits ? `rebooted${undrains ? ' and undrained' : ''}` : 'reboots now';
  await context.show({ ...answer, back: waits }, { names: [name], text: () => `host ${name}: ${done}\n` });
}

/** Empties the host. Returns whether it took VMs before, and so should take them again. */
async function drain(context: Context, name: string): Promise<boolean> {
  const request = () => ({ deadline: context.requestDeadline(), params: { name } });
  const { cordonedSinceMs } = await context.call('getHost', { ...request() });
  await context.call('drainHost', { ...request(), body: {} });
  const wasOpen = cordonedSinceMs === undefined;
  if (wasOpen) context.tell(`if this command ends early, ${name} gets no VMs until "n3xctl host undrain ${name}"`);
  await waitForDrain(context, name, context.deadline(WAIT_TIMEOUT_MS));
  return wasOpen;
}

/** What happens to the VMs that should run on the host. */
async function fatesOf(context: Context, name: string): Promise<string[]> {
  const { items } = await context.call('listVms', { query });
  const vms = items.filter(({ hostName, power }) => hostName === name && power === 'running');
  // A mirror has every write, and a replica has not.
  const waits = ({ failover, volumes = [] }: (typeof vms)[number]) =>
    failover === 'stay' || volumes.some(({ mirror }) => mirror === undefined);
  const line = (start: string, some: typeof vms) => {
    const names = some.map((vm) => vm.name);
    return names.length === 0 ? [] : [`${start}: ${firstFew(names, SHOWN_VMS)}`];
  };
  const others = vms.filter((vm) => !waits(vm));
  return [
    ...line(`these VMs shut down, and wait for ${name}`, vms.filter(waits)),
    ...line('these VMs shut down, and then start on another host if one has room', others),
  ];
}

/** Waits until the host has booted again, and the cluster knows that it is back. */
async function waitForBoot(context: Context, name: string, formerBootId: string): Promise<void> {
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  let step = 'to shut down';
  const standing = () => ({ what: `host ${name} ${step}`, show: `n3xctl host show ${name}` });
  await follow(context, deadline, standing, async () => {
    const request = { deadline, params: { name }, signal: context.terminal.interrupted };
    const { reachable, shutdownIndex } = await context.call('getHost', { ...request });
    if (!reachable) step = 'to come back';
    if (!reachable || shutdownIndex !== undefined) return undefined;
    return (await context.call('getHostPower', request)).bootId === formerBootId ? undefined : true;
  });
}
