/** What a VM's guest is made from. */
import { machineFields } from '@n3x/cli/output/machine-text';
import type { VmView } from '@n3x/core/api/schemas';
import { code, type View } from '../../parts/elements.ts';

/** The fields for the source of a guest that Nix builds, or for the machine of one that boots its own system. */
export function sourceFields(vm: VmView): Record<string, View> {
  const { source } = vm.spec;
  if (source.kind === 'flake') return { Source: code(`${source.ref}#${source.attribute}`) };
  const { boot } = source;
  if (boot === undefined) return { Source: `inline, ${source.hypervisor}` };
  const images = source.volumes.flatMap(({ name, image }) => (image === undefined ? [] : `${image} on ${name}`));
  return { Images: images.join(', '), ...Object.fromEntries(machineFields(vm, boot)) };
}
