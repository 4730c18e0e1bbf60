/** Turns the flags of a VM into form fields. A new row in n3xctl's flag table appears in the forms automatically. */
import type { VmFlag } from '@n3x/cli/sdk/requests/flag-kinds';
import { currentFlagTexts } from '@n3x/cli/sdk/requests/vm-flag-texts';
import { VM_FLAG_GROUPS, VM_FLAGS } from '@n3x/cli/sdk/requests/vm-flags';
import { USER_NETWORK } from '@n3x/cli/sdk/texts/attachment-text';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { call, LOCAL } from '../../api/client.ts';
import { seesCluster } from '../../live/caller.ts';
import { MORE, optionsOf } from '../common-fields.ts';
import { type Field, type Flags, linesOf, type Option, type Values } from '../form.ts';
import { hintOf, labelOf } from './labels.ts';

/**
 * The kind of a guest. `own` is an image-based VM, `flake` has the user's flake, and `nixos` is a generated NixOS VM.
 */
export type Guest = 'own' | 'flake' | 'nixos';

/** Flags that need a file or a set, and flags that only a form's own fields offer. */
const LEFT_OUT = ['flake', 'image', 'iso', 'disk', 'userData', 'passwordHash', 'maxUnavailable', 'onFailure'];
/** Flags that apply to only one kind of guest. */
const ONLY_FOR: Readonly<Record<string, Guest>> = {
  module: 'nixos',
  nixpkgs: 'nixos',
  microvm: 'nixos',
  hypervisor: 'nixos',
  network: 'flake',
};

/** The kind of guest that a spec has. */
export const guestOf = ({ source }: VmSpec): Guest =>
  source.kind === 'flake' ? 'flake' : source.boot ? 'own' : 'nixos';

/** Whether the flag applies to this kind of guest. */
export function takes(guest: Guest, { name, long, path, inline }: VmFlag): boolean {
  const requiredGuest = path[1] === 'boot' ? 'own' : (ONLY_FOR[name] ?? guest);
  // A flag that describes the guest (`inline`) cannot change a VM with its own flake.
  return !long.startsWith('--no-') && requiredGuest === guest && !(inline && guest === 'flake');
}

/** The field of a flag. With a spec, it begins with the present setting. */
export function flagField(flag: VmFlag, spec?: VmSpec): Field {
  const { name, long, usage, form, removes } = flag;
  // A flag without an argument becomes a checkbox.
  const isCheck = usage === long;
  const initial = spec && currentFlagTexts(spec, flag).join('\n');
  const mayBeEmpty = !initial || removes.length > 0 || isCheck || form.repeats === true;
  const choices = form.choices?.concat(form.unlisted?.filter((word) => word === initial) ?? []);
  return {
    name,
    label: labelOf(flag),
    type: isCheck ? 'check' : form.repeats && 'lines',
    options: choices && [...(mayBeEmpty ? [['', 'default'] as const] : []), ...optionsOf(choices)],
    initial,
    required: !mayBeEmpty,
    hint: hintOf(flag),
  };
}

/** Returns collapsed fields for all flags that apply to this kind of guest, except those named in `taken`. */
export function otherFields(taken: readonly string[], guest: Guest, spec?: VmSpec): Field[] {
  return Object.entries(VM_FLAG_GROUPS).flatMap(([heading, rows], at) =>
    rows
      .filter((flag) => takes(guest, flag) && !LEFT_OUT.includes(flag.name) && !taken.includes(flag.name))
      .map((flag) => ({ ...flagField(flag, spec), group: at === 0 ? MORE : heading.slice(0, -1) })),
  );
}

/** Picks the VM flags out of a form's values, in the form that n3xctl's handlers expect. */
export function vmFlags(values: Values): Flags {
  return Object.fromEntries(
    VM_FLAGS.filter(({ name }) => values[name]).map(({ name, usage, long, form }) => [
      name,
      // A flag without an argument gets `true`.
      usage === long || (form.repeats ? linesOf(values[name]) : values[name]),
    ]),
  );
}

/** The values of `--net` for user networking, and for the networks that the user sees. */
export async function networkOptions(): Promise<Option[]> {
  const networks = seesCluster() ? (await call('listNetworks', { query: LOCAL })).items : [];
  return [['user', USER_NETWORK], ...networks.map(({ name }): Option => [`network=${name}`, name])];
}
