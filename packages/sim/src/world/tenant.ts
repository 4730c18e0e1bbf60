/**
 * Defines the tenant: the cluster member whose daemon runs on a machine. Disks outlive data directories, so other
 * members may have left things on them. Each such thing has a mark, which names the cluster and the host that made it.
 */
import type { Mark } from '@n3x/core/ports/mark';

/** A member, as its daemon knows it. */
export interface Tenant {
  readonly mark: Mark;
  /** Reports that this member changes or uses something that `owner` left. */
  touched(what: string, owner: Mark): void;
}

/** A placeholder for worlds without other members. */
export const NOBODY: Tenant = { mark: { cluster: '', host: '' }, touched: () => undefined };

/** Whether a thing with the given mark belongs to this tenant. */
export function belongsTo({ mark }: Tenant, { cluster, host }: Mark): boolean {
  return cluster === mark.cluster && host === mark.host;
}
