/**
 * Invariants of rollouts. They are written from the rules, independently of `apply`. Each check appends its violations
 * to `found`.
 */
import type { ObjectChange } from '../../model/object.ts';
import { ROLLOUTS_MAX, type Rollout } from '../../model/rollout/rollout.ts';
import { type RolloutHost, rolloutStepSchema } from '../../model/rollout/rollout-host.ts';
import type { ClusterState } from '../state/state.ts';

/** The steps in which a host is out of service. */
const AWAY_STEPS = new Set(['draining', 'switching', 'keeping']);
const FINAL_STEPS = new Set(['updated', 'unchanged', 'tried', 'returned', 'failed', 'skipped']);

/**
 * The maximum number of hosts that may be out of service at once. The spec gives a number, or a share such as `25%`.
 */
function maxUnavailableOf({ spec, hosts }: Rollout): number {
  const { maxUnavailable } = spec;
  if (typeof maxUnavailable === 'number') return maxUnavailable;
  return Math.max(1, Math.floor((hosts.length * Number(maxUnavailable.slice(0, -1))) / 100));
}

/** Whether the state's index of a rollout's hosts agrees with their records. */
function isIndexed(state: ClusterState, { name }: Rollout, hosts: readonly RolloutHost[]): boolean {
  const index = state.rolloutHosts(name);
  const indexed = index?.holdingUp() ?? [];
  // A host holds the rollout up if it is out of service, has failed, is unhealthy (`ill`), or has `vms` to wait for.
  const expected = hosts.filter(
    ({ step, ill, vms }) => AWAY_STEPS.has(step) || step === 'failed' || step === 'returned' || ill || vms,
  );
  return (
    indexed.length === expected.length &&
    expected.every((one) => indexed.includes(one)) &&
    rolloutStepSchema.options.every((step) => index?.count(step) === hosts.filter((one) => one.step === step).length)
  );
}

function isOver({ state }: Rollout): boolean {
  return state === 'done' || state === 'aborted';
}

/** Checks that a rollout agrees with the records of its hosts. */
function checkRollout(
  state: ClusterState,
  rollout: Rollout,
  hosts: readonly RolloutHost[],
  report: (what: string) => void,
): void {
  const ids = hosts.map(({ hostId }) => hostId).sort((a, b) => a - b);
  if (ids.join() !== rollout.hosts.join()) report(`has hosts ${rollout.hosts.join()}, but records of ${ids.join()}`);
  if (!isIndexed(state, rollout, hosts)) report('its index differs from its records');
  const away = hosts.filter(({ step }) => AWAY_STEPS.has(step));
  if (away.length > maxUnavailableOf(rollout))
    report(`${away.length} hosts are away, and the limit is ${maxUnavailableOf(rollout)}`);
  if (isOver(rollout) !== (rollout.finishedAtMs !== undefined))
    report(`is ${rollout.state}, but its end is ${rollout.finishedAtMs}`);
  if (isOver(rollout) && !hosts.every(({ step }) => FINAL_STEPS.has(step)))
    report('is over, but not all its hosts are through');
}

/**
 * Checks the record of one host. `active` collects the rollout that each host takes part in. `token` identifies the
 * host's attempt to switch, and `drained` means that the rollout has cordoned it.
 */
function checkHost(
  rollout: Rollout,
  { hostId, step, token, drained }: RolloutHost,
  active: Map<number, string>,
  report: (what: string) => void,
): void {
  if ((step === 'switching' || step === 'keeping') && token === undefined) report(`host ${hostId} has no token`);
  if (drained === true && !AWAY_STEPS.has(step)) report(`host ${hostId} is still cordoned for it`);
  const isAborted = rollout.state === 'stopping' || rollout.state === 'returning';
  if (isOver(rollout) || (isAborted && FINAL_STEPS.has(step))) return;
  const other = active.get(hostId);
  if (other !== undefined) report(`host ${hostId} is also in rollout ${other}`);
  active.set(hostId, rollout.name);
}

/** Checks all rollouts and the records of their hosts. */
export function checkRollouts(state: ClusterState, found: string[]): void {
  const hostsByRollout = new Map<string, RolloutHost[]>();
  const active = new Map<number, string>();
  for (const host of state.table('rollouthost').all())
    hostsByRollout.set(host.rollout, [...(hostsByRollout.get(host.rollout) ?? []), host]);
  if (state.table('rollout').size > ROLLOUTS_MAX) found.push(`${state.table('rollout').size} rollouts are stored`);
  for (const rollout of state.table('rollout').all()) {
    const report = (what: string): void => void found.push(`rollout ${rollout.name}: ${what}`);
    const hosts = hostsByRollout.get(rollout.name) ?? [];
    hostsByRollout.delete(rollout.name);
    checkRollout(state, rollout, hosts, report);
    for (const host of hosts) checkHost(rollout, host, active, report);
  }
  for (const name of hostsByRollout.keys()) found.push(`rollout ${name} does not exist, but has hosts`);
  checkSlots(state, found);
}

/** Checks that the hosts of rollouts have slots of their locks exactly while they are away. */
function checkSlots(state: ClusterState, found: string[]): void {
  const held = new Set<string>();
  for (const { name, holders } of state.table('lock').all()) {
    for (const { rollout, hostId } of holders) if (rollout !== undefined) held.add(`${name} for ${rollout}.${hostId}`);
  }
  for (const { rollout, hostId, step } of state.table('rollouthost').all()) {
    const lock = state.table('rollout').get(rollout)?.spec.lock;
    if (lock === undefined || !AWAY_STEPS.has(step)) continue;
    if (!held.delete(`${lock} for ${rollout}.${hostId}`)) {
      found.push(`rollout ${rollout}: host ${hostId} is away without a slot of lock ${lock}`);
    }
  }
  for (const slot of held) found.push(`a slot of lock ${slot} is held, but that host is not away`);
}

/**
 * Returns the hosts that this change takes out of service, for a rollout or under a claim on a lock. A `token` is the
 * log index at which a switch or a claim began.
 */
function hostsTakenBy({ object, index }: ObjectChange): { readonly hostId: number; readonly host: string }[] {
  if (object?.kind === 'rollouthost') return object.step === 'switching' && object.token === index ? [object] : [];
  if (object?.kind !== 'lock') return [];
  return object.holders.flatMap(({ hostId, rollout, token, holder }) =>
    hostId !== undefined && rollout === undefined && token === index ? [{ hostId, host: holder }] : [],
  );
}

/** Checks that a voter is only taken while the others can lose one more, or all of them are healthy. */
export function checkRolloutStep(state: ClusterState, changes: readonly ObjectChange[], found: string[]): void {
  const newlyTaken = changes.flatMap(hostsTakenBy);
  if (newlyTaken.length === 0) return;
  const away = new Set<number>();
  for (const { hostId, step } of state.table('rollouthost').all()) if (AWAY_STEPS.has(step)) away.add(hostId);
  for (const { holders } of state.table('lock').all()) for (const { hostId = 0 } of holders) away.add(hostId);
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter' || membership === 'leaving');
  for (const { hostId, host } of newlyTaken) {
    if (state.host(hostId)?.membership !== 'voter' || voters.length === 1) continue;
    const healthyCount = voters.filter(({ id, reachable }) => id !== hostId && reachable && !away.has(id)).length;
    const allOthersHealthy = healthyCount === voters.length - 1;
    // The healthy voters must be a majority, and still be one after another failure unless all others are healthy.
    if (healthyCount * 2 > voters.length && (allOthersHealthy || (healthyCount - 1) * 2 > voters.length)) continue;
    found.push(
      `${host} was taken away, although only ${healthyCount} of the other ${voters.length - 1} voters are well`,
    );
  }
}
