/** The verbs that change rollouts. */
import type { RolloutDetail } from '@n3x/core/api/rollout-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { isOver, planText, rolloutHostTable, rolloutLine } from '../../output/rollout-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { type RolloutFlags, rolloutRequest } from '../../sdk/requests/rollout-request.ts';
import { followRollout, rolloutFailure } from '../../wait/rollout-wait.ts';
import { rolloutName } from './find.ts';

type Change = RouteResult<'startRollout'>;

/** The `--wait` flag of the verbs that make hosts change. */
interface Wait {
  readonly wait?: boolean;
}
export interface StartOptions extends RolloutFlags, Wait {}

/** Creates a rollout. With `plan`, the hosts only build their systems, and nothing switches until it is started. */
function create(context: Context, hosts: readonly string[], flags: RolloutFlags, plan: boolean): Promise<Change> {
  const body = { ...rolloutRequest(hosts, flags, context.pathBase), plan };
  return context.call('createRollout', { body });
}

async function showChange(context: Context, { rollout, changed, index }: Change, done: string): Promise<void> {
  const text = () => rolloutLine(rollout, changed ? done : 'unchanged');
  await context.show({ rollout, changed, index }, { names: [rollout.name], text });
}

/** Whether no reachable host is building any more. */
function isPlanned({ hosts }: RolloutDetail): boolean {
  return hosts.every(({ step, reachable }) => step !== 'building' || !reachable);
}

/** `rollout plan --flake REF [HOST...]`. A plan in which no host changes is aborted, because there is nothing to start. */
export async function plan(context: Context, args: readonly string[], { wait, ...flags }: StartOptions): Promise<void> {
  context.refuseStale();
  const answer = await create(context, args, flags, true);
  if (wait === false) return await showChange(context, answer, 'planned; its hosts are building');
  const { name } = answer.rollout;
  const planned = await followRollout(context, name, { until: (now) => isOver(now) || isPlanned(now) });
  // The plan is useless if no host would change. But leave it alone if somebody else has started it meanwhile.
  const changesNoHost = planned.hosts.every(
    ({ step }) => step === 'unchanged' || step === 'failed' || step === 'skipped',
  );
  const canStart = planned.state !== 'planned' || !changesNoHost;
  if (!canStart) {
    await context.call('abortRollout', { params: { name }, body: {} });
  }
  const isWide = context.options.output === 'wide';
  const text = () => planText(planned, canStart, context.paint, Date.now(), isWide);
  await context.show({ rollout: planned, canStart }, { names: [name], text });
  const failed = planned.hosts.filter(({ step }) => step === 'failed').map(({ host }) => host);
  if (failed.length === 0) return;
  throw new CommandFailure(ERROR_CODES.driver, `no new system for ${failed.join(', ')}: nothing was changed there`);
}

/** `rollout start [ROLLOUT]`, or with `--flake` or `--reboot-only` a new one: `rollout start --flake REF [HOST...]`. */
export async function start(context: Context, args: readonly string[], options: StartOptions): Promise<void> {
  context.refuseStale();
  const { wait, ...flags } = options;
  const isNew = flags.flake !== undefined || flags.rebootOnly === true;
  const answer = isNew ? await create(context, args, flags, false) : await startPlanned(context, args, flags);
  await showOutcome(context, answer, wait === true, 'started');
}

/**
 * Shows the result of a change. With `isAwaited`, waits until the rollout is over or paused, shows it, and throws if it
 * has failed.
 */
async function showOutcome(context: Context, answer: Change, isAwaited: boolean, done: string): Promise<void> {
  if (!isAwaited) return await showChange(context, answer, done);
  const { name, state } = answer.rollout;
  const last = await followRollout(context, name, { until: (now) => isOver(now) || now.state === 'paused' });
  const isWide = context.options.output === 'wide';
  const text = () => rolloutLine(last, last.state) + rolloutHostTable(last, context.paint, Date.now(), isWide);
  await context.show({ ...answer, rollout: last }, { names: [name], text });
  const failure = rolloutFailure(state, last);
  if (failure !== undefined) throw failure;
}

async function startPlanned(context: Context, args: readonly string[], flags: RolloutFlags): Promise<Change> {
  const [given, another] = args;
  if (another !== undefined || Object.keys(flags).length > 0) {
    throw new UsageError(
      'a planned rollout starts as it was planned, and a new one needs a flake: --flake REF',
      'n3xctl rollout start NAME starts a planned one',
    );
  }
  const isPlan = { fits: ({ state }: { state: string }) => state === 'planned', what: 'planned' };
  const name = await rolloutName(context, given, isPlan);
  try {
    return await context.call('startRollout', { params: { name } });
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notFound) throw error;
    // The name may belong to a host.
    const hint = 'name the flake to start a new one: n3xctl rollout start --flake REF [HOST...]';
    throw new N3xError(error.code, `rollout ${name} does not exist: ${hint}`, { cause: error });
  }
}

/** `rollout pause [ROLLOUT]`. */
export async function pause(context: Context, args: readonly string[]): Promise<void> {
  context.refuseStale();
  const name = await rolloutName(context, args[0]);
  const options = { deadline: context.requestDeadline(), params: { name } };
  await showChange(context, await context.call('pauseRollout', options), 'paused');
}

/** `rollout resume [ROLLOUT] [--wait]`. */
export async function resume(context: Context, args: readonly string[], { wait }: Wait): Promise<void> {
  context.refuseStale();
  const name = await rolloutName(context, args[0]);
  const options = { deadline: context.requestDeadline(), params: { name } };
  await showOutcome(context, await context.call('resumeRollout', options), wait === true, 'resumed');
}

/** `rollout abort [ROLLOUT] [--rollback] [--wait]`. */
export async function abort(
  context: Context,
  args: readonly string[],
  options: Wait & { readonly rollback?: true },
): Promise<void> {
  context.refuseStale();
  const name = await rolloutName(context, args[0]);
  const rollback = options.rollback === true;
  const answer = await context.call('abortRollout', { params: { name }, body: { rollback } });
  await showOutcome(context, answer, options.wait === true, rollback ? 'aborted, its hosts roll back' : 'aborted');
}
