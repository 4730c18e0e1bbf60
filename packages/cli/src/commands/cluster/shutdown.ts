/** Powers all hosts off. It stores nothing, so the cluster comes back with its hosts. */
import type { HostView } from '@n3x/core/api/schemas';
import { describeError, ERROR_CODES } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { ConnectionError } from '../../client/connection-error.ts';
import { Deadline } from '../../client/deadline.ts';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../context.ts';
import { agree } from '../../output/consent.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { printable } from '../../output/table.ts';
import { follow, isPassing } from '../../wait/poll.ts';

/** Hosts named in one line. */
const SHOWN_HOSTS = 8;
/** Time in ms without a connection after which n3xd counts as gone. */
const SILENCE_MS = 3_000;

/** A host that can power off. */
interface Ready {
  readonly host: HostView;
  readonly bootId: string;
}

const listed = (names: readonly string[]): string => firstFew(names, SHOWN_HOSTS);

/** `cluster shutdown [--yes] [--wait]`. */
export async function shutdown(
  context: Context,
  _args: readonly string[],
  options: { readonly yes?: true; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  // A power failure may have taken the quorum already.
  const query = { consistency: 'stale' } as const;
  const { cluster, hosts, local } = await context.call('getCluster', { query });
  const ready = await check(context, hosts);
  const names = ready.map(({ host }) => host.name);
  const unreachable = hosts.map(({ name }) => name).filter((name) => !names.includes(name));
  if (unreachable.length > 0) context.warn([`these hosts are unreachable, and get no order: ${listed(unreachable)}`]);
  const warning = `This shuts down all guests of cluster ${cluster.name}, and powers off ${listed(names)}. n3x cannot power them on again.`;
  await agree(context, warning, cluster.name, options.yes === true);

  // The voters keep the quorum while the others announce their shutdown. The answering host passes all orders on.
  const turnOf = ({ host }: Ready) => (host.id === local.hostId ? 2 : host.membership === 'learner' ? 0 : 1);
  const failures: string[] = [];
  for (const turn of [0, 1, 2]) {
    const due = ready.filter((one) => turnOf(one) === turn);
    // The power may be running out, so a host that fails does not keep the others on.
    failures.push(...(await Promise.all(due.map((one) => powerOff(context, one)))).flat());
  }
  if (failures.length > 0) {
    const message = `these hosts may still be on, and all others shut down: ${listed(failures)}`;
    throw new CommandFailure(ERROR_CODES.refused, message, { hint: 'run "systemctl poweroff" on each of them' });
  }
  const text = () =>
    `cluster ${cluster.name}: ${listed(names)} shut${names.length === 1 ? 's' : ''} down; the VMs start again when the hosts do\n`;
  await context.show({ hosts: names, unreachable }, { names, text });
  if (options.wait === true) await waitForSilence(context);
}

/** The hosts that answer. Throws unless each reachable host can power off. */
async function check(context: Context, hosts: readonly HostView[]): Promise<Ready[]> {
  const deadline = context.requestDeadline();
  const ask = async (host: HostView): Promise<Ready[]> => {
    const { name, reachable, trouble } = host;
    if (!reachable && trouble === undefined) return [];
    try {
      const { bootId, problem } = await context.call('getHostPower', { deadline, params: { name } });
      if (problem === null) return [{ host, bootId }];
      throw new CommandFailure(ERROR_CODES.refused, `nothing was changed: host ${name} ${printable(problem)}`);
    } catch (error) {
      if (!reachable && isPassing(error)) return [];
      throw error;
    }
  };
  return (await Promise.all(hosts.map(ask))).flat();
}

/** Gives the order. Returns why it failed, if it did. */
async function powerOff(context: Context, { host: { name }, bootId }: Ready): Promise<string[]> {
  // Each order has its own time, so that a short --timeout cannot end the shutdown halfway.
  const request = { deadline: new Deadline(REQUEST_TIMEOUT_MS), params: { name }, body: { bootId }, pinned: true };
  try {
    await context.call('powerOffHost', request);
    return [];
  } catch (error) {
    return [`${name} (${printable(describeError(error))})`];
  }
}

async function waitForSilence(context: Context): Promise<void> {
  const standing = () => ({ what: 'the guests to shut down', show: 'n3xctl vm list --stale' });
  await follow(context, context.deadline(WAIT_TIMEOUT_MS), standing, async () => {
    try {
      await context.call('getLocal', { deadline: new Deadline(SILENCE_MS) });
      return undefined;
    } catch (error) {
      if (error instanceof ConnectionError) return true;
      throw error;
    }
  });
}
