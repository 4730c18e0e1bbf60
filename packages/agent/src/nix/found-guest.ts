/** Interprets what the Nix expressions of core/guest/flake-guest.ts report about a guest in a flake. */
import { guestName } from '@n3x/core/guest/flake-guest';
import { attributeSchema } from '@n3x/core/model/names';
import { guestAttribute, parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import type { Evaluated } from '@n3x/core/model/vm/revision';
import { z } from 'zod';
import { DriverFailure } from '../base/failure.ts';

/** Maximum number of guests that a message names. */
const NAMED_MAX = 20;

/** A guest's attribute path within its host's configuration. It is empty if the configuration is the guest itself. */
export const foundGuestSchema = z.object({ path: z.array(z.string()), derivation: z.string().optional() });

/** Adds the attribute that names both the host and the guest, if the guest was found at a `path` within a host. */
export function withGuestAttribute(
  facts: Evaluated,
  attribute: string,
  vm: string,
  path: readonly string[],
): Evaluated {
  const attributeInHost = guestAttribute(parseAttribute(attribute).configuration, guestName(attribute, vm));
  if (path.length === 0 || !attributeSchema.safeParse(attributeInHost).success) return facts;
  return { ...facts, guest: { attribute: attributeInHost, ...facts.guest } };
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
