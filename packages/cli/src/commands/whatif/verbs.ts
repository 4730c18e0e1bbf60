/** Implements the `whatif` verbs that forecast the effect of a failure or a change. None of them changes anything. */
import type { HostEvent } from '@n3x/core/api/forecast-routes';
import { type Question, RUNS_MAX, type ShapedHost, type WhatifAnswer, type WhatifRequest } from '@n3x/core/api/whatif';
import { N3xError } from '@n3x/core/base/errors';
import { unknownProfileText } from '@n3x/core/model/host/link-profile';
import { nameSchema } from '@n3x/core/model/names';
import type { Context } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { strandedVms, whatifText } from '../../output/whatif-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseDuration } from '../../sdk/requests/duration.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { type RolloutFlags, rolloutRequest } from '../../sdk/requests/rollout-request.ts';
import { parseSetLimits } from '../../sdk/requests/set-limits.ts';
import { changedSpec, keptFailover } from '../../sdk/requests/vm-change.ts';
import { checkedSpec } from '../../sdk/requests/vm-request.ts';
import { findEither } from '../../verbs/vm-or-set.ts';
import { notASet, type VmUpdateOptions } from '../vm/update.ts';
import { checkedRollout, readRollout } from './rollout-file.ts';
import { simulate } from './simulator.ts';

/** Flags of all questions. */
interface Flags {
  readonly runs?: string;
  readonly time?: string;
  readonly shape?: readonly string[];
  readonly check?: true;
}

/** The number of runs, the time limit, and the link profiles that the simulation assumes for hosts. */
type SimulationOptions = Pick<WhatifRequest, 'runs' | 'timeMs' | 'shapes'>;

function parseHostProfile(text: string): ShapedHost {
  const [host = '', profile = '', ...rest] = text.split('=');
  if (rest.length === 0 && [host, profile].every((name) => nameSchema.safeParse(name).success))
    return { host, profile };
  throw new UsageError(`--shape: "${text}" is not HOST=PROFILE, such as n3=satellite`);
}

function parseSimulationOptions(runs = '50', time = '10s', shape?: readonly string[]): SimulationOptions {
  const timeMs = parseDuration('--time', time, ['1ms', '1h']);
  return {
    runs: parseWholeNumber('--runs', runs, 1, RUNS_MAX),
    timeMs,
    ...(shape && { shapes: shape.map(parseHostProfile) }),
  };
}

/**
 * Throws if the host does not exist, with an error that suggests the nearest name. Prints a note if it is already
 * unreachable.
 */
async function checkHost(context: Context, name: string): Promise<void> {
  const { reachable } = await context.call('getHost', { params: { name }, query: context.consistency });
  if (!reachable) context.tell(`host ${name} is already unreachable: "n3xctl whatif last" shows what happened`);
}

/**
 * Fetches the scheduler's forecast, and converts it to the form of the simulator's answer. The fields that only a
 * simulation can fill stay empty.
 */
async function fromScheduler(context: Context, name: string, event: HostEvent): Promise<WhatifAnswer> {
  const { summary, verdict, vms, volumes, tight, assumed, index, atMs } = await context.call('getHostForecast', {
    params: { name },
    query: { ...context.consistency, event },
  });
  return {
    summary,
    ok: verdict === 'covered',
    endings: [],
    vms: vms.map(({ to, ...fate }) => ({
      ...fate,
      runs: 0,
      hosts: to === null ? [] : [to],
      downMs: null,
      unknown: [],
    })),
    volumes,
    tight,
    assumed,
    method: 'scheduler',
    runs: 0,
    violations: [],
    index,
    atMs,
  };
}

/**
 * Asks the simulator. If it cannot answer, falls back to the scheduler's forecast for a host that dies or drains, and
 * otherwise throws.
 */
async function forecast(
  context: Context,
  question: Question,
  limits: SimulationOptions,
): Promise<WhatifAnswer & { note?: string }> {
  const shapedHosts = [...(limits.shapes ?? []), ...(question.type === 'shaped' ? [question] : [])].map(
    (one) => one.host,
  );
  for (const [at, name] of shapedHosts.entries()) {
    if (shapedHosts.indexOf(name) < at) throw new UsageError(`--shape: host ${name} has two profiles: name it once`);
    await checkHost(context, name);
  }
  const reply = await simulate(context, { question, ...limits });
  if ('answer' in reply) return reply.answer;
  if ('refused' in reply)
    throw new N3xError(reply.refused.code, `the cluster would refuse this: ${reply.refused.message}`);
  const note = `the simulator cannot answer: ${reply.unable}`;
  // The scheduler does not model link profiles.
  if (!('host' in question) || question.type === 'shaped' || shapedHosts.length > 0)
    throw reply.code === undefined ? new Error(note) : new N3xError(reply.code, note);
  context.warn([note]);
  return { ...(await fromScheduler(context, question.host, question.type)), note };
}

/** Prints a forecast under its `condition`, like `n2 dies`. With `check`, a bad forecast sets the exit code. */
async function show(context: Context, condition: string, answer: WhatifAnswer, check = false): Promise<void> {
  await context.show(answer, {
    names: strandedVms(answer).map(({ name }) => name),
    text: () => whatifText(condition, answer, context.paint, Date.now(), context.options.output === 'wide'),
    mark: { stale: context.options.stale === true, index: answer.index },
  });
  if (check && !answer.ok) throw new ExitWith(EXIT_CODES.badForecast);
}

/** `whatif host HOST dies|drains`. */
export async function host(context: Context, args: readonly string[], flags: Flags & { quick?: true }): Promise<void> {
  const [name = '', word] = args;
  const type = word === 'dies' ? word : 'drains';
  const limits = parseSimulationOptions(flags.runs, flags.time, flags.shape);
  await checkHost(context, name);
  const answer = await (flags.quick
    ? fromScheduler(context, name, type)
    : forecast(context, { type, host: name }, limits));
  await show(context, `${name} ${type}`, answer, flags.check);
}

/** `whatif shape HOST PROFILE`. */
export async function shape(
  context: Context,
  [name = '', profile = '']: readonly string[],
  flags: Flags,
): Promise<void> {
  const limits = parseSimulationOptions(flags.runs, flags.time, flags.shape);
  if (!nameSchema.safeParse(profile).success) throw new UsageError(unknownProfileText(profile));
  const answer = await forecast(context, { type: 'shaped', host: name, profile }, limits);
  await show(context, `${name} is shaped as ${profile}`, answer, flags.check);
}

/** `whatif vm NAME updates`. */
export async function vm(context: Context, args: readonly string[], flags: Flags & VmUpdateOptions): Promise<void> {
  const [name = ''] = args;
  // Separate the flags that change the spec from those for the simulation and for sets.
  const { runs, time, check, shape, maxUnavailable: _most, onFailure: _then, ...changes } = flags;
  const limits = parseSimulationOptions(runs, time, shape);
  const setUpdateLimits = parseSetLimits(flags);
  const found = await findEither(context, name, context.requestDeadline());
  if ('vm' in found && Object.keys(setUpdateLimits).length > 0) throw notASet(name);
  const present = 'vm' in found ? found.vm.spec : found.set.template;
  const asked = await checkedSpec(await changedSpec(present, name, changes, context.pathBase));
  // Keep the failover mode, as `vm update` does. A VM without a host has no fixed mode yet.
  const kept = 'vm' in found && found.vm.assignment === null ? {} : await keptFailover(present, asked);
  // Without any change, simulate a new build. `ssh` is true unless `--no-ssh` is given, so it does not count as a
  // change.
  const hasNoChanges = Object.entries(changes).every(([flag, value]) => flag === 'ssh' && value === true);
  const rebuild = changes.rebuild === true || hasNoChanges;
  const spec = { ...asked, ...kept };
  const answer = await forecast(context, { type: 'updates', name, spec, rebuild, limits: setUpdateLimits }, limits);
  await show(context, `${name} updates`, answer, check);
}

/** `whatif rollout [FILE] [with HOST lost]`. */
export async function rollout(
  context: Context,
  args: readonly string[],
  flags: Flags & RolloutFlags & { live?: true },
): Promise<void> {
  const { runs, time, check, shape, live = false, ...rules } = flags;
  const limits = parseSimulationOptions(runs, time, shape);
  const [file, ...words] = args[0] === 'with' ? [undefined, ...args] : args;
  const lost = /^with (\S+) lost$/.exec(words.join(' '))?.[1];
  if (lost === undefined && words.length > 0)
    throw new UsageError(`expected "with HOST lost", not "${words.join(' ')}"`);
  const hasRules = Object.keys(rules).length > 0;
  if (hasRules && file !== undefined)
    throw new UsageError(`describe the rollout with ${file} or with options, not with both`);
  const byFlags = () => checkedRollout({ value: rolloutRequest([], rules, context.pathBase), place: () => 'options' });
  // Without a file or flags, the request is undefined, which means the planned rollout.
  const request = file !== undefined ? await readRollout(context.terminal, file) : hasRules ? byFlags() : undefined;
  if (lost !== undefined) await checkHost(context, lost);
  const answer = await forecast(context, { type: 'rollout', request, live, lost }, limits);
  await show(context, lost === undefined ? 'it starts now' : `${lost} is lost`, answer, check);
}
