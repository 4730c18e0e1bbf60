/** `volume prune`: the button that deletes replaced volumes. */
import { awaitsRestore, isPrunable } from '@n3x/cli/sdk/texts/prunable';
import { call, LOCAL } from '../api/client.ts';
import { useRead } from '../live/reading.ts';
import { action } from '../parts/action.ts';
import { ctl } from '../parts/command.ts';
import type { View } from '../parts/elements.ts';
import { projectTarget } from '../parts/objects.ts';
import { bytes, some } from '../parts/words.ts';

/** Deletes the replaced volumes of `vm`, or of all VMs if it is undefined. Renders nothing while there are none. */
export function Prune({ vm }: { vm: string | undefined }): View {
  const { data } = useRead('listVolumes', { query: LOCAL }, ['volume', 'vm']);
  const all = data?.items ?? [];
  // Take the replaced volumes of the VM (of any VM without `vm`), except those whose replacement is still being
  // restored.
  const volumes = all.filter(
    (one) =>
      isPrunable(one) && (vm === undefined || (one.formerVm === vm && !one.vmDeleted)) && !awaitsRestore(one, all),
  );
  const owners = [...new Set(volumes.flatMap(({ formerVm }) => formerVm ?? []))];
  const totalBytes = volumes.reduce((sum, { usedBytes }) => sum + (usedBytes ?? 0), 0);
  const sizeClause = volumes.every(({ usedBytes }) => typeof usedBytes === 'number')
    ? `, with ${bytes(totalBytes)} of data`
    : '';
  const snapshotsClause = volumes.some((one) => one.snapshots !== undefined) ? ', and their snapshots' : '';
  return action({
    label: 'Delete',
    caption: 'Delete replaced volumes',
    needs: 'volume.delete',
    target: projectTarget(owners[0] ?? ''),
    names: volumes.map(({ uid }) => uid),
    noun: 'replaced volume',
    confirm: {
      verb: 'volume prune',
      line: ctl('volume prune', ...(vm === undefined ? [] : [vm])),
      effect: `n3x deletes the replaced volumes of ${some(owners)}${sizeClause}${snapshotsClause}. They are the only copies of the later writes. You cannot undo this.`,
      danger: true,
    },
    run: (ref) => call('deleteVolume', { params: { ref } }),
  });
}
