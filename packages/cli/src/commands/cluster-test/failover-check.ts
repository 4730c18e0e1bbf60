/**
 * The failover check of `cluster test`. The user cuts the power or the network of a host, because only that is a real
 * failure.
 */
import type { ClusterStatus, HostView, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { INTERVAL_MIN_SECONDS } from '@n3x/core/model/volume/protection';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { stateText } from '../../wait/vm-goal.ts';
import { DATA_VOLUME, type Guest } from './guests.ts';
import { failed, isClusterError, type Outcome, ok, secondsText } from './results.ts';
import { bootPools, guestHosts, hostsAfter, isMirrored, type Scope } from './scope.ts';
import type { TestRun } from './trial.ts';

/** Time in ms for the user to cut a host off, and to bring it back. */
const USER_ACTION_MS = 900_000;
/** Interval in ms for polling the guest, and so the precision of the measured outage. */
const POLL_MS = 1_000;
/** The age up to which the test VM may fail over to a replica. */
const MAX_LOSS_SECONDS = 3_600;

/**
 * Returns why cutting off this host would affect more than the test. Undefined if it is safe. `ownVms` is the number of
 * test VMs on it.
 */
function whyUnsafeToCutOff({ local, quorum }: ClusterStatus, host: HostView, ownVms: number): string | undefined {
  if (host.name === local.name) return 'it is the host that answers this command: run the test on another host';
  if (host.vms > ownVms) return `it has other VMs: move them away first, or choose a host without VMs`;
  const isNeeded = host.membership === 'voter' && quorum.reachable <= quorum.needed;
  return isNeeded ? 'the cluster would lose its quorum without this host' : undefined;
}

/** The tested pools of a host from which a guest can also boot on another tested host. */
function poolsWithPeer(scope: Scope, host: HostView): string[] {
  return bootPools(scope, host).filter(
    (pool) => scope.pools.includes(pool) && hostsAfter(scope, host, pool).length > 0,
  );
}

/** The host of `--failover`, if it is given. Throws `N3X_REFUSED` if its failover cannot be tested without harm. */
export function failoverHost(scope: Scope): HostView | undefined {
  const name = scope.flags.failover;
  if (name === undefined) return undefined;
  const refusal = (why: string) => new N3xError(ERROR_CODES.refused, `--failover ${name}: ${why}`);
  const hosts = guestHosts(scope);
  const host = hosts.find((one) => one.name === name);
  if (host === undefined) {
    const names = hosts.slice(0, 16).map((one) => one.name);
    throw refusal(`name a tested host that runs image-based VMs: ${names.join(', ') || 'there is none'}`);
  }
  const harm = whyUnsafeToCutOff(scope.cluster, host, 0);
  if (harm !== undefined) throw refusal(harm);
  if (poolsWithPeer(scope, host).length === 0) throw refusal('no other tested host has one of its pools');
  return host;
}

async function isReachable(context: Context, name: string): Promise<boolean> {
  return (await context.call('getHost', { params: { name }, deadline: new Deadline(REQUEST_TIMEOUT_MS) })).reachable;
}

/** Polls the guest's VM until `isReached` accepts it. */
function waitForVm(
  { context }: TestRun,
  guest: Guest,
  what: string,
  deadline: Deadline,
  isReached: (vm: VmView) => boolean | Promise<boolean>,
): Promise<VmView> {
  const waitStatus = () => {
    const { replicas, standby } = guest.vm;
    const problem = replicas?.problem ?? replicas?.hosts.find((one) => one.problem)?.problem ?? standby?.warning;
    return { what: `${what} (${problem ?? stateText(guest.vm)})`, show: 'n3xctl events' };
  };
  const check = async () => {
    guest.vm = await context.call('getVm', { params: guest.params, deadline: new Deadline(5 * POLL_MS) });
    return (await isReached(guest.vm)) ? guest.vm : undefined;
  };
  return pollWithProgress(context, deadline, waitStatus, check, { pauseMs: POLL_MS });
}

/** Has the guest write test data, waits until another host has a replica of it, and returns the data's checksum. */
async function writeAndReplicate(trial: TestRun, guest: Guest): Promise<string> {
  const { context } = trial;
  const checksum = await guest.askWord('write');
  const params = { ref: guest.vm.volumes?.find(({ name }) => name === DATA_VOLUME)?.uid ?? '' };
  const { index } = await context.call('setVolume', { params, body: { replicateSeconds: INTERVAL_MIN_SECONDS } });
  // A snapshot's id holds the log index that created it. So a higher index means that the replica has the test data.
  const isReplicated = ({ replicas }: VmView) => snapshotIndex(replicas?.newest?.snapshot ?? 's0') > index;
  await waitForVm(trial, guest, 'a replica on another host', context.deadline(WAIT_TIMEOUT_MS), isReplicated);
  return checksum;
}

/** Waits until the guest's mirrors can fail over, has the guest write test data, and returns the data's checksum. */
async function writeToMirror(guest: Guest): Promise<string> {
  await guest.peer();
  return await guest.askWord('write');
}

/**
 * Chooses the pool that preserves the most data in a failover: mirrored, else replicated, else any. Also returns the VM
 * settings for it, and `save`, which writes test data and gets it to another host.
 */
function bestPool(trial: TestRun, host: HostView) {
  const pools = poolsWithPeer(trial.scope, host);
  const mirrored = pools.find((pool) => isMirrored(host, pool));
  if (mirrored !== undefined) return { pool: mirrored, settings: {}, save: writeToMirror };
  const replicated = host.pools.find(({ name, can }) => pools.includes(name) && can?.snapshots === 'instant')?.name;
  if (replicated === undefined) return { pool: pools[0] ?? '', settings: { disposable: true } };
  const save = (guest: Guest) => writeAndReplicate(trial, guest);
  return { pool: replicated, settings: { maxLossSeconds: MAX_LOSS_SECONDS }, save };
}

/**
 * Waits until the guest's VM is lost or on another host. Returns the time of the guest's last answer on the old host.
 */
async function waitForLoss(trial: TestRun, host: HostView, guest: Guest): Promise<number> {
  let answeredAtMs = performance.now();
  await waitForVm(
    trial,
    guest,
    `you to cut ${host.name} off`,
    new Deadline(USER_ACTION_MS),
    async ({ phase, hostName }) => {
      if (phase === 'lost' || hostName !== host.name) return true;
      try {
        await guest.ask('boot', new Deadline(POLL_MS));
        answeredAtMs = performance.now();
      } catch (error) {
        if (!isClusterError(error)) throw error;
      }
      return false;
    },
  );
  guest.closeConsole();
  return answeredAtMs;
}

/** Waits until a lost host is back, because only it can delete what the test has left there. */
export async function waitForReturn({ context, checks }: TestRun, { name }: HostView): Promise<void> {
  const waitStatus = () => ({ what: `${name} to come back`, show: `n3xctl host show ${name}` });
  const check = async () => (await isReachable(context, name)) || undefined;
  if (await check().catch(() => undefined)) return;
  checks.instruct(`bring ${name} back now`);
  await pollWithProgress(context, new Deadline(USER_ACTION_MS), waitStatus, check, { pauseMs: POLL_MS });
}

/**
 * Runs a guest on a host, asks the user to cut that host off, and checks that the guest answers on another host with
 * its data.
 */
export async function checkFailover(trial: TestRun, host: HostView): Promise<Outcome> {
  const { context, checks, guests } = trial;
  const { pool, settings, save } = bestPool(trial, host);
  const guest = await guests.boot(
    { host: host.name, pool },
    { ...settings, failover: 'restart', placement: { strategy: 'most-available' }, restart: { policy: 'always' } },
  );
  const checksum = await save?.(guest);
  const cluster = await context.call('getCluster');
  const harm = whyUnsafeToCutOff(cluster, cluster.hosts.find(({ id }) => id === host.id) ?? host, 1);
  if (harm !== undefined) return failed(harm);
  checks.instruct(`cut the power or the network of ${host.name} now`);
  const lostAtMs = await waitForLoss(trial, host, guest);
  context.restartClock();
  try {
    if (guest.vm.phase !== 'lost' && (await isReachable(context, host.name)))
      return failed('the guest has left the host while that was up: cut its power or network, and do not drain it');
    let waitMs = 0;
    const runsElsewhere = async ({ phase, hostName, replicas }: VmView) => {
      // The cluster would first wait for the host to return. It is off on purpose, so fail over now, and report the
      // wait.
      if (replicas?.wait !== undefined) {
        waitMs = replicas.wait.leftMs;
        await context.call('failoverVm', { params: guest.params, body: { acceptLoss: true } });
      }
      return phase === 'running' && hostName !== host.name;
    };
    const { hostName } = await waitForVm(
      trial,
      guest,
      'the failover',
      context.deadline(WAIT_TIMEOUT_MS),
      runsElsewhere,
    );
    const found = await guest.askWord('read');
    const outageMs = Math.round(performance.now() - lostAtMs);
    if (checksum !== undefined && found !== checksum) return failed(`the guest has different data on ${hostName}`);
    const disk = checksum === undefined ? 'a new disk, because the pool has no replicas' : 'its data';
    const wait = waitMs === 0 ? '' : `; your VMs first wait ${secondsText(waitMs)} for the host`;
    return ok(`answered on ${hostName} after ${secondsText(outageMs)}, with ${disk}${wait}`, { outageMs });
  } finally {
    await guest.discard();
  }
}
