/** Sizes of disks need a unit in forms: n3xctl reads a bare number as MiB, and users of Proxmox mean GiB. */
import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import type { Field, Values } from './form.ts';

/** A number alone, as in `20` and `+20`, or as the size in `data:20` and `name=data,size=20`. */
const BARE_SIZE = /(?:^\+?|^[^:=\n]+:|\bsize=)(\d+(?:\.\d+)?) *(?:$|[:,])/m;

/** Throws `UsageError` for the first size of a disk that has no unit. */
export function checkDiskUnits(fields: readonly Field[], values: Values): void {
  for (const { name, label, hasDiskSize } of fields) {
    const bare = hasDiskSize && BARE_SIZE.exec(values[name] ?? '')?.[1];
    if (bare) throw new UsageError(`${label}: ${bare} needs a unit, such as ${bare}G for GiB or ${bare}M for MiB`);
  }
}
