/** `volume adopt`: turns disk images and shares that a VM declares itself into volumes that n3x manages. */

import type { VmView } from '@n3x/core/api/schemas';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { formatMemory } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { TRANSFER_TIMEOUT_MS, waitForTransfer } from '../../wait/transfer-wait.ts';
import { waitForBootIf } from '../../wait/vm-wait.ts';

export interface AdoptFlags {
  readonly pool?: string;
  readonly shared?: boolean;
  readonly exclusive?: boolean;
  readonly size?: string;
  readonly wait?: boolean;
}

/**
 * Lists the images and shares that have become volumes. While `volumeTransfer` is set, their data is still being taken
 * over.
 */
function adoptedText({ name, volumes = [], volumeTransfer, hostName }: VmView, isCopied: boolean): string {
  const verb = volumeTransfer === undefined ? 'is' : 'becomes';
  const lines = volumes.flatMap(({ declared, ...volume }) =>
    declared
      ? `vm ${name}: ${printable(declared.path)} ${verb} volume ${name}/${volume.name} (${declared.isShared ? 'shared' : formatMemory(volume.sizeMib)})\n`
      : [],
  );
  const aside = `originals that were copied are set aside when the guest starts: see \`n3xctl host orphans ${hostName}\`\n`;
  return `${lines.join('')}${isCopied ? aside : ''}`;
}

/** `volume adopt VM [PATH...]`. */
export async function adopt(
  context: Context,
  [name = '', ...paths]: readonly string[],
  flags: AdoptFlags,
): Promise<void> {
  context.refuseStale();
  const { pool, shared, exclusive } = flags;
  if (shared && exclusive) throw new UsageError('--shared and --exclusive contradict each other: give one of them');
  if (flags.size !== undefined) context.warn(['--size has no effect, because a folder has no size limit']);
  const body = {
    ...(paths.length > 0 && { paths }),
    ...(pool !== undefined && { pool }),
    ...((shared || exclusive) && { use: shared ? ('shared' as const) : ('exclusive' as const) }),
  };
  const deadline = context.deadline(TRANSFER_TIMEOUT_MS);
  const answer = await context.call('adoptVolumes', { params: { name }, body });
  context.showNotes(answer);
  const isUnderWay = answer.changed || answer.vm.volumeTransfer !== undefined;
  const { volumeTransfer } = answer.vm;
  const isCopied = volumeTransfer !== undefined && volumeTransfer.isInPlace !== true;
  const waits = isUnderWay && flags.wait !== false;
  const vm = waits ? await waitForBootIf(context, isCopied, await waitForTransfer(context, name, deadline)) : answer.vm;
  const text = () => (isUnderWay ? adoptedText(vm, isCopied) : `vm ${name}: unchanged\n`);
  await context.show({ ...answer, vm }, { names: [name], text });
}
