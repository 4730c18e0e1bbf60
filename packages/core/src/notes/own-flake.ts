/** Notes on VMs that a user's own flake defines. */

import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { parseAttribute } from '../model/vm/flake-attribute.ts';
import { isInStore, isPinned } from '../model/vm/flake-refs.ts';
import { sizeFromFlakeText } from '../model/vm/spec-rules.ts';
import { isPrebuilt, type Vm, type VmSpec, vmSpecSchema } from '../model/vm/vm.ts';
import { followOf } from './followed.ts';

/** A note if the flake of a VM or set can never change. */
export function fixedFlakeNotes(name: string, { source }: VmSpec): Note[] {
  if (source.kind !== 'flake' || !(isInStore(source.ref) || isPinned(source.ref))) return [];
  if (isPrebuilt(source)) return [];
  const what = isInStore(source.ref) ? 'a copy in the Nix store' : 'locked to one version';
  const message = `the flake of ${name} is ${what}, so --rebuild cannot bring a change: name its repository with \`n3xctl vm update ${name} --flake FLAKE\``;
  return [{ code: 'FixedFlake', message }];
}

/** Returns a note if a spec sets vCPUs or memory that the user's own flake overrides. `before` is the previous spec. */
export function flakeSizeNotes(spec: VmSpec, before?: VmSpec): Note[] {
  if (spec.source.kind !== 'flake' || isPrebuilt(spec.source)) return [];
  // Whether the user has just set the field: its value is neither the previous one nor the default.
  const isSet = (field: 'memoryMib' | 'vcpu') =>
    spec[field] !== before?.[field] && spec[field] !== vmSpecSchema.shape[field].def.defaultValue;
  const settings = [...(isSet('memoryMib') ? ['memory'] : []), ...(isSet('vcpu') ? ['vcpu'] : [])];
  return settings.length === 0 ? [] : [{ code: 'SizeFromFlake', message: sizeFromFlakeText(settings) }];
}

/**
 * Returns a note for a guest of `microvm.vms` that n3x releases (stops managing) on `host`. It explains how the host's
 * configuration takes the guest back.
 */
export function releaseNotes({ name, spec: { source }, status }: Vm, host: string): Note[] {
  if (source.kind !== 'flake') return [];
  const { configuration, guest } = parseAttribute(status.evaluated?.guest?.attribute ?? source.attribute);
  if (guest === undefined) return [];
  if (isPrebuilt(source)) {
    const message = `its data is on ${host}: microvm.nix runs it there once that host has microvm.vms.${name}, and services.n3x.manageMicrovms is off`;
    return [{ code: 'DeclaredByHost', message }];
  }
  const message =
    configuration === host && guest === name
      ? `${host} starts it at boot again once you remove "${name}" from services.n3x.adoptedVms and switch, which may restart the guest`
      : `its data is on ${host}: declare it only there, as microvm.vms.${name}, before you remove "${guest}" from services.n3x.adoptedVms of ${configuration}`;
  return [{ code: 'DeclaredByHost', message }];
}

/** Why a VM cannot be released: the next commit of its follow would declare a second guest. */
export function followedReleaseProblem(state: ClusterState, vm: Vm): string | undefined {
  const follow = vm.deleting ? undefined : followOf(state, vm);
  if (follow === undefined) return undefined;
  return `the follow ${follow.name} manages it. Run \`n3xctl follow delete ${follow.name}\` first, and take the VM out of collection ${vm.collection?.name} before you follow again`;
}

/** Returns the harm of releasing a VM of a collection. n3xd cannot see whether the files still name it. */
export function declaredReleaseNotes({ name, collection, deleting, spec }: Vm): Note[] {
  // The next deploy of a host adopts its guest again, or finds that it has moved away.
  if (collection === undefined || deleting || isPrebuilt(spec.source)) return [];
  const message = `${name} belongs to collection ${collection.name}, whose next apply fails, or creates a second ${name} with empty disks: take it out of those files first`;
  return [{ code: 'StillDeclared', message }];
}
