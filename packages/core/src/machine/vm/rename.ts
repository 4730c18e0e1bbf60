/**
 * Renames VMs. One entry changes the name everywhere in the state. The VM keeps its uid, its host and its epoch.
 * Volumes and snapshots are stored by their own ids, so no data moves. The host removes the old name before it starts
 * the new one.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { preemptedBy } from '../../model/move/move.ts';
import type { Network } from '../../model/network/network.ts';
import { type GuestSelector, ruleText } from '../../model/network/network-rule.ts';
import { withNamedGuest } from '../../model/vm/flake-attribute.ts';
import { bootOf, type Vm } from '../../model/vm/vm.ts';
import { localName } from '../../model/vm/vm-name.ts';
import { isInVmDirectory } from '../../model/volume/data-place.ts';
import { dataPlaceText, placeAdvice, volumeObstacle } from '../../model/volume/data-place-text.ts';
import { unsavedPlaces } from '../../model/volume/vm-data.ts';
import { comesFrom } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { busyProblem } from '../activity/busy.ts';
import { unmanagedNameProblem } from '../claim/collisions.ts';
import { snapshotsOf } from '../snapshot/find.ts';
import { renameCycle, renamedSuccessors, setsAfter } from '../start-order/changes.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { policiesAffectedByRename } from '../user/policy-names.ts';
import { done, no, staleRequestRefusal, type Verdict } from '../verdict.ts';
import type { VmCommand } from './commands.ts';
import { findSourceVm, type NamedDraft } from './new-name.ts';

type Rename = VmCommand<'vmRename'>;

/**
 * Why the VM cannot give up its directory on the host, which is named after it; undefined when it can. A "place" is a
 * disk image, share or device in which the guest's own Nix code keeps data.
 */
function directoryProblem(vm: Vm): string | undefined {
  const places = vm.spec.disposable === true ? [] : (vm.dataPlaces ?? []);
  const absolutePlace = places.find(({ fullPath }) => fullPath !== undefined);
  if (absolutePlace !== undefined)
    return `its configuration names ${absolutePlace.fullPath}. Write ${absolutePlace.path} there instead, and rebuild it`;
  const placeInDirectory = unsavedPlaces(vm).find(
    (one) => places.includes(one) && (isInVmDirectory(one) || one.type === 'unknown'),
  );
  if (placeInDirectory === undefined) return undefined;
  const cannotBecomeVolume =
    placeInDirectory.type !== 'unknown' && volumeObstacle(placeInDirectory, places) !== undefined;
  const wayOut = cannotBecomeVolume ? 'move that out of the directory first' : placeAdvice(vm, placeInDirectory);
  return `it keeps data in its directory, in ${dataPlaceText(placeInDirectory)}: ${wayOut}`;
}

/** Why the VM cannot get another name, however long the user waits. */
function permanentProblem(vm: Vm): string | undefined {
  const { name, memberOf } = vm;
  if (memberOf !== undefined)
    return `the set ${memberOf.set} names its VMs. \`n3xctl vm clone\` makes a single VM from it`;
  if (vm.protected === true) return `it is protected. First run \`n3xctl vm unprotect ${name}\``;
  return directoryProblem(vm);
}

/** Why the VM cannot be renamed right now, mostly because others know it by its current name. */
function passingProblem(state: ClusterState, vm: Vm, to: string): string | undefined {
  const { name, uid, assignment } = vm;
  const host = state.host(assignment?.hostId);
  if (host?.reachable === false) return `its host ${host.name} is unreachable. Bring it back first`;
  const busy = busyProblem(state, vm, 'rename');
  if (busy !== undefined) return busy;
  if (host?.facts?.others?.vms.includes(to)) return `${host.name} has a foreign microVM ${to}. Choose another name`;
  const runsAlready = unmanagedNameProblem(state, to);
  if (runsAlready !== undefined) return runsAlready;
  const preempts = [...state.indexes.moving].some((other) => preemptedBy(state.vm(other) ?? {}) === name);
  if (preempts) return 'it is on its way to a host. Try again when it has arrived';
  // The rename changes their specs, which would end a live migration.
  const moving = renamedSuccessors(state, vm, to).find((one) => one.moving !== undefined);
  if (moving !== undefined)
    return `${moving.name} starts after it, and is on its way to a host. Try again when it has arrived`;
  const unreleasedDevice = [...state.table('device').all()].find(({ formerClaims }) =>
    formerClaims.some((one) => one.uid === uid),
  );
  return unreleasedDevice && `it is still giving the device ${unreleasedDevice.name} back. Try again when that is done`;
}

/** The networks of the VM whose rules name it, with the new name in them. */
function renamedNetworks(state: ClusterState, { name, allocation }: Vm, to: string): Network[] {
  const renamed = (end: GuestSelector): GuestSelector => (end.vm === name ? { ...end, vm: to } : end);
  return [...state.table('network').all()].flatMap((network) => {
    const { rules: before = [] } = network.spec;
    const after = before.map((rule) => ({ ...rule, from: renamed(rule.from), to: renamed(rule.to) }));
    if (same(before, after) || !allocation.addresses?.some((one) => one.network === network.name)) return [];
    const rules = [...new Map(after.map((rule) => [ruleText(rule), rule])).values()];
    return { ...network, generation: network.generation + 1, spec: { ...network.spec, rules } };
  });
}

/**
 * Returns a note for each user-written configuration that names the VM and that n3x cannot change: policies, templates
 * of sets and files of collections.
 */
function manualChangeNotes(state: ClusterState, vm: Vm, to: string): string[] {
  const changed = [vm, ...renamedNetworks(state, vm, to), ...renamedSuccessors(state, vm, to)];
  const collections = changed.flatMap(({ collection }) => collection?.name ?? []);
  return [
    ...policiesAffectedByRename(state, vm.name, to).map(
      (policy) => `policy ${policy} treats ${vm.name} and ${to} differently, so an admin must check it`,
    ),
    ...setsAfter(state, vm.name).map(
      (set) => `the set ${set} starts after ${vm.name}, and needs --after ${localName(to)} after the rename`,
    ),
    ...[...new Set(collections)].map((one) => `the files of collection ${one} need the new name before the next apply`),
  ];
}

/** Computes the effect of `vmRename` without applying it. */
function draftRename(state: ClusterState, command: Rename): (NamedDraft & { readonly before: Vm }) | Verdict {
  const { name, to, force } = command;
  const before = findSourceVm(state, name, to, 'rename');
  if ('ok' in before) return before;
  const conflict = staleRequestRefusal('VM', before, command.ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const refuse = (why: string, details = {}): Verdict =>
    no(ERROR_CODES.refused, `VM ${name} cannot be renamed: ${why}`, { name, ...details });
  const problem = permanentProblem(before) ?? passingProblem(state, before, to) ?? renameCycle(state, before, to);
  if (problem !== undefined) return refuse(problem);
  const manualNotes = manualChangeNotes(state, before, to);
  if (manualNotes.length > 0 && force !== true)
    return refuse(`${manualNotes.join('; ')}. Then add --force`, { needsForce: true });
  // Without these fields, the host builds the VM again and ends any frozen process.
  const { adoptedAt: _adopted, takenFrom: _taken, ...rest } = before;
  const generation = before.generation + 1;
  const vm: Vm = { ...rest, spec: withNamedGuest(before), name: to, generation, renamed: { from: name, generation } };
  const { source } = vm.spec;
  const notes = [
    vm.power === 'running' && vm.status.pid !== undefined && `${name} shuts down, and starts again as ${to}`,
    ...(vm.backups?.good ?? []).map(
      ({ target }) =>
        `backup target ${target} learns the new name with the next backup. Make one before you delete ${to} or reuse the name ${name}: \`n3xctl backup create ${to} --target ${target}\``,
    ),
    ...renamedNetworks(state, before, to).map(
      (network) =>
        `the rules of network ${network.name} follow it to ${to}: another VM that gets the name ${name} will lack them`,
    ),
    source.kind === 'flake' && 'the guest keeps the host name that its flake gives it',
    bootOf(source)?.cloudInit === false && 'the guest keeps its host name, because it has no cloud-init',
  ].filter((one) => typeof one === 'string');
  return { before, vm, notes: [...notes, ...manualNotes] };
}

/** `vmRename`. Backups follow by the VM's uid, and names in DNS are derived from the state. */
export function applyVmRename(tx: Transaction, command: Rename): Verdict {
  const { state } = tx;
  const { name, to } = command;
  const draft = draftRename(state, command);
  if ('ok' in draft) return draft;
  const { before, vm, notes } = draft;
  for (const successor of renamedSuccessors(state, before, to)) tx.put(successor);
  tx.delete(before);
  tx.put(vm);
  for (const network of renamedNetworks(state, before, to)) tx.put(network);
  const stored = [...state.table('volume').all()].filter(({ formerVm }) => formerVm === name);
  for (const volume of stored) if (comesFrom(volume, name)) tx.put({ ...volume, formerVm: to });
  // The other volumes with this `formerVm` never had a VM, or had an earlier one. They and their snapshots keep the name.
  const unrelated = stored.filter((one) => !comesFrom(one, name)).flatMap((volume) => snapshotsOf(state, volume));
  for (const snapshot of [...state.table('snapshot').all()]) {
    if (snapshot.vm === name && !unrelated.includes(snapshot)) tx.put({ ...snapshot, vm: to });
  }
  for (const rolloutHost of [...state.table('rollouthost').all()]) {
    if (!rolloutHost.vms?.some(({ uid }) => uid === vm.uid)) continue;
    tx.put({ ...rolloutHost, vms: rolloutHost.vms.map((one) => (one.uid === vm.uid ? { ...one, name: to } : one)) });
  }
  tx.event(aboutVm(name), 'Renamed', `was renamed to ${to}`);
  tx.event(aboutVm(to), 'Renamed', `was renamed from ${name}`);
  return done({ notes: notes.join('\n') });
}
