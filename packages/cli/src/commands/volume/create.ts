/** The verb that creates a volume, for a VM or without one. */

import type { RouteBodyInput } from '@n3x/core/api/routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { ADDING_VOLUME, plugProblem, RESTART_NEEDED, VOLUME_FAILED } from '@n3x/core/model/volume/hot-plug';
import { smallDiskNotes } from '@n3x/core/model/volume/root-disk';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { parseVolume } from '../../sdk/requests/volume.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';
import { waitForVolumeWork } from '../../wait/volume-wait.ts';
import { show } from './attach.ts';

export interface CreateFlags {
  readonly host?: string;
  readonly wait?: boolean;
}

/**
 * Waits until the host of a running VM has added the volume, as far as it can without restarting the guest. Rejects if
 * that fails.
 */
function waitForDisk(context: Context, name: string, uid: string, deadline: Deadline): Promise<true> {
  const hint = `n3xctl vm show ${name}`;
  const check = async (): Promise<true | undefined> => {
    const vm = await context.call('getVm', { deadline, signal: context.terminal.interrupted, params: { name } });
    const { phase, reason, message, observedGeneration } = vm.status;
    if (observedGeneration < vm.generation && phase !== 'lost') return undefined;
    if (reason === VOLUME_FAILED || phase === 'lost' || phase === 'failed') {
      throw new CommandFailure(ERROR_CODES.driver, `vm ${name} lacks volume ${uid}: ${printable(message)}`, { hint });
    }
    const volume = vm.volumes?.find((one) => one.uid === uid);
    const { source } = vm.spec;
    const canHotPlug = source.kind === 'inline' && plugProblem(source, volume?.name ?? '') === undefined;
    const isHostApplying = reason === ADDING_VOLUME || (vm.revision?.state === 'pending' && vm.power === 'running');
    // Keep polling until the volume exists and, if the running guest can take it, the host has plugged it in.
    if (volume?.created === false || (canHotPlug && isHostApplying)) return undefined;
    // Only the host knows whether cloud-hypervisor can take the disk.
    if (canHotPlug && reason === RESTART_NEEDED) context.warn([`${name} ${printable(message)}`]);
    return true;
  };
  return pollWithProgress(context, deadline, () => ({ what: `volume ${uid} of vm ${name}`, show: hint }), check);
}

async function createDetached(
  context: Context,
  asked: RouteBodyInput<'createVolume'>,
  { host, wait }: CreateFlags,
): Promise<void> {
  const { name, sizeMib, fsType, pool, mountPoint, image, bus } = asked;
  if ((mountPoint ?? image ?? bus) !== undefined) {
    throw new UsageError('volume create: a mount point, an image or a bus needs a VM', 'name the VM before the volume');
  }
  const { request: deadline, whole } = waitDeadlines(context, wait === true);
  const body = { name: vmNameIn(context.project, name), sizeMib, fsType, pool, host };
  const answer = await context.call('createDetachedVolume', { deadline, body });
  // The API reports a volume that its host has not yet created as `restoring`.
  const volume =
    wait && answer.volume
      ? await waitForVolumeWork(context, 'restoring', answer.volume.uid, whole, 'created')
      : answer.volume;
  await show(context, name, { ...answer, volume }, `created as ${name} on ${volume?.host}, without a VM`);
}

/** `volume create [VM] NAME:SIZE`. */
export async function create(context: Context, args: readonly string[], flags: CreateFlags): Promise<void> {
  context.refuseStale();
  const text = args.at(-1) ?? '';
  const name = args.at(-2);
  if (name === undefined && !/[:=]/.test(text)) {
    throw new UsageError(
      'volume create: the volume is missing',
      `for example: n3xctl volume create ${text || 'web'} data:10G:/data`,
    );
  }
  const { from, sizeMib, ...asked } = parseVolume(text, 'volume create');
  if (from !== undefined) {
    throw new UsageError(
      `volume create: from= names an existing volume`,
      `attach it instead: n3xctl volume attach ${from} ${name ?? 'VM'}`,
    );
  }
  if (sizeMib === undefined) throw new UsageError(`volume create: ${asked.name} needs a size`);
  const body = { ...asked, sizeMib };
  if (name === undefined) return await createDetached(context, body, flags);
  if (flags.host !== undefined)
    throw new UsageError(`volume create: a volume of ${name} is on its host: leave out --host`);
  const { request: deadline, whole } = waitDeadlines(context, flags.wait === true);
  const answer = await context.call('createVolume', { deadline, params: { name }, body });
  let { volume } = answer;
  context.warn([...smallDiskNotes(body).map(({ message }) => message), ...(answer.notes ?? [])]);
  context.showNotes(answer.ended ?? {});
  // The answer has notes only if the VM is running, and only then is there anything to wait for.
  if (flags.wait && answer.notes && volume) {
    await waitForDisk(context, name, volume.uid, whole);
    volume = await context.call('getVolume', { params: { ref: volume.uid } });
  }
  await show(context, asked.name, { ...answer, volume }, `created as ${asked.name} of VM ${name}`);
}
