/** Plans the steps that change the spec of an existing VM. They create its new volumes, and never remove a volume. */

import type { Step } from '../machine/collection/commands.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { needsBuild } from '../machine/vm/spec-changes.ts';
import { positionOfNew } from '../machine/volume/attach.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { wantedSpec } from '../model/pending/pending.ts';
import { type Vm, type VmSpec, type Volume, withVolumeSpecs } from '../model/vm/vm.ts';
import { whileStoppedText } from '../model/vm/ways-around.ts';
import { needsRestartFor } from '../model/volume/hot-plug.ts';

const namesOf = (volumes: readonly Volume[]) => volumes.map(({ name }) => name);

/**
 * Refuses a reordering of volumes, because their order is the order of the guest's disks. The state machine refuses it
 * too, but without naming the cause.
 */
function orderRefusal(present: readonly Volume[], wanted: readonly Volume[]): string | undefined {
  const old = namesOf(present);
  const next = namesOf(wanted);
  if (same(old, next) || !same(old.toSorted(), next.toSorted())) return undefined;
  return `the order of volumes cannot change: list them as ${old.join(', ')}`;
}

/**
 * Refuses a new volume that has the name of a volume detached from this VM. It would start empty, which would look like
 * data loss.
 */
function detachedNamesakeRefusal(state: ClusterState, vm: Vm, added: readonly Volume[]): string | undefined {
  for (const { formerVm, name, uid, deleting, vmDeleted } of state.table('volume').all()) {
    const namesake = added.find((one) => one.name === name);
    if (formerVm !== vm.name || vmDeleted || namesake === undefined || deleting === true) continue;
    const mount = namesake.mountPoint === undefined ? '' : ` --mount ${namesake.mountPoint}`;
    const attach = whileStoppedText(vm.name, `volume attach ${uid} ${vm.name}${mount}`);
    return `volume ${name} would start empty, while its data is in the detached volume ${uid}: leave it out, give it another name, or run ${attach}`;
  }
  return undefined;
}

/**
 * Returns the steps from the spec of `vm` to `spec`, or the reason why the change is refused. With `atNextStart`, changes
 * that need a restart wait for the next start.
 */
export function specSteps(state: ClusterState, vm: Vm, spec: VmSpec, atNextStart = false): Step[] | string {
  const { name } = vm;
  const when = atNextStart ? ({ when: 'nextStart' } as const) : {};
  const update = (to: VmSpec, rebuild = false): Step => ({ type: 'vmUpdate', name, spec: to, rebuild, ...when });
  const present = volumeSpecs(vm.spec);
  const wanted = volumeSpecs(spec);
  const added = wanted.filter((one) => !namesOf(present).includes(one.name));
  const { source } = spec;
  // If these steps cannot create the new volumes, use a plain update. The state machine then refuses it, and names the
  // command that adds a volume by hand.
  const canCreateVolumes = source.kind === 'inline' && vm.spec.source.kind === 'inline';
  if (!canCreateVolumes || added.length === 0 || added.some(({ from }) => from !== undefined))
    return orderRefusal(present, wanted) ?? (same(wantedSpec(vm), spec) ? [] : [update(spec)]);
  const staying = wanted.filter((one) => !added.includes(one));
  // The spec also removes a volume, as in a rename. Send only the removal, because the refusal of that is more helpful.
  if (staying.length < present.length) return [update(withVolumeSpecs(spec, staying))];

  // Create the new volumes without mount points, so that a running guest gets the disks without a restart. The update
  // then mounts them, in a new build that must become ready.
  const unmounted = added.map(({ mountPoint: _mountPoint, from: _from, ...volume }) => volume);
  // The VM's volumes after the creation, each new one at the position that the state machine gives it.
  const volumesAfterCreation = unmounted.reduce<readonly Volume[]>(
    (all, volume) => all.toSpliced(positionOfNew(withVolumeSpecs(vm.spec, all), volume), 0, volume),
    present,
  );
  const refusal = detachedNamesakeRefusal(state, vm, added) ?? orderRefusal(volumesAfterCreation, wanted);
  if (refusal !== undefined) return refusal;
  const createSteps = unmounted.map((volume): Step => ({ type: 'volumeCreate', name, volume }));
  const specAfterCreation = withVolumeSpecs(vm.spec, volumesAfterCreation);
  const needsRestart = !atNextStart && vm.power === 'running' && added.some((one) => needsRestartFor(source, one.name));
  if (!needsRestart && same(wantedSpec({ ...vm, spec: specAfterCreation }), spec)) return createSteps;
  // If the update would not cause a new build by itself, force one to get that restart.
  return [...createSteps, update(spec, needsRestart && !needsBuild(specAfterCreation, spec))];
}
