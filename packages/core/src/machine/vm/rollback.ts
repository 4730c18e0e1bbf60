/**
 * Computes the spec of a VM that rolls back to an earlier build. Some fields, and the list of volumes, keep their
 * current values.
 */

import { VM_FIELDS } from '../../model/vm/fields/table.ts';
import { type PastRevision, type Vm, type VmSpec, type Volume, vmSpecSchema } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import { causesText, needsBuild } from './spec-changes.ts';

/** The earlier spec, with the present values of the fields that survive a rollback. */
export function withKeptFields(earlier: VmSpec, present: VmSpec): VmSpec {
  return VM_FIELDS.reduce((spec, field) => field.rolledBack(spec, present), earlier);
}

/** The first command format in which a rollback brings back no access that was taken away. */
export const ACCESS_KEPT_SINCE = 9;

/**
 * The earlier spec with the present ssh keys, and without the secrets, published ports, networks and shared folders that
 * were removed since. Every way back to an earlier spec passes through here.
 */
export function withPresentAccess(earlier: VmSpec, present: VmSpec): VmSpec {
  return VM_FIELDS.reduce((spec, field) => field.withPresentAccess(spec, present), earlier);
}

/** Names the settings that {@link withPresentAccess} has kept on the way from `earlier` to `result`. Empty if none. */
export function keptAccessText(earlier: VmSpec, result: VmSpec): string {
  const kept = VM_FIELDS.filter((field) => field.grantsAccess && !same(field.valueIn(earlier), field.valueIn(result)));
  return causesText(kept.map(({ path }) => path.join('.')));
}

/** Why the present access does not fit into an earlier spec, such as a shared folder with another hypervisor. */
export function accessMisfit(earlier: VmSpec, result: VmSpec): string | undefined {
  const kept = keptAccessText(earlier, result);
  const [issue] = (kept !== '' && vmSpecSchema.safeParse(result).error?.issues) || [];
  return issue && `it keeps its present ${kept}, and then ${issue.message}: change it with \`n3xctl vm update\``;
}

/** The spec of a VM after a rollback to `earlier`, as far as access is concerned. */
export function withAccessOf(state: ClusterState, { spec, revisions = [] }: Vm, earlier: VmSpec): VmSpec {
  if (!inForce(state, ACCESS_KEPT_SINCE)) return earlier;
  if (spec.source.kind === earlier.source.kind) return withPresentAccess(earlier, spec);
  // A flake of the user's has no keys or ports in its spec, so the last spec that had them decides.
  const last = revisions.findLast((past) => past.spec.source.kind === earlier.source.kind)?.spec ?? earlier;
  return withPresentAccess(earlier, { ...spec, source: last.source });
}

/** The parts of a volume that no update can change. */
function identityOf({ name, pool, from, fsType }: Volume): string {
  return [name, pool, from, fsType].join();
}

/** Whether a volume was attached, created or detached between two specs. */
export function haveOtherVolumes(earlier: VmSpec, present: VmSpec): boolean {
  return !same(volumeSpecs(earlier).map(identityOf), volumeSpecs(present).map(identityOf));
}

/**
 * Returns the earlier spec with the current list of volumes. A volume that both specs have gets its earlier settings
 * except its size, unless another volume has that mount point now.
 */
function withPresentVolumes(earlier: VmSpec, present: VmSpec): VmSpec {
  const { source } = earlier;
  if (source.kind !== 'inline' || present.source.kind !== 'inline') return earlier;
  const presentVolumes = present.source.volumes;
  const volumes = presentVolumes.map((presentVolume) => {
    const earlierVolume = source.volumes.find((one) => identityOf(one) === identityOf(presentVolume));
    const isMountPointTaken = presentVolumes.some(
      (one) => one !== presentVolume && one.mountPoint && one.mountPoint === earlierVolume?.mountPoint,
    );
    return earlierVolume === undefined || isMountPointTaken
      ? presentVolume
      : { ...earlierVolume, sizeMib: presentVolume.sizeMib };
  });
  return { ...earlier, source: { ...source, volumes } };
}

/**
 * Whether a past build differs from the current one only by its list of volumes, so that a rollback would have nothing
 * to undo.
 */
export function differsOnlyInVolumes({ spec, revision }: Vm, past: PastRevision): boolean {
  if (!haveOtherVolumes(past.spec, spec) || past.rebuilds !== revision?.rebuilds) return false;
  return !needsBuild(withPresentVolumes(past.spec, spec), spec);
}

/**
 * Returns the spec of a VM outside a set after a rollback. A build that {@link differsOnlyInVolumes} keeps its earlier
 * list of volumes, so that the rollback is refused with a message that names the volume commands.
 */
export function rolledBackSpec(state: ClusterState, vm: Vm, past: PastRevision): VmSpec {
  const spec = withAccessOf(state, vm, withKeptFields(past.spec, vm.spec));
  const keepsPresentVolumes = haveOtherVolumes(spec, vm.spec) && !differsOnlyInVolumes(vm, past);
  return keepsPresentVolumes ? withPresentVolumes(spec, vm.spec) : spec;
}

/** The past builds from which a rollback chooses, if the user names none. */
export function rollbackChoices(vm: Vm): PastRevision[] {
  return (vm.revisions ?? []).filter((past) => !differsOnlyInVolumes(vm, past));
}
