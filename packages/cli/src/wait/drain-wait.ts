/** Polls a drain until the host is empty and its VMs have started elsewhere, or until the drain is stuck or expires. */

import type { DrainView } from '@n3x/core/api/move-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { drainLine, stayingText } from '../output/drain-text.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { reportKills } from './kills.ts';
import { pollWithProgress } from './poll.ts';

/**
 * How long, in ms, the drain must stay stuck before the wait fails. A target host may be unreachable for only a moment.
 */
const STUCK_MS = 3_000;

/** Builds the error for a drain that is stuck or has expired, with a hint on how to continue. */
function failureOf(name: string, view: DrainView): CommandFailure {
  const isExpired = view.drain?.outcome === 'expired';
  const failed = view.vms.find((vm) => vm.hasLeft === true && vm.state === 'stuck');
  const stuckReason =
    failed === undefined ? 'the other VMs cannot move' : `VM ${failed.name} has left and does not start`;
  const goalWord = view.vms.some((vm) => vm.hasLeft === true) ? 'drained' : 'empty';
  const nextStep =
    failed === undefined ? 'it continues when they can: n3xctl vm gaps says how' : failedStartHint(failed);
  const hint = isExpired
    ? `n3xctl host drain ${name} continues it, n3xctl host undrain ${name} ends it`
    : `${nextStep}; n3xctl host undrain ${name} ends it`;
  const message = `host ${name} is not ${goalWord}: ${isExpired ? 'the deadline passed' : stuckReason}, ${drainLine(view)}`;
  return new CommandFailure(ERROR_CODES.refused, message, {
    log: stayingText(view),
    hint,
    details: { name, left: view.vms.map((vm) => ({ name: vm.name, text: vm.text })) },
  });
}

function failedStartHint({ name, to }: DrainView['vms'][number]): string {
  if (to === null) return `the drain continues when ${name} has a host: see n3xctl vm explain ${name}`;
  return `the drain continues when ${name} starts: repair ${to}, or run n3xctl host cordon ${to} and n3xctl vm migrate ${name}`;
}

/** Waits until the host is drained, and gives the last view. Rejects with `CommandFailure` when VMs stay or do not start. */
export async function waitForDrain(context: Context, name: string, deadline: Deadline): Promise<DrainView> {
  let line = '';
  let firstIndex: number | undefined;
  const names = new Set<string>();
  let stuckSince: number | undefined;
  const check = async (): Promise<DrainView | undefined> => {
    const view = await context.call('getDrain', { deadline, signal: context.terminal.interrupted, params: { name } });
    line = drainLine(view);
    firstIndex ??= view.index;
    for (const vm of view.vms) names.add(vm.name);
    if (view.drain === null) {
      throw new CommandFailure(ERROR_CODES.conflict, `someone else ended the drain of host ${name}`);
    }
    const { outcome } = view.drain;
    if (outcome === 'drained') return view;
    if (outcome !== 'stuck') stuckSince = undefined;
    else stuckSince ??= performance.now();
    const isStuck = stuckSince !== undefined && performance.now() - stuckSince >= STUCK_MS;
    if (!isStuck && outcome !== 'expired') return undefined;
    throw failureOf(name, view);
  };
  const waitStatus = () => ({
    what: `the drain of host ${name}${line === '' ? '' : ` (${line})`}`,
    show: `n3xctl host show ${name}`,
  });
  try {
    return await pollWithProgress(context, deadline, waitStatus, check, { label: name, line: () => line });
  } finally {
    if (!context.terminal.interrupted.aborted) await reportKills(context, names, firstIndex ?? 0);
  }
}
