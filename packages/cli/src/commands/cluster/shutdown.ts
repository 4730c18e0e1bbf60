/**
 * `cluster shutdown`: powers all hosts off. It records nothing in the cluster's state, so the cluster resumes when its
 * hosts boot again.
 */
import type { ClusterStatus, HostView } from '@n3x/core/api/schemas';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { agree } from '../../invocation/consent.ts';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { freezesSoon, KILLED_FROZEN } from '../../output/frozen-text.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { isTransient, pollWithProgress } from '../../wait/poll.ts';

/** Maximum number of hosts or VMs named in one line. */
const NAMED_MAX = 8;
/** Time limit in ms for the list of VMs, which only a warning needs. */
const LIST_MS = 3_000;
/** Time in ms without a connection after which n3xd counts as gone. */
const SILENCE_MS = 3_000;

/** Stale reads, because a power failure may already have cost the cluster its quorum. */
const query = { consistency: 'stale' } as const;

/** A host that can power off, with the id of its current boot. */
interface ReadyHost {
  readonly host: HostView;
  readonly bootId: string;
}

const namesText = (names: readonly string[]): string => firstFew(names, NAMED_MAX);

/** `cluster shutdown [--yes] [--wait]`. */
export async function shutdown(
  context: Context,
  _args: readonly string[],
  options: { readonly yes?: true; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const { status, ready } = await findReadyHosts(context).catch(rethrowAsAllStillOn);
  const { cluster, hosts, local } = status;
  const names = ready.map(({ host }) => host.name);
  const unreachable = hosts.map(({ name }) => name).filter((name) => !names.includes(name));
  if (unreachable.length > 0)
    context.warn([`these hosts are unreachable, and will not be shut down: ${namesText(unreachable)}`]);
  const frozen = await warnOfFrozen(context, status, ready);
  const warning = `This shuts down all guests of cluster ${cluster.name}, and powers off ${namesText(names)}. n3x cannot power them on again.`;
  await agree(context, warning, cluster.name, options.yes === true);

  // Power off the learners first, so that the voters keep the quorum while those announce their shutdown. The answering
  // host comes last, because it forwards all requests.
  const stageOf = ({ host }: ReadyHost) => (host.id === local.hostId ? 2 : host.membership === 'learner' ? 0 : 1);
  const failures = new Map<string, string>();
  for (const stage of [0, 1, 2]) {
    const hostsInStage = ready.filter((one) => stageOf(one) === stage);
    // The power may be running out, so a host that fails does not keep the others on.
    const recordFailure = ({ host }: ReadyHost, error: unknown) =>
      failures.set(host.name, printable(describeError(error)));
    await Promise.all(
      hostsInStage.map((one) => powerOff(context, one).catch((error: unknown) => recordFailure(one, error))),
    );
  }
  if (failures.size > 0) {
    const poweredOff = names.filter((name) => !failures.has(name));
    const maybeStillOn = [...[...failures].map(([name, why]) => `${name} (${why})`), ...unreachable];
    const message = `these hosts may still be on: ${namesText(maybeStillOn)}; these shut down: ${namesText(poweredOff) || 'none'}`;
    throw new CommandFailure(ERROR_CODES.refused, message, {
      hint: 'run "systemctl poweroff" on each host that is still on',
      details: { hosts: poweredOff, failed: [...failures.keys()], unreachable, frozen },
    });
  }
  const text = () =>
    `cluster ${cluster.name}: ${namesText(names)} shut${names.length === 1 ? 's' : ''} down; the VMs start again when the hosts do\n`;
  await context.show({ hosts: names, unreachable, frozen }, { names, text });
  if (options.wait === true) await waitForSilence(context);
}

/** Rethrows an error that occurred before any power-off request, and adds that all hosts are still on. */
function rethrowAsAllStillOn(error: unknown): never {
  if (error instanceof Error) error.message = `no host was powered off: ${error.message}`;
  throw error;
}

/** Finds the hosts that answer. Throws unless there is one, and each of them can power off. */
async function findReadyHosts(context: Context): Promise<{ status: ClusterStatus; ready: ReadyHost[] }> {
  const status = await context.call('getCluster', { query });
  const deadline = context.requestDeadline();
  const ask = async (host: HostView): Promise<ReadyHost[]> => {
    const { name, reachable, trouble } = host;
    // A host with a known `trouble`, such as a failing disk, counts as unreachable but may still answer.
    if (!reachable && trouble === undefined) return [];
    try {
      // `pinned` keeps retries on the host that answers this command, even if the host in question is silent.
      const { bootId, problem } = await context.call('getHostPower', { deadline, params: { name }, pinned: true });
      if (problem === null) return [{ host, bootId }];
      throw new N3xError(ERROR_CODES.refused, `host ${name} ${printable(problem)}`);
    } catch (error) {
      // A host that has just died still counts as reachable.
      if (isTransient(error)) return [];
      throw error;
    }
  };
  const ready = (await Promise.all(status.hosts.map(ask))).flat();
  if (ready.length === 0) throw new N3xError(ERROR_CODES.unreachable, 'none of them answers');
  return { status, ready };
}

/**
 * Warns of the VMs that will be frozen, so that their guests cannot shut down, and returns their names. It delays the
 * shutdown only briefly.
 */
async function warnOfFrozen(context: Context, status: ClusterStatus, ready: readonly ReadyHost[]): Promise<string[]> {
  // The status may still show a leader that has just lost its voters.
  const hasQuorum = ready.filter(({ host }) => host.membership === 'voter').length >= status.quorum.needed;
  const names = new Set<string | null>(ready.map(({ host }) => host.name));
  try {
    const { items } = await context.call('listVms', { query, deadline: new Deadline(LIST_MS), pinned: true });
    const frozen = items.filter((vm) => names.has(vm.hostName) && freezesSoon(vm, status.local, hasQuorum));
    const found = frozen.map(({ name }) => name);
    if (found.length > 0) context.warn([`${KILLED_FROZEN}: ${namesText(found)}`]);
    return found;
  } catch (error) {
    context.warn([
      `frozen VMs are killed without a shutdown, and cannot be listed: ${printable(describeError(error))}`,
    ]);
    return [];
  }
}

/** Asks one host to power off. */
async function powerOff(context: Context, { host: { name }, bootId }: ReadyHost): Promise<void> {
  // Each request gets a separate time limit, so that a short --timeout cannot end the shutdown halfway.
  const deadline = new Deadline(REQUEST_TIMEOUT_MS);
  await context.call('powerOffHost', { deadline, params: { name }, body: { bootId }, pinned: true });
}

/** Waits until n3xd no longer answers. */
async function waitForSilence(context: Context): Promise<void> {
  const waitStatus = () => ({ what: 'the guests to shut down', show: 'n3xctl vm list --stale' });
  await pollWithProgress(context, context.deadline(WAIT_TIMEOUT_MS), waitStatus, async () => {
    try {
      await context.call('getLocal', { deadline: new Deadline(SILENCE_MS) });
      return undefined;
    } catch (error) {
      if (error instanceof ConnectionError) return true;
      throw error;
    }
  });
}
