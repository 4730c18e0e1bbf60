/** The spec of a clone: its source's spec, without everything that only one VM can have. */

import { assert } from '../../base/assert.ts';
import { VM_FIELDS } from './fields/table.ts';
import type { InlineSource, Interface, VmSpec } from './vm.ts';

/** The spec of a VM with an inline source, as opposed to a user's own flake. */
export type InlineSpec = VmSpec & { readonly source: InlineSource };

/**
 * Returns the spec for a clone, and the settings that were left out of it. The spec names no existing volume.
 * `interfaces`, if given, replace those of the source.
 */
export function clonedSpec(
  original: InlineSpec,
  interfaces?: Interface[],
): { readonly spec: InlineSpec; readonly leftOut: readonly string[] } {
  // The interfaces that will be replaced are dropped first, so that they are not reported as left out.
  let spec: VmSpec =
    interfaces === undefined ? original : { ...original, source: { ...original.source, interfaces: [] } };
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

/**
 * Returns notes about the identity that a clone's guest inherits from `name` through the copied volumes, such as ssh
 * host keys.
 */
export function guestNotes(name: string, { boot }: InlineSource): string[] {
  if (boot === undefined) return [];
  const keepsIdentityText = `keeps the host name, machine id and ssh host keys of ${name}: change them there`;
  const userDataText = boot.userData === undefined ? '' : ', and runs its user-data again';
  return [
    boot.cloudInit
      ? `cloud-init gives the guest a new identity${userDataText}. A guest without it ${keepsIdentityText}`
      : `the guest ${keepsIdentityText}`,
    ...(boot.tpm ? [`its TPM has the keys of ${name}, so that encrypted disks can open`] : []),
  ];
}
