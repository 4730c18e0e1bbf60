/** The flakes, networks and images that `project set` approves or withdraws. */

import { shownUrl } from '@n3x/core/model/image/image-names';
import type { Approved } from '@n3x/core/model/project/project';
import { UsageError } from '../errors/usage-error.ts';
import { absoluteFlake, type PathBase } from './flake-reference.ts';
import { urlOf } from './image-source.ts';

/** Flags of `project set`. */
export interface ApprovalFlags {
  readonly source?: readonly string[];
  readonly network?: readonly string[];
  readonly image?: readonly string[];
  readonly withdrawImage?: readonly string[];
  readonly withdrawSource?: readonly string[];
  readonly withdrawNetwork?: readonly string[];
}

/** Normalises the flakes, networks and image URLs of one direction: those to approve, or those to withdraw. */
function parseApproved(
  flag: string,
  base: PathBase,
  refs: readonly string[] = [],
  networks: readonly string[] = [],
  urls: readonly string[] = [],
): Approved {
  // References are normalised as `vm create` does it. The path itself only needs to exist on the hosts.
  const normalise = (ref: string): string => absoluteFlake(flag, ref, { ...base, isRemote: true });
  return {
    sources: refs.map((one) => one.replace(/^[^#]*/, normalise)),
    networks: [...networks],
    ...(urls.length > 0 && { images: urls.map((url) => shownUrl(urlOf(url))) }),
  };
}

/** Returns the `approve` and `withdraw` fields of the request, omitting empty ones. Throws `UsageError`. */
export function parseApprovals(flags: ApprovalFlags, base: PathBase): { approve?: Approved; withdraw?: Approved } {
  const approve = parseApproved('--source', base, flags.source, flags.network, flags.image);
  const withdraw = parseApproved(
    '--withdraw-source',
    base,
    flags.withdrawSource,
    flags.withdrawNetwork,
    flags.withdrawImage,
  );
  for (const kind of ['sources', 'networks', 'images'] as const) {
    const conflict = approve[kind]?.find((one) => withdraw[kind]?.includes(one));
    if (conflict !== undefined) throw new UsageError(`either approve or withdraw ${conflict}`);
  }
  const isEmpty = ({ sources, networks, images = [] }: Approved) =>
    sources.length + networks.length + images.length === 0;
  return { ...(isEmpty(approve) ? {} : { approve }), ...(isEmpty(withdraw) ? {} : { withdraw }) };
}
