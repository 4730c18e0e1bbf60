/** Runs all checks on a host. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Examination, Finding } from '@n3x/core/api/doctor-routes';
import { STATUSES } from '@n3x/core/api/doctor-text';
import { describeError } from '@n3x/core/base/errors';
import { isDenied } from '../../base/files.ts';
import { CLUSTER_CHECKS } from './checks/cluster.ts';
import { COPY_CHECKS } from './checks/copies.ts';
import { DEVICE_CHECKS } from './checks/devices.ts';
import { DISK_CHECKS } from './checks/disks.ts';
import { GUEST_CHECKS } from './checks/guests.ts';
import { KERNEL_CHECKS } from './checks/kernel.ts';
import { LINK_CHECKS } from './checks/links.ts';
import { NIX_CHECKS } from './checks/nix.ts';
import { SERVICE_CHECKS } from './checks/service.ts';
import { SMART_CHECKS } from './checks/smart.ts';
import { type CheckResult, unknown } from './survey/check-result.ts';
import type { Subject } from './survey/subject.ts';
import { type Check, Survey } from './survey/survey.ts';

/** All checks. Their ids are part of the interface. */
export const CHECKS = {
  ...SERVICE_CHECKS,
  ...KERNEL_CHECKS,
  ...GUEST_CHECKS,
  ...DEVICE_CHECKS,
  ...DISK_CHECKS,
  ...SMART_CHECKS,
  ...NIX_CHECKS,
  ...LINK_CHECKS,
  ...CLUSTER_CHECKS,
  ...COPY_CHECKS,
};

/** Time limit in ms for all checks. It leaves a margin within the 10 s limit of a request. */
const LIMIT_MS = 7_000;
const TEXT_MAX = 1000;

/** The results of each check, by the check's id. */
export type Verdicts = readonly (readonly [id: string, verdicts: readonly CheckResult[]])[];

/** Checks that still run. A check that hangs on a dead disk must not start again, because each run would take a thread. */
export type Pending = Map<string, Promise<CheckResult[]>>;

async function runOneCheck(check: Check, survey: Survey): Promise<CheckResult[]> {
  try {
    return await check(survey);
  } catch (error) {
    if (survey.subject.running === undefined && isDenied(error))
      return [unknown('this check needs root', 'sudo n3xctl doctor')];
    return [unknown(`the check failed: ${describeError(error)}`)];
  }
}

/** Runs the checks at the same time. Never rejects: a check that fails or is late has the status `unknown`. */
export async function runChecks(
  subject: Subject,
  pending: Pending = new Map(),
  checks: Readonly<Record<string, Check>> = CHECKS,
  limitMs = LIMIT_MS,
): Promise<Verdicts> {
  const survey = new Survey(subject);
  const timeout = Promise.withResolvers<CheckResult[]>();
  const timer = setTimeout(
    () => timeout.resolve([unknown(`the check did not end within ${limitMs / 1000} s`)]),
    limitMs,
  );
  const started: Promise<Verdicts[number]>[] = [];
  for (const [id, check] of Object.entries(checks)) {
    const work = pending.get(id) ?? runOneCheck(check, survey).finally(() => pending.delete(id));
    pending.set(id, work);
    started.push(Promise.race([work, timeout.promise]).then((verdicts) => [id, verdicts]));
    // Starting a program holds the event loop for some milliseconds.
    await nextTurn();
  }
  const verdicts = await Promise.all(started);
  clearTimeout(timer);
  return verdicts;
}

/**
 * Builds the report from the worst result of each check. A result that names a VM which `maySee` rejects loses its
 * message and its remedy.
 */
export function examinationOf(host: string, all: Verdicts, maySee: (vm: string) => boolean = () => true): Examination {
  const findings = all.flatMap(([id, verdicts]): Finding[] => {
    const [worst, ...rest] = verdicts.toSorted((a, b) => STATUSES.indexOf(a.status) - STATUSES.indexOf(b.status));
    if (worst === undefined) return [];
    const { status, message, remedy, vms } = worst;
    if (!vms.every(maySee)) return [{ id, status, message: 'this concerns a VM that you may not see', remedy: '' }];
    const more = rest.filter((one) => one.status === 'bad' || one.status === 'warn').length;
    const text = message.slice(0, TEXT_MAX) + (more === 0 ? '' : ` (and ${more} more)`);
    // Drop a remedy that is too long, because a truncated command could do harm.
    return [{ id, status, message: text, remedy: remedy.length > TEXT_MAX ? '' : remedy }];
  });
  return { host, atMs: Date.now(), findings };
}
