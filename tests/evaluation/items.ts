/** Everything that `npm run nix:eval` evaluates. */
import { flakeItems } from './flake.ts';
import type { Item } from './item.ts';

/** Each lists its items without Nix. */
const PROVIDERS: readonly (() => readonly Item[])[] = [flakeItems];

/** All items. */
export function allItems(): Item[] {
  return PROVIDERS.flatMap((provider) => provider());
}
