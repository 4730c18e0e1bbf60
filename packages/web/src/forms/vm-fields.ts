/** The flags of a VM as fields. A new row in n3xctl's table appears in the forms automatically. */
import { VM_FLAG_GROUPS, VM_FLAGS } from '@n3x/cli/sdk/requests/vm-flags';
import { call, LOCAL } from '../api/client.ts';
import { seesCluster } from '../live/caller.ts';
import { MORE, optionsOf } from './common-fields.ts';
import { type Field, type Flags, linesOf, type Option, type Values } from './form.ts';

/** Where a guest comes from: its own system, a flake, or the NixOS that n3x writes. */
export type Guest = 'own' | 'flake' | 'nixos';

/** Flags that need a file or a set, and flags that only a form's own fields offer. */
const LEFT_OUT = ['flake', 'image', 'iso', 'disk', 'userData', 'passwordHash', 'maxUnavailable', 'onFailure'];
const ONLY_FOR: Readonly<Record<string, Guest>> = {
  module: 'nixos',
  nixpkgs: 'nixos',
  microvm: 'nixos',
  hypervisor: 'nixos',
  network: 'flake',
};

/** The form's own fields, and then folded ones for all other flags that such a guest takes. */
export function withOtherFlags(
  own: readonly (Field | false)[],
  guest: Guest,
  use: 'create' | 'update',
): (Field | false)[] {
  const taken = [
    ...LEFT_OUT,
    ...(use === 'update' ? ['volume'] : []),
    ...own.flatMap((field) => (field ? field.name : [])),
  ];
  const others = Object.entries(VM_FLAG_GROUPS).flatMap(([heading, rows], at) =>
    rows.map(({ name, long, usage, help, form, path, inline, removes }): Field | false => {
      const only = path[1] === 'boot' ? 'own' : (ONLY_FOR[name] ?? guest);
      if (taken.includes(name) || long.startsWith('--no-') || only !== guest || (inline && guest === 'flake'))
        return false;
      const removal = use === 'update' && usage !== long ? removes.slice(0, 1) : [];
      return {
        name,
        label: long,
        group: at === 0 ? MORE : heading.slice(0, -1),
        type: usage === long ? 'check' : form.repeats && 'lines',
        options: form.choices && [
          ['', use === 'update' ? 'unchanged' : 'default'],
          ...optionsOf([...form.choices, ...removal]),
        ],
        hint: [
          name === 'sshKey' ? 'public keys' : help,
          ...(form.repeats ? ['one per line'] : []),
          ...removal.map((word) => `"${word}" removes it`),
        ].join('; '),
      };
    }),
  );
  return [...own, ...others];
}

/** The flags among the values. */
export function vmFlags(values: Values): Flags {
  return Object.fromEntries(
    VM_FLAGS.filter(({ name }) => values[name]).map(({ name, usage, long, form }) => [
      name,
      usage === long || (form.repeats ? linesOf(values[name]) : values[name]),
    ]),
  );
}

/** The values of `--net` for the networks that the user sees. */
export async function networkOptions(): Promise<Option[]> {
  const networks = seesCluster() ? (await call('listNetworks', { query: LOCAL })).items : [];
  return networks.map(({ name }) => [`network=${name}`, name]);
}
