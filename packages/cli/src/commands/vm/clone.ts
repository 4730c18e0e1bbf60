/** The verbs that clone and rename a VM. */

import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { vmLine } from '../../output/vm-text.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { parseInterfaces } from '../../sdk/requests/network.ts';
import { DEFAULT_PROJECT, vmNameIn } from '../../sdk/requests/project-name.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';

export interface RenameFlags {
  readonly force?: true;
  readonly dryRun?: true;
  readonly wait?: boolean;
}

export interface CloneFlags extends Omit<RenameFlags, 'force'> {
  readonly snapshot?: string;
  readonly host?: string;
  readonly start: boolean;
  readonly quiesce?: boolean;
  readonly net?: readonly string[];
}

/** Qualifies the new `name` with the project of `vm`, unless it names a project itself. */
function inProjectOf(vm: string, name: string): string {
  return vmNameIn(vm.includes('.') ? vm.slice(0, vm.indexOf('.')) : DEFAULT_PROJECT, name);
}

/** Waits if the flags ask for it, and shows the VM. */
async function finish(
  context: Context,
  answer: RouteResult<'cloneVm'>,
  done: string,
  flags: RenameFlags,
  deadline: Deadline,
): Promise<void> {
  let { vm } = answer;
  context.warn(answer.notes ?? []);
  if (flags.dryRun) {
    const text = () =>
      `vm ${vm.name}: would be ${done}${vm.hostName ? `, on ${vm.hostName}` : ''}; nothing was changed\n`;
    return await context.show(answer, { names: [vm.name], text });
  }
  if (flags.wait) {
    // A volume with an `origin` is still to be filled from another volume's data.
    for (const { uid, origin } of vm.volumes ?? []) if (origin) await waitForData(context, vm.name, uid, deadline);
    vm = await waitForVm(context, { goal: vm.power, vm, deadline });
  }
  // Until its host has seen the new name, the status describes the guest under the old name.
  const isStoppingForRename = vm.phase === 'running' && vm.status.observedGeneration < (vm.renamed?.generation ?? 0);
  const text = () => vmLine(isStoppingForRename ? { ...vm, phase: 'stopping' } : vm, done);
  await context.show({ ...answer, vm }, { names: [vm.name], text });
}

/** Waits until the host has filled the volume `ref` with its data. Rejects if the host reports a problem. */
function waitForData(context: Context, vm: string, ref: string, deadline: Deadline): Promise<true> {
  const show = `n3xctl vm show ${vm}`;
  const check = async (): Promise<true | undefined> => {
    const { restoring } = await context.call('getVolume', {
      deadline,
      signal: context.terminal.interrupted,
      params: { ref },
    });
    // `restoring` disappears when the volume is complete. A result of undefined means: keep polling.
    if (!restoring?.problem) return restoring === undefined || undefined;
    throw new CommandFailure(ERROR_CODES.driver, `vm ${vm} lacks its data: ${printable(restoring.problem)}`, {
      hint: show,
    });
  };
  return pollWithProgress(context, deadline, () => ({ what: `the data of vm ${vm}`, show }), check);
}

/** `vm clone VM NEW`. */
export async function clone(
  context: Context,
  [name = '', to = '']: readonly string[],
  flags: CloneFlags,
): Promise<void> {
  context.refuseStale();
  const { snapshot, host, start, quiesce, dryRun } = flags;
  const { request: deadline, whole } = waitDeadlines(context, flags.wait === true);
  const interfaces = flags.net && parseInterfaces('--net', flags.net);
  const body = { to: inProjectOf(name, to), snapshot, host, start, quiesce, interfaces };
  const answer = await context.call('cloneVm', { deadline, params: { name }, body, dryRun });
  await finish(context, answer, `cloned from ${name}`, flags, whole);
}

/** `vm rename VM NEW`. */
export async function rename(
  context: Context,
  [name = '', to = '']: readonly string[],
  flags: RenameFlags,
): Promise<void> {
  context.refuseStale();
  const { request: deadline, whole } = waitDeadlines(context, flags.wait === true);
  const body = { to: inProjectOf(name, to), force: flags.force };
  const answer = await context.call('renameVm', { deadline, params: { name }, body, dryRun: flags.dryRun });
  await finish(context, answer, `renamed from ${name}`, flags, whole);
}
