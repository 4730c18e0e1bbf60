/** `cluster test`: tries the cluster with small VMs of its own, and asks their guests. */
import { randomBytes } from 'node:crypto';
import { access, constants, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { Context } from '../../invocation/context.ts';
import { CommandFailure, Interrupted } from '../../output/error-report.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { defaultHolder } from '../lock/claim.ts';
import { cleanUp, createProject, hasProject } from './clean-up.ts';
import { checkFailover, failoverHost, returnOf } from './failover-check.ts';
import { makeGuestImage } from './guest-image.ts';
import { Guests } from './guests.ts';
import { checkHost, checksHosts } from './host-checks.ts';
import { startJanitor } from './janitor.ts';
import { takeLock } from './lock.ts';
import { TEST_PROJECT } from './names.ts';
import { checkNetwork } from './network-checks.ts';
import { checkNixos } from './nixos-check.ts';
import { reportText } from './report.ts';
import { Checks, isClusterError, type Result, resultsText } from './results.ts';
import { guestHosts, guestObstacle, hostObstacle, readScope, type Scope, type ScopeFlags } from './scope.ts';
import type { Trial } from './trial.ts';

/** Flags of `cluster test`. */
export interface TestFlags extends ScopeFlags {
  readonly report: string;
  readonly clean?: true;
  /** Set by the janitor: the holder of the killed test's lock. */
  readonly holder?: string;
}

/** Default time limits of a check, of a check that builds a NixOS guest, and of each step of the clean-up. */
const TIMEOUTS = { check: '5m', nixos: '30m', cleanUp: '2m' } as const;

/** A context for the work, which prints nothing by itself. Disposal closes it. */
function silentContext({ terminal, options }: Context, timeout: string, interrupted: AbortSignal, state?: string) {
  // ssh remembers the keys of guests in the state directory.
  const env = state === undefined ? terminal.env : { ...terminal.env, XDG_STATE_HOME: state };
  const context = new Context({ ...terminal, env, interrupted }, { timeout, ...options, output: 'json', quiet: true });
  context.restartClock();
  return { context, [Symbol.dispose]: () => context.close() };
}

/** Cleans up, also after Ctrl-C. Gives the error that says what stays. */
async function tryCleanUp(user: Context, lockLost: AbortSignal): Promise<CommandFailure | undefined> {
  using work = silentContext(user, TIMEOUTS.cleanUp, lockLost);
  try {
    user.warn((await cleanUp(work.context)).map(printable));
    return undefined;
  } catch (cause) {
    if (!isClusterError(cause)) throw cause;
    const hint = 'repair that, and run: n3xctl cluster test --clean';
    return new CommandFailure(ERROR_CODES.driver, `project ${TEST_PROJECT} stays: ${cause.message}`, { hint, cause });
  }
}

/** `cluster test --clean` */
async function clean(context: Context, holder: string): Promise<void> {
  await using lock = await takeLock(context, holder);
  const changed = await hasProject(context);
  const leftover = await tryCleanUp(context, lock.lost);
  if (leftover !== undefined) throw leftover;
  const text = () => `${changed ? `project ${TEST_PROJECT}: deleted` : 'no test has left anything'}\n`;
  await context.show({ changed }, { names: [], text });
}

async function checkReportPath(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found?.isDirectory()) throw new UsageError(`--report: ${path} is a directory: name a file`);
  await access(found === undefined ? `${dirname(path)}/` : path, constants.W_OK).catch((cause: unknown) => {
    throw new UsageError(`cannot write the report ${path}: ${reasonOf(cause)}`, 'name another file with --report');
  });
}

/** Throws `N3X_REFUSED` if the test would check nothing. */
function refuseEmpty(scope: Scope): void {
  const isOnlyNetworks = scope.parts.every((part) => part === 'network') && scope.flags.failover === undefined;
  if (isOnlyNetworks && scope.networks.length === 0)
    throw new N3xError(
      ERROR_CODES.refused,
      'nothing to test: the cluster has no network with --bridge, --vxlan or --vlan',
    );
  const obstacles = scope.hosts.map(scope.parts.includes('nixos') ? hostObstacle : guestObstacle);
  if (obstacles.some((obstacle) => obstacle?.result !== 'skipped')) return;
  throw new N3xError(ERROR_CODES.refused, `no host can be tested: ${scope.hosts[0]?.name}: ${obstacles[0]?.details}`);
}

async function runChecks(trial: Trial): Promise<void> {
  const { scope, checks } = trial;
  for (const host of scope.hosts) {
    const obstacle = guestObstacle(host);
    if (obstacle !== undefined) checks.add({ host: host.name, check: 'host' }, obstacle);
    if (obstacle !== undefined || !checksHosts(scope.parts)) continue;
    checks.announce(`testing host ${host.name}`);
    await checkHost(trial, host);
  }
  for (const network of scope.parts.includes('network') ? scope.networks : []) {
    checks.announce(`testing network ${network.name}`);
    await checkNetwork(trial, network);
  }
  for (const host of scope.parts.includes('nixos')
    ? scope.hosts.filter((one) => hostObstacle(one) === undefined)
    : []) {
    checks.announce(`testing a NixOS guest on ${host.name}`);
    await checks.run({ host: host.name, check: 'nixos' }, () => checkNixos(trial, host));
  }
  const lost = failoverHost(scope);
  if (lost === undefined) return;
  checks.announce(`testing the failover of ${lost.name}`);
  await checks.run({ host: lost.name, check: 'failover' }, () => checkFailover(trial, lost));
  await returnOf(trial, lost);
}

/** How a test has ended. `error` is what has stopped it, or its clean-up. */
interface Ending {
  readonly results: readonly Result[];
  readonly isWhole: boolean;
  readonly error: Error | undefined;
}

async function runTest(user: Context, scope: Scope, holder: string): Promise<Ending> {
  const scratch = await mkdtemp(join(tmpdir(), 'n3x-test-'));
  await using _files = { [Symbol.asyncDispose]: () => rm(scratch, { recursive: true, force: true }) };
  using _janitor = startJanitor(user, holder, scratch);
  const needsImage = scope.parts.some((part) => part !== 'nixos') || scope.flags.failover !== undefined;
  const image =
    !needsImage || guestHosts(scope).length === 0 ? undefined : await makeGuestImage(user.terminal, scratch);
  await using lock = await takeLock(user, holder);
  const earlier = (await hasProject(user)) ? await tryCleanUp(user, lock.lost) : undefined;
  if (earlier !== undefined) throw earlier;
  const stops = AbortSignal.any([user.terminal.interrupted, lock.lost]);
  using work = silentContext(user, scope.parts.includes('nixos') ? TIMEOUTS.nixos : TIMEOUTS.check, stops, scratch);
  const { context } = work;
  const checks = new Checks(user, context);
  const guests = new Guests(context, image);
  await createProject(context);
  const stop = await runChecks({ context, scope, checks, guests, scratch }).then(
    () => undefined,
    (error: unknown) => (error instanceof Error ? error : new Error(String(error))),
  );
  guests.hangUp();
  const ending = { results: checks.results, isWhole: stop === undefined };
  if (lock.lost.aborted) {
    const hint = 'see "n3xctl cluster status", and run: n3xctl cluster test --clean';
    return { ...ending, error: new CommandFailure(ERROR_CODES.lockLost, 'the test has lost its lock', { hint }) };
  }
  if (stop instanceof Interrupted) user.note('cleaning up; another Ctrl-C leaves that to the background');
  else checks.announce('cleaning up');
  return { ...ending, error: (await tryCleanUp(user, lock.lost)) ?? stop };
}

/** `cluster test` */
export async function test(context: Context, _: readonly string[], flags: TestFlags): Promise<void> {
  context.refuseStale();
  const holder = flags.holder ?? `${defaultHolder()}:${process.pid}:${randomBytes(4).toString('hex')}`;
  if (flags.clean) return await clean(context, holder);
  const path = resolve(context.terminal.cwd, flags.report);
  await checkReportPath(path);
  const scope = await readScope(context, flags);
  refuseEmpty(scope);
  failoverHost(scope);
  await hasProject(context);
  using _exit = context.terminal.delayExit?.();
  const { results, isWhole, error } = await runTest(context, scope, holder);
  const failures = results.filter(({ result }) => result === 'failed');
  const names = [...new Set(failures.map(({ host }) => host))];
  const passed = failures.length === 0 && error === undefined;
  await context.show({ passed, results, report: path }, { names, text: () => resultsText(results, context.paint) });
  await writeFile(path, reportText(scope, results, isWhole)).catch((cause: unknown) => {
    throw new N3xError(ERROR_CODES.storage, `cannot write the report ${path}: ${reasonOf(cause)}`, { cause });
  });
  context.tell(`${flags.report} is a report to send in, with stand-ins for your names and addresses`);
  if (error !== undefined) throw error;
  if (!passed) throw new ExitWith(EXIT_CODES.failed);
}
