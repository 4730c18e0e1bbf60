/** `cluster test`: tests the cluster by running small VMs on it and querying their guests. */
import { randomBytes } from 'node:crypto';
import { access, constants, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure, Interrupted } from '../../output/error-report.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { defaultHolder } from '../lock/claim.ts';
import { Checks } from './checks.ts';
import { checkProject, cleanUp, createProject, hasProject } from './clean-up.ts';
import { checkFailover, failoverHost, waitForReturn } from './failover-check.ts';
import { type GuestImage, makeGuestImage } from './guest-image.ts';
import { Guests } from './guests.ts';
import { checkHost, wantsHostChecks } from './host-checks.ts';
import { startJanitor } from './janitor.ts';
import { takeLock } from './lock.ts';
import { TEST_PROJECT } from './names.ts';
import { checkNetwork } from './network-checks.ts';
import { checkNixos } from './nixos-check.ts';
import { reportText } from './report.ts';
import { isClusterError, type Result, resultsText } from './results.ts';
import { guestHosts, guestObstacle, hostObstacle, type Part, readScope, type Scope, type ScopeFlags } from './scope.ts';
import type { TestRun } from './trial.ts';
import { workContext } from './work-context.ts';

export interface TestFlags extends ScopeFlags {
  readonly report: string;
  readonly clean?: true;
  /** For n3x's own tests: boots with BIOS, because the UEFI firmware takes half of the time of an emulated boot. */
  readonly bios?: true;
  /** Set by the janitor, the process that cleans up after a killed n3xctl: the holder of the killed test's lock. */
  readonly holder?: string;
}

/** Default time limits of a check, of a check that builds a NixOS guest, and of each step of the clean-up. */
const TIMEOUTS = { check: '5m', nixos: '30m', cleanUp: '2m' } as const;

/** Cleans up, unless `signal` aborts first. Returns an error that says what remains, or undefined on success. */
async function tryCleanUp(userContext: Context, signal: AbortSignal): Promise<CommandFailure | undefined> {
  const context = workContext(userContext, { timeout: TIMEOUTS.cleanUp, signal: () => signal });
  try {
    await cleanUp(context, (notes) => userContext.warn(notes.map(printable)));
    return undefined;
  } catch (cause) {
    if (!isClusterError(cause)) throw cause;
    const message = `project ${TEST_PROJECT} stays: ${cause.message}`;
    const hint = 'repair that, and run: n3xctl cluster test --clean';
    // After Ctrl-C, n3xctl prints no other kind of error.
    if (userContext.terminal.interrupted.aborted) return new Interrupted(message, hint);
    return new CommandFailure(ERROR_CODES.driver, message, { hint, cause });
  } finally {
    context.close();
  }
}

/** `cluster test --clean` */
async function clean(context: Context, holder: string): Promise<void> {
  await using lock = await takeLock(context, holder);
  const changed = await hasProject(context);
  const failure = await tryCleanUp(context, lock.lost);
  if (failure !== undefined) throw failure;
  const text = () => `${changed ? `project ${TEST_PROJECT}: deleted` : 'nothing to clean up'}\n`;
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

async function runChecks(trial: TestRun): Promise<void> {
  const { scope, checks } = trial;
  for (const host of scope.hosts) {
    const obstacle = guestObstacle(host);
    if (obstacle !== undefined) checks.add({ host: host.name, check: 'host' }, obstacle);
    if (obstacle !== undefined || !wantsHostChecks(scope.parts)) continue;
    checks.announce(`testing host ${host.name}`);
    await checkHost(trial, host);
  }
  for (const network of scope.parts.includes('network') ? scope.networks : []) {
    checks.announce(`testing network ${network.name}`);
    await checkNetwork(trial, network);
  }
  const usableHosts = scope.hosts.filter((one) => hostObstacle(one) === undefined);
  for (const host of scope.parts.includes('nixos') ? usableHosts : []) {
    checks.announce(`testing a NixOS guest on ${host.name}`);
    await checks.run({ host: host.name, check: 'nixos' }, () => checkNixos(trial, host));
  }
  const hostToFail = failoverHost(scope);
  if (hostToFail === undefined) return;
  checks.announce(`testing the failover of ${hostToFail.name}`);
  await checks.run({ host: hostToFail.name, check: 'failover' }, () => checkFailover(trial, hostToFail));
  await waitForReturn(trial, hostToFail);
}

/** How a test has ended. `error` is what has stopped it, or its clean-up. */
interface TestOutcome {
  readonly results: readonly Result[];
  /** Whether all checks ran. */
  readonly isWhole: boolean;
  readonly error: Error | undefined;
}

async function runTest(
  userContext: Context,
  scope: Scope,
  holder: string,
  firmware: GuestImage['firmware'],
): Promise<TestOutcome> {
  const scratch = await mkdtemp(join(tmpdir(), 'n3x-test-'));
  await using _files = { [Symbol.asyncDispose]: () => rm(scratch, { recursive: true, force: true }) };
  // The janitor is a separate process that cleans up if n3xctl is killed.
  using _janitor = startJanitor(userContext, holder, scratch);
  const needsImage = scope.parts.some((part) => part !== 'nixos') || scope.flags.failover !== undefined;
  const image =
    !needsImage || guestHosts(scope).length === 0
      ? undefined
      : await makeGuestImage(userContext.terminal, scratch, firmware);
  await using lock = await takeLock(userContext, holder);
  const stopSignal = AbortSignal.any([userContext.terminal.interrupted, lock.lost]);
  const timeout = scope.parts.includes('nixos') ? TIMEOUTS.nixos : TIMEOUTS.check;
  using checks = new Checks(userContext, stopSignal, { timeout, stateDirectory: scratch });
  const { context } = checks;
  if (await hasProject(userContext)) {
    checks.announce('cleaning up after an earlier test');
    // Ignore a failure: leftovers do not hinder this test, and its final clean-up reports them.
    await tryCleanUp(userContext, stopSignal);
  }
  context.restartClock();
  const guests = new Guests(context, image, await createProject(context));
  const stopError = await runChecks({ context, scope, checks, guests, scratch }).then(
    () => undefined,
    (error: unknown) => (error instanceof Error ? error : new Error(String(error))),
  );
  guests.closeConsoles();
  const ending = { results: checks.results, isWhole: stopError === undefined };
  if (lock.lost.aborted) {
    const hint = 'see "n3xctl cluster status", and run: n3xctl cluster test --clean';
    return { ...ending, error: new CommandFailure(ERROR_CODES.lockLost, 'the test has lost its lock', { hint }) };
  }
  if (stopError instanceof Interrupted) userContext.note('cleaning up; another Ctrl-C leaves that to the background');
  else checks.announce('cleaning up');
  return { ...ending, error: (await tryCleanUp(userContext, lock.lost)) ?? stopError };
}

/** The error for a check that `--only` names, and that was always skipped. */
function untestedPartError({ flags, parts }: Scope, results: readonly Result[]): N3xError | undefined {
  const hasRun = (part: Part) => results.some(({ check, result }) => check === part && result !== 'skipped');
  const part = flags.only === undefined ? undefined : parts.find((one) => !hasRun(one));
  return part && new N3xError(ERROR_CODES.refused, `--only ${part}: this check could not run on any host`);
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
  // Called only to refuse an unsuitable `--failover` host before anything is created.
  failoverHost(scope);
  await checkProject(context);
  using _exit = context.terminal.delayExit?.();
  const { results, isWhole, error } = await runTest(context, scope, holder, flags.bios ? 'bios' : 'uefi');
  // The report comes first, because n3xctl ends at once if the reader of its output has gone.
  const reportError = await writeFile(path, reportText(scope, results, isWhole)).catch(
    (cause: unknown) =>
      new N3xError(ERROR_CODES.storage, `cannot write the report ${path}: ${reasonOf(cause)}`, { cause }),
  );
  const failures = results.filter(({ result }) => result === 'failed');
  const names = [...new Set(failures.map(({ host }) => host))];
  const problem = error ?? reportError ?? (failures.length === 0 ? untestedPartError(scope, results) : undefined);
  const passed = failures.length === 0 && problem === undefined;
  await context.show({ passed, results, report: path }, { names, text: () => resultsText(results, context.paint) });
  if (!reportError)
    context.tell(`${flags.report} is a report that you can share, with placeholders for your names and addresses`);
  if (problem !== undefined) throw problem;
  if (!passed) throw new ExitWith(EXIT_CODES.failed);
}
