/**
 * Lets a confined host ask the leader to pin the sources of a build, so that other hosts can repeat that build. A pin
 * is the exact version of a source, such as nixpkgs or a flake.
 */

import { clusterPins } from '../../model/cluster/sources.ts';
import { moveTargetId } from '../../model/move/move.ts';
import { isLocalFlake } from '../../model/names.ts';
import type { Pin } from '../../model/vm/built.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { allNeeds, awaitsLookup, type Need, pinFor, pinsFor } from '../../model/vm/vm-pins.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import { aboutVm } from '../about.ts';
import type { Entry } from '../kind.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { ClusterCommand } from './commands.ts';
import { fixedPins, shareSources } from './sources.ts';

/**
 * Whether a flake reference is a local path, whose content depends on the host that reads it. Paths in the Nix store do
 * not count.
 */
function isHostLocal(ref: string): boolean {
  // A path in the Nix store with `..` or an encoded dot (`%2e`) could lead out of the store, so it counts as local.
  return isLocalFlake(ref) && !/^(?:path:)?\/nix\/store\/\w(?!.*(?:\.\.|%2e))/i.test(ref);
}

/** The sources of a VM that are not among `pins`, and that the leader can look up. */
export function unpinnedNeeds(vm: Vm, pins: readonly Pin[]): Need[] {
  return allNeeds(vm.spec).filter((need) => pinFor(need, pins) === undefined && !isHostLocal(need.ref ?? ''));
}

/**
 * Stores the result of a lookup on the VM, and warns if a source is still unpinned. `found` holds the pins that the
 * leader has looked up.
 */
function storeLookup(tx: Transaction, vm: Vm, found: readonly Pin[]): void {
  const all = pinsFor(vm.spec, [...fixedPins(tx.state, vm), ...found, ...clusterPins(tx.state.cluster?.sources)]);
  // A pin with an `agentId` comes only from a confined host, so it is left out.
  const pins = all.filter(({ agentId }) => agentId === undefined);
  tx.put({ ...vm, lookup: { generation: vm.generation, pins } });
  const [missing] = unpinnedNeeds(vm, all);
  if (missing === undefined) return;
  const message = `the leader cannot read ${missing.ref ?? missing.role}, so other hosts can take this VM only while they find the same version there: see nix.lookupFailed in the leader's journal`;
  tx.event(aboutVm(vm.name), 'SourceNotVouched', clip(message, 1024), 'warning');
}

/**
 * Applies `vmSourcesAsk`: marks the VM as waiting for the leader's lookup. If the log has pinned all its sources, it is
 * answered immediately.
 */
export function applyVmSourcesAsk(
  tx: Transaction,
  { hostId, name, uid }: ClusterCommand<'vmSourcesAsk'>,
  { cluster }: Entry,
): Verdict {
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || (vm.assignment?.hostId !== hostId && moveTargetId(vm) !== hostId)) return unchanged();
  const { generation } = vm;
  if (vm.lookup?.generation === generation || wantedBuild(vm) !== undefined) return unchanged();
  if (unpinnedNeeds(vm, fixedPins(tx.state, vm)).length > 0) tx.put({ ...vm, lookup: { generation } });
  else {
    shareSources(tx, cluster, vm, []);
    storeLookup(tx, vm, []);
  }
  return done();
}

/**
 * Applies `vmSourcesFound`: shares the pins with the cluster and the VM's set, and answers the VM's lookup if it waits
 * for one.
 */
export function applyVmSourcesFound(
  tx: Transaction,
  { name, uid, generation, pins }: ClusterCommand<'vmSourcesFound'>,
  { cluster }: Entry,
): Verdict {
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || vm.generation !== generation) return unchanged();
  const isShared = shareSources(tx, cluster, vm, pins);
  if (!awaitsLookup(vm)) return isShared ? done() : unchanged();
  storeLookup(tx, vm, pins);
  return done();
}
