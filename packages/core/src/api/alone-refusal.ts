/**
 * Checks whether a host may run alone, without a quorum. This file has no schema, so that n3xctl can refuse before it
 * asks for consent.
 */
import { N3xError } from '../base/errors.ts';
import type { LocalStatus } from './schemas.ts';

/** Throws unless the host is a member of a cluster and knows no leader (`leaderId` is 0). */
export function requireLoneHost({ name, initialised, leaderId, takenOut, superseded }: LocalStatus): void {
  if (!initialised) throw new N3xError('N3X_NOT_INITIALISED', `host ${name} is in no cluster, so it needs no quorum`);
  const refuse = (why: string) => new N3xError('N3X_REFUSED', `host ${name} ${why}`, { details: { name } });
  // `takenOut`: the other members have removed this host. `superseded`: the cluster was recovered without it.
  if (takenOut === true || superseded === true) {
    throw refuse('was removed from its cluster, and its VMs may run elsewhere: see `n3xctl cluster status --stale`');
  }
  if (leaderId !== 0) throw refuse('has a quorum, so its VMs run without this');
}
