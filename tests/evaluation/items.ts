/** Everything that `npm run nix:eval` evaluates. */

import { collectionItems } from './collections.ts';
import { collisionItems } from './collisions.ts';
import { deployItems } from './deploys.ts';
import { exampleItems } from './examples.ts';
import { flakeItems } from './flake.ts';
import { guestBootItems } from './guest-boot.ts';
import { guestSwitchItems } from './guest-switch.ts';
import { guestItems } from './guests.ts';
import { hostItems } from './hosts.ts';
import type { Item } from './item.ts';
import { k3sItems } from './k3s.ts';
import { microvmVmsItems } from './microvm-vms.ts';
import { machineItems } from './new-machines.ts';
import { webItems } from './web.ts';

/** Each lists its items without Nix. */
const PROVIDERS: readonly (() => readonly Item[])[] = [
  flakeItems,
  hostItems,
  collisionItems,
  k3sItems,
  machineItems,
  exampleItems,
  guestItems,
  guestBootItems,
  guestSwitchItems,
  webItems,
  collectionItems,
  microvmVmsItems,
  deployItems,
];

export function allItems(): Item[] {
  return PROVIDERS.flatMap((provider) => provider());
}
