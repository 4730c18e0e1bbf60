/** Interprets what the Nix expressions of core/guest/flake-guest.ts report about a guest in a flake. */
import { isIP } from 'node:net';
import { guestName } from '@n3x/core/guest/flake-guest';
import { attributeSchema } from '@n3x/core/model/names';
import { guestAttribute, parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import { type Evaluated, STATIC_ADDRESSES_MAX } from '@n3x/core/model/vm/revision';
import { z } from 'zod';
import { DriverFailure } from '../base/failure.ts';

/** Maximum number of guests that a message names. */
const NAMED_MAX = 20;
/** Unspecified, loopback and link-local addresses, and those with a zone. None of them identifies a guest. */
const LOCAL_ADDRESS = /^(?:0\.|127\.|169\.254\.|::|0+:|fe80:)|%/i;

/**
 * A guest's attribute path within its host's configuration (empty if the configuration is the guest itself), its vsock
 * id and its static addresses.
 */
export const foundGuestSchema = z.object({
  path: z.array(z.string()),
  vsockCid: z.int().nullable(),
  addresses: z.array(z.string()),
});

/** Returns the `guest` field of an evaluation with the usable ones of these static addresses. Empty if there are none. */
export function addressFacts(configured: readonly string[]): Pick<Evaluated, 'guest'> {
  const addresses = [...new Set(configured.map((address) => address.replace(/\/.*/, '')))]
    .filter((address) => isIP(address) !== 0 && !LOCAL_ADDRESS.test(address))
    .slice(0, STATIC_ADDRESSES_MAX);
  return addresses.length === 0 ? {} : { guest: { addresses } };
}

/**
 * Returns the `guest` field of an evaluation: the guest's attribute within its host, its vsock id and its usable
 * addresses. Empty if it has none of these.
 */
export function guestFacts(
  attribute: string,
  vm: string,
  found: z.infer<typeof foundGuestSchema>,
): Pick<Evaluated, 'guest'> {
  const attributeInHost = guestAttribute(parseAttribute(attribute).configuration, guestName(attribute, vm));
  const guest = {
    ...(found.path.length > 0 && attributeSchema.safeParse(attributeInHost).success && { attribute: attributeInHost }),
    ...(found.vsockCid !== null && { vsockCid: found.vsockCid }),
    ...addressFacts(found.addresses).guest,
  };
  return Object.keys(guest).length === 0 ? {} : { guest };
}

/** The failure for a host whose `microvm.vms` has `guests`, but not `wanted`. */
export function missingGuest(
  { ref, attribute }: { readonly ref: string; readonly attribute: string },
  wanted: string,
  guests: readonly string[],
): DriverFailure {
  const { configuration } = parseAttribute(attribute);
  const advice =
    guests.length === 0
      ? 'it has no guests, so name another configuration after the #'
      : `it has ${guests.slice(0, NAMED_MAX).join(', ')}; choose one with #${guestAttribute(configuration, 'NAME')}`;
  const message = `nixosConfigurations.${configuration} of ${ref} has no microvm.vms.${wanted}: ${advice}`;
  return new DriverFailure('AttributeMissing', message, false);
}
