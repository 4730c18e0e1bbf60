/** For tests: a VM as the writer of flakes takes it. */

import { NEWEST_HARDWARE } from '../model/vm/hardware-revision.ts';
import { machineIdOf } from '../model/vm/machine-id.ts';
import { inlineSourceSchema, type VmSpecInput, vmSpecSchema } from '../model/vm/vm.ts';
import type { FlakeInput } from './flake-writer.ts';

type SourceInput = Omit<Extract<VmSpecInput['source'], { kind: 'inline' }>, 'kind'>;

/** An inline VM with an allocation that follows from `number`. Interfaces on a network get both kinds of address. */
export function testGuest(
  name: string,
  asked: SourceInput = {},
  others: Omit<VmSpecInput, 'source'> = {},
  number = 42,
): FlakeInput {
  const source = inlineSourceSchema.parse({ kind: 'inline', ...asked });
  const uid = `uid-${number}`;
  const addresses = source.interfaces.flatMap((entry, position) => {
    if (entry.type === 'user' || entry.network === undefined) return [];
    const ipv4 = { address: `10.${position}.0.${number + 2}`, prefix: 24, gateway: `10.${position}.0.1` };
    const ipv6 = { address: `fd0${position}::${number + 2}`, prefix: 64 };
    return [{ position, network: entry.network, ipv4, ipv6, dns: ['9.9.9.9'] }];
  });
  return {
    name,
    uid,
    hardware: NEWEST_HARDWARE,
    spec: vmSpecSchema.parse({ ...others, source }),
    allocation: {
      cid: number + 3,
      macs: source.interfaces.map((_, at) => `02:00:00:00:${number.toString(16).padStart(2, '0')}:0${at}`),
      interfaceNames: source.interfaces.map((_, at) => `n3x${number}x${at}`),
      hostPorts: source.forwards.map(({ hostPort }, at) => hostPort ?? 20_000 + number * 32 + at),
      machineId: machineIdOf(uid),
      ...(addresses.length === 0 ? {} : { addresses }),
    },
    system: 'x86_64-linux',
    nixpkgs: 'github:NixOS/nixpkgs/nixos-unstable',
    microvm: 'github:microvm-nix/microvm.nix',
  };
}
