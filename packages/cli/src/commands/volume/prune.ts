/**
 * `volume prune [VM]`: deletes the detached volumes that restores, failovers and `vm recreate-volumes` have replaced.
 */

import type { VolumeView } from '@n3x/core/api/volume-routes';
import { N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { reportOf } from '../../output/error-report.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { replacedText } from '../../output/replica-text.ts';
import { usedText } from '../../output/volume-text.ts';
import { awaitsRestore, isPrunable } from '../../sdk/texts/prunable.ts';
import { concernsOneVm } from '../../verbs/several.ts';
import { projectOfVolume } from '../../verbs/volume-reference.ts';
import { waitUntilGone } from '../../wait/gone-wait.ts';
import type { ConsentFlags } from './verbs.ts';

interface Flags extends ConsentFlags {
  readonly host?: string;
  readonly dryRun?: true;
  readonly wait?: boolean;
}

function volumeLine(volume: VolumeView): string {
  const { uid, name, formerVm, host, replaced, snapshots } = volume;
  const what =
    replaced === undefined
      ? `the former ${name} of ${formerVm}, which got an empty one instead`
      : replacedText(replaced, Date.now());
  const also = snapshots === undefined ? '' : `, with its snapshots (${snapshots})`;
  return `${uid} on ${host ?? 'no host'}, ${usedText(volume)} of data: ${what}${also}\n`;
}

async function vmExists(context: Context, name: string): Promise<boolean> {
  try {
    await context.call('getVm', { params: { name }, query: { consistency: 'linearizable' } });
    return true;
  } catch (error) {
    if (error instanceof N3xError && error.code === 'N3X_NOT_FOUND') return false;
    throw error;
  }
}

/**
 * Lists the replaced volumes that match the VM, `--host` and the selected project. Leaves out, with a note, those whose
 * replacement is still being restored.
 */
async function findReplaced(context: Context, vm: string | undefined, { host }: Flags): Promise<VolumeView[]> {
  const query = { consistency: 'linearizable' } as const;
  const { items } = await context.call('listVolumes', { query });
  const project = vm === undefined ? context.chosenProject : undefined;
  const ofName = items.filter((one) => (one.vm ?? one.formerVm) === vm);
  // The name of a deleted VM means its volumes only until another VM has that name.
  const meansDeleted = vm !== undefined && ofName.some((one) => one.vmDeleted) && !(await vmExists(context, vm));
  // Look up the VM or host if no volume matches it, so that a typo gives an error instead of an empty result.
  if (vm !== undefined && ofName.length === 0) await context.call('getVm', { params: { name: vm }, query });
  if (host !== undefined && !items.some((one) => one.host === host))
    await context.call('getHost', { params: { name: host }, query });
  // Each comparison below is true if its filter is not set.
  const replaced = items.filter(
    (one) =>
      isPrunable(one) &&
      (vm === undefined || (one.formerVm === vm && (meansDeleted || !one.vmDeleted))) &&
      (host ?? one.host) === one.host &&
      (project ?? projectOfVolume(one)) === projectOfVolume(one),
  );
  const isNeeded = (one: VolumeView) => awaitsRestore(one, items);
  for (const { uid, name, formerVm } of replaced.filter(isNeeded))
    context.note(
      `volume ${uid} stays until ${formerVm}/${name} is restored. \`n3xctl volume delete ${uid}\` deletes it sooner`,
    );
  return replaced.filter((one) => !isNeeded(one));
}

/**
 * `volume prune [VM]`. If a volume cannot be deleted, for example because its VM is protected, the others are still
 * deleted.
 */
export async function prune(context: Context, [vm]: readonly string[], flags: Flags): Promise<void> {
  context.refuseStale();
  const volumes = await findReplaced(context, vm, flags);
  const list = volumes.map(volumeLine).join('');
  if (flags.dryRun || volumes.length === 0) {
    const names = volumes.map(({ uid }) => uid);
    const value = flags.dryRun ? { wouldDelete: names } : { deleted: names };
    return await context.show(value, {
      names,
      text: () => (list ? `${list}nothing was changed\n` : 'no replaced volumes to delete\n'),
    });
  }
  // The user confirms by typing `prune`.
  await agree(context, `${list}these volumes are the only copies of that data`, 'prune', flags.yes === true);
  const deleted: string[] = [];
  let exitCode = 0;
  const protectedVms = new Set<string | null>();
  for (const { uid, formerVm } of volumes) {
    if (protectedVms.has(formerVm)) continue;
    try {
      await context.call('deleteVolume', { params: { ref: uid } });
      deleted.push(uid);
    } catch (error) {
      if (!concernsOneVm(error)) throw error;
      if (error.details?.['protected'] === true) protectedVms.add(formerVm);
      context.note(`volume ${uid}: not deleted: ${error.message}`);
      exitCode = Math.max(exitCode, reportOf(error).exitCode);
    }
  }
  if (flags.wait) for (const uid of deleted) await waitUntilGone(context, 'volume', uid);
  const text = () => deleted.map((uid) => `volume ${uid}: ${flags.wait ? 'deleted' : 'delete requested'}\n`).join('');
  await context.show({ deleted }, { names: deleted, text });
  if (exitCode !== 0) throw new ExitWith(exitCode);
}
