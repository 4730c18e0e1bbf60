/** Reads what n3x must know of a guest from its evaluated configuration. n3xd and the NixOS module use the same function. */
import { z } from 'zod';
import {
  credentialSchema,
  type Evaluated,
  HOST_NEEDS_MAX,
  linkSchema,
  STATIC_ADDRESSES_MAX,
} from '../model/vm/revision.ts';
import { LIST_PLACES, readPlaces } from './data-places.ts';
import { STATIC_ADDRESSES } from './flake-guest.ts';
import { COUNT_DISKS } from './runner-modules.ts';

/** A Nix function of a guest's `config`. A flake without microvm.nix's module need not declare interfaces. */
export const GUEST_FACTS = `config:
let
  inherit (config) microvm;
  interfaces = microvm.interfaces or [ ];
  mountPointOf = one: let tried = builtins.tryEval (one.mountPoint or null); in if tried.success then tried.value else null;
  countDisks = ${COUNT_DISKS};
  listPlaces = ${LIST_PLACES};
  staticAddresses = ${STATIC_ADDRESSES};
in
{
  inherit (microvm) vcpu mem;
  disks = countDisks microvm;
  places = listPlaces microvm;
  resized = builtins.filter (path: path != null && config.fileSystems.\${path}.autoResize or false) (map mountPointOf microvm.volumes);
  taps = map (one: { name = one.id; mac = one.mac; }) (builtins.filter (one: one.type == "tap") interfaces);
  links = map (one: { inherit (one) type mac; link = if one.type == "bridge" then one.bridge else one.macvtap.link; })
    (builtins.filter (one: one.type == "bridge" || one.type == "macvtap") interfaces);
  credentials = builtins.mapAttrs (_: file: builtins.unsafeDiscardStringContext (toString file)) (microvm.credentialFiles or { });
  vsockCid = microvm.vsock.cid or null;
  addresses = if builtins.any (one: one.type != "user") interfaces then staticAddresses config else [ ];
}`;

/** The text of `nix/guest-facts.nix`. */
export const GUEST_FACTS_FILE = `# What n3x must know of a guest. \`npm run generate\` writes this file.\n${GUEST_FACTS}\n`;

/** Unspecified, loopback and link-local addresses, and those with a zone. None of them identifies a guest. */
const LOCAL_ADDRESS = /^(?:0\.|127\.|169\.254\.|::|0+:|fe80:)|%/i;
const addressSchema = z.union([z.ipv4(), z.ipv6()]);

/** Returns the `guest` field of an evaluation with the usable ones of these static addresses. Empty if there are none. */
export function addressFacts(configured: readonly string[]): Pick<Evaluated, 'guest'> {
  const addresses = [...new Set(configured.map((address) => address.replace(/\/.*/, '')))]
    .filter((address) => addressSchema.safeParse(address).success && !LOCAL_ADDRESS.test(address))
    .slice(0, STATIC_ADDRESSES_MAX);
  return addresses.length === 0 ? {} : { guest: { addresses } };
}

/** The first values that fit a VM's record. They are only shown, so no other may fail a build. */
function recordable<T>(schema: z.ZodType<T>, values: readonly unknown[]): T[] {
  return values.flatMap((one) => schema.safeParse(one).data ?? []).slice(0, HOST_NEEDS_MAX);
}

/** Reads a result of {@link GUEST_FACTS}. */
export const guestFactsSchema = z
  .object({
    vcpu: z.int().min(1),
    mem: z.int().min(1),
    disks: z.int().min(0),
    places: z.unknown().optional().transform(readPlaces),
    /** The mount points with `autoResize`. */
    resized: z.array(z.string()).default([]),
    taps: z.array(z.object({ name: z.string(), mac: z.string() })).default([]),
    links: z.array(z.unknown()).default([]),
    credentials: z.record(z.string(), z.string()).default({}),
    vsockCid: z.int().nullable(),
    addresses: z.array(z.string()),
  })
  .transform(({ vcpu, mem, disks, places, resized, taps, vsockCid, addresses, ...needs }): Evaluated => {
    const links = recordable(linkSchema, needs.links);
    const credentials = recordable(
      credentialSchema,
      Object.entries(needs.credentials).map(([name, path]) => ({ name, path })),
    );
    const guest = {
      ...(vsockCid !== null && { vsockCid }),
      ...addressFacts(addresses).guest,
      ...(credentials.length > 0 && { credentials }),
      ...(links.length > 0 && { links }),
    };
    return {
      vcpu,
      memoryMib: mem,
      disks,
      places: places.map((one) => (resized.includes(one.mountPoint ?? '') ? { ...one, isResizedByGuest: true } : one)),
      ...(taps.length > 0 && { taps }),
      ...(Object.keys(guest).length > 0 && { guest }),
    };
  });
