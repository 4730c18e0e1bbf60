/**
 * What follows the `#` of a VM's flake:
 *
 *     NAME                    nixosConfigurations.NAME. If that is a host, its guest with the name of the VM.
 *     HOST.microvm.vms.GUEST  a guest of nixosConfigurations.HOST
 *     n3x.guests.GUEST        a guest of a collection
 */

import type { Vm, VmSpec } from './vm.ts';

/** The parts of an attribute. */
export interface FlakeAttribute {
  /** The output of the flake that has NixOS configurations by name. */
  readonly output: 'nixosConfigurations' | 'n3x.guests';
  readonly configuration: string;
  /** An entry of `microvm.vms` in that configuration. */
  readonly guest?: string;
}

/** Splits an attribute. The names in it may contain dots. */
export function parseAttribute(attribute: string): FlakeAttribute {
  const [, collectionGuest] = /^n3x\.guests\.(.+)$/.exec(attribute) ?? [];
  if (collectionGuest !== undefined) return { output: 'n3x.guests', configuration: collectionGuest };
  const [, host, guest] = /^(.+?)(?:\.config)?\.microvm\.vms\.(.+)$/.exec(attribute) ?? [];
  if (host === undefined || guest === undefined) return { output: 'nixosConfigurations', configuration: attribute };
  return { output: 'nixosConfigurations', configuration: host, guest };
}

/** The attribute of an entry in a host's `microvm.vms`. It does not depend on the name of the VM. */
export function guestAttribute(host: string, guest: string): string {
  return `${host}.microvm.vms.${guest}`;
}

/**
 * Returns a VM's spec for use under a different VM name. If the VM's name has selected a guest in a host's
 * configuration, the result names that guest explicitly.
 */
export function withNamedGuest({ spec, status }: Pick<Vm, 'spec' | 'status'>): VmSpec {
  const { source } = spec;
  const attribute = status.evaluated?.guest?.attribute;
  if (source.kind !== 'flake' || attribute === undefined) return spec;
  return parseAttribute(attribute).configuration === source.attribute
    ? { ...spec, source: { ...source, attribute } }
    : spec;
}

/** The attribute of {@link withNamedGuest}, as a field of a backup. Empty if it is that of the spec. */
export function guestAttributeField(vm: Pick<Vm, 'spec' | 'status'>): { guestAttribute?: string } {
  const { source } = withNamedGuest(vm);
  return source.kind === 'flake' && source !== vm.spec.source ? { guestAttribute: source.attribute } : {};
}
