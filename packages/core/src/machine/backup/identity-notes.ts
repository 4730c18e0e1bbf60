/**
 * Writes notes about the network identity of a restored VM: a new MAC, or a machine id and host keys shared with the
 * original.
 */
import type { VmSpec } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';

/** Notes for a VM that is restored as `name` with this spec. `original` is its name in the backup or the export. */
export function identityNotes(state: ClusterState, original: string, name: string, { source }: VmSpec): string[] {
  if (source.kind !== 'inline') return [];
  // The interfaces that may get their address from the user's router: those on no network of n3x, or on a bridged one.
  const withRouter = source.interfaces.filter((one) => {
    if (one.type === 'user') return false;
    return one.network === undefined || state.table('network').get(one.network)?.spec.link?.bridge !== undefined;
  });
  const notes: string[] = [];
  if (withRouter.some(({ mac }) => mac === undefined)) {
    notes.push(
      `the VM gets a new MAC: if your router reserves an address for it, enter the MAC from \`n3xctl vm show ${name}\``,
    );
  }
  if (source.boot === undefined || name === original) return notes;
  const kept = `${source.boot.cloudInit ? '' : 'host name, network settings, '}machine id and ssh host keys`;
  return [...notes, `the guest keeps the ${kept} of ${original}: if both will run, change them in the copy`];
}
