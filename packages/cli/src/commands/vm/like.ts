/** `vm create --like`: copies the settings of another VM or set, but not its data. */

import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { placementSchema } from '@n3x/core/model/placement/placement';
import { SET_LABEL } from '@n3x/core/model/set/vm-set';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { clonedSpec } from '@n3x/core/model/vm/clone-spec';
import { localName, projectOf } from '@n3x/core/model/vm/vm-name';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import type { SetFlags } from '../../sdk/requests/set-limits.ts';
import { changedSpec } from '../../sdk/requests/vm-change.ts';
import { checkedSpec, type VmCreateFlags } from '../../sdk/requests/vm-request.ts';
import { DISK_MOUNT, parseDisk, parseVolume } from '../../sdk/requests/volume.ts';
import { findEither } from '../../verbs/vm-or-set.ts';

type Spec = VmView['spec'];

/**
 * Removes the settings that only one VM can have, such as fixed addresses. Returns the remaining spec, and a short
 * description of each removed setting.
 */
function withoutUniqueSettings(original: Spec): { readonly spec: Spec; readonly leftOut: readonly string[] } {
  const { source } = original;
  if (source.kind === 'inline') return clonedSpec({ ...original, source });
  const { [SET_LABEL]: _, ...labels } = original.labels;
  const networks = source.networks?.map(({ ipv4: _4, ipv6: _6, ...rest }) => rest);
  const fixed = source.networks?.flatMap(({ ipv4, ipv6 }) => [ipv4 ?? [], ipv6 ?? []].flat()) ?? [];
  return {
    spec: { ...original, labels, source: { ...source, ...(networks && { networks }) } },
    leftOut: fixed.map((address) => `the address ${address}`),
  };
}

/**
 * Rewrites the placement rules that refer to the source set `from`, so that they refer to `name`. Otherwise they would
 * not keep the new members apart.
 */
function withOwnRules(spec: Spec, from: string | undefined, name: string): Spec {
  if (from === undefined) return spec;
  const before = `${SET_LABEL}=${localName(from)}`;
  const after = `${SET_LABEL}=${localName(name)}`;
  const renamed: unknown = JSON.parse(JSON.stringify(spec.placement), (_, value) => (value === before ? after : value));
  return { ...spec, placement: placementSchema.parse(renamed) };
}

/**
 * Applies the flags that add or remove the copy's disk, which an update cannot do. Also drops the source's UEFI and TPM
 * volumes: the cluster adds those that the copy needs. Returns the spec and the flags that remain to be applied.
 */
function withOwnDisks(spec: Spec, flags: VmCreateFlags): [Spec, VmCreateFlags] {
  const { source } = spec;
  if (source.kind !== 'inline') return [spec, flags];
  const withVolumes = (volumes: typeof source.volumes): Spec => ({ ...spec, source: { ...source, volumes } });
  const { disk, ...others } = flags;
  if (flags.volume?.join() === 'none') return [withVolumes([]), others];
  // Only an image-based VM has `boot`. Its disk is its first volume. A generated NixOS VM's disk is found by its mount
  // point.
  const volumes = source.volumes.filter((one) => !source.boot || !isMachineVolume(one));
  const root = source.boot ? volumes[0] : volumes.find(({ mountPoint }) => mountPoint === DISK_MOUNT);
  if (disk === 'none' && !source.boot) return [withVolumes(volumes.filter((one) => one !== root)), others];
  if (disk === undefined || root !== undefined) return [withVolumes(volumes), flags];
  const { name, sizeMib } = parseDisk(disk);
  const kind = source.boot ? ({ fsType: 'none' } as const) : ({ fsType: 'ext4', mountPoint: DISK_MOUNT } as const);
  return [withVolumes([{ name, sizeMib, ...kind }, ...volumes]), flags];
}

/**
 * Builds the create request for VM `name` as a copy of `like`. If `like` is a set, also returns its `--max-unavailable`
 * and `--on-failure`. Flags change the copy as in `vm update`. Throws `UsageError`.
 */
export async function requestLike(
  context: Context,
  name: string,
  like: string,
  flags: VmCreateFlags,
): Promise<[VmCreateRequest, SetFlags]> {
  const sourceName = vmNameIn(projectOf(name), like);
  if (sourceName === name) throw new UsageError(`--like: ${name} cannot be a copy of itself: choose another name`);
  if (flags.volume?.some((text) => text !== 'none' && parseVolume(text).from !== undefined))
    throw new UsageError('--like cannot go with from= in --volume: use --no-start, and then `n3xctl volume attach`');
  const found = await findEither(context, sourceName, context.requestDeadline()).catch((error) => {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notFound) throw error;
    const advice = 'see `n3xctl vm list` and `vm sets`, and write PROJECT.NAME for another project';
    throw new N3xError(error.code, `--like: there is no VM or set ${sourceName}: ${advice}`);
  });
  const { spec, leftOut } = withoutUniqueSettings('vm' in found ? found.vm.spec : found.set.template);
  if (flags.image !== undefined && (spec.source.kind === 'flake' || spec.source.boot === undefined))
    throw new UsageError(
      `--like: Nix builds the guest of ${sourceName}, so a copy has no --image: leave one of them out`,
    );
  const [copy, changes] = withOwnDisks(
    withOwnRules(spec, 'vm' in found ? found.vm.memberOf?.set : sourceName, name),
    flags,
  );
  const changed = await checkedSpec(changedSpec(copy, sourceName, changes, context.pathBase));
  if (leftOut.length > 0 && !context.quiet) context.note(`note: not copied from ${sourceName}: ${leftOut.join(', ')}`);
  if (spec.source.kind === 'flake' && !context.quiet)
    context.note(`note: ${name} runs the same guest as ${sourceName}, with the host name, MACs and ports of its flake`);
  return [
    { name, spec: changed, power: flags.start ? 'running' : 'stopped' },
    'set' in found ? { maxUnavailable: String(found.set.maxUnavailable), onFailure: found.set.onFailure } : {},
  ];
}
