/** The spec of a clone: its source's spec, without everything that only one VM can have. */

import { assert } from '../../base/assert.ts';
import { VM_FIELDS } from './fields/table.ts';
import type { InlineSource, Interface, VmSpec } from './vm.ts';

/** The spec of a VM that n3x describes. */
export type InlineSpec = VmSpec & { readonly source: InlineSource };

/** The spec for a clone, and what it lacks. It names no existing volume. `interfaces` replace those of the source. */
export function clonedSpec(
  of: InlineSpec,
  interfaces?: Interface[],
): { readonly spec: InlineSpec; readonly leftOut: readonly string[] } {
  let spec: VmSpec = interfaces === undefined ? of : { ...of, source: { ...of.source, interfaces: [] } };
  const leftOut: string[] = [];
  for (const field of VM_FIELDS) {
    const cloned = field.cloned(spec);
    spec = cloned.value;
    leftOut.push(...cloned.leftOut);
  }
  const { source } = spec;
  assert(source.kind === 'inline', 'a clone keeps the kind of its source');
  return { spec: { ...spec, source: { ...source, ...(interfaces && { interfaces }) } }, leftOut };
}

/** What a copy of the volumes means for the identity inside the guest. */
export function guestNotes(name: string, { boot, volumes }: InlineSource): string[] {
  if (boot === undefined) {
    const etc = volumes.find(({ mountPoint = '' }) => /^\/(?:etc(?:\/ssh)?\/?)?$/.test(mountPoint));
    return etc
      ? [`volume ${etc.name} may have the ssh host keys of ${name}: delete them in the clone, and restart it`]
      : [];
  }
  const kept = `keeps the host name, machine id and ssh host keys of ${name}: change them there`;
  const again = boot.userData === undefined ? '' : ', and runs its user-data again';
  return [
    boot.cloudInit
      ? `cloud-init gives the guest a new identity${again}. A guest without it ${kept}`
      : `the guest ${kept}`,
    ...(boot.tpm ? [`its TPM has the keys of ${name}, so that encrypted disks can open`] : []),
  ];
}
