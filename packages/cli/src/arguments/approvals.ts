/** The flakes and networks that `project set` approves or withdraws. */
import type { Approved } from '@n3x/core/model/project';
import { absoluteFlake, type PathBase } from './flake-reference.ts';
import { UsageError } from './usage-error.ts';

/** Flags of `project set`. */
export interface ApprovalFlags {
  readonly source?: readonly string[];
  readonly network?: readonly string[];
  readonly withdrawSource?: readonly string[];
  readonly withdrawNetwork?: readonly string[];
}

function listed(
  flag: string,
  base: PathBase,
  refs: readonly string[] = [],
  networks: readonly string[] = [],
): Approved {
  // `vm create` writes a reference in the same way. The path itself only needs to exist on the hosts.
  const written = (ref: string): string => absoluteFlake(flag, ref, { ...base, isRemote: true });
  return { sources: refs.map((one) => one.replace(/^[^#]*/, written)), networks: [...networks] };
}

/** The fields of the request; none without such flags. Throws `UsageError`. */
export function parseApprovals(flags: ApprovalFlags, base: PathBase): { approve?: Approved; withdraw?: Approved } {
  const approve = listed('--source', base, flags.source, flags.network);
  const withdraw = listed('--withdraw-source', base, flags.withdrawSource, flags.withdrawNetwork);
  for (const kind of ['sources', 'networks'] as const) {
    const both = approve[kind].find((one) => withdraw[kind].includes(one));
    if (both !== undefined) throw new UsageError(`either approve or withdraw ${both}`);
  }
  const isEmpty = ({ sources, networks }: Approved) => sources.length + networks.length === 0;
  return { ...(isEmpty(approve) ? {} : { approve }), ...(isEmpty(withdraw) ? {} : { withdraw }) };
}
