/** The daemon's side of `cluster restore`. It is loaded on first use. */
import type { ClusterRestoreRequest, ClusterRestoreView } from '@n3x/core/api/cluster-restore';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { RequestOptions } from '../api/calls/backend.ts';
import { resticDirectory, resticHost } from '../backups/restic-host.ts';
import type { AgentConfig } from '../config/config.ts';
import { type PlannedRestore, planRestore, type RestoringHost } from '../recovery/from-target.ts';
import { findLeftover } from './configured-membership.ts';

/**
 * Share of a request's time limit that reading the repository may take. The answer must arrive before the client gives
 * up.
 */
const READ_SHARE = 0.8;

/**
 * Answers a restore request on a host that is already a member. Throws `N3X_ALREADY_MEMBER`, unless the request repeats
 * the restore that created its cluster.
 */
export function repeatedRestore(state: ClusterState | undefined, request: ClusterRestoreRequest): ClusterRestoreView {
  const cluster = state?.cluster;
  const lastRecovery = cluster?.recoveries?.at(-1);
  const target = state?.table('backuptarget').get(lastRecovery?.target);
  const { from, cluster: asked = cluster?.name ?? '' } = request;
  // The request may name the cluster by its name, or by the start of its id before the restore.
  const namesThisCluster = asked === cluster?.name || lastRecovery?.fromClusterId.startsWith(asked) === true;
  if (cluster !== undefined && target?.settings.repository === from.repository && namesThisCluster) {
    // `state` is the id of a cluster backup in the repository. The request may give a prefix of it, or none.
    if (lastRecovery?.state?.startsWith(request.state ?? ''))
      return { clusterName: cluster.name, target: target.name, notes: [] };
    const message =
      'this host has restored another state: to begin again, delete its VMs, stop n3xd, run `n3xd recover forget`, and start n3xd';
    throw new N3xError('N3X_ALREADY_MEMBER', message);
  }
  throw new N3xError(
    'N3X_ALREADY_MEMBER',
    'this host belongs to a cluster: if that is empty, run `n3xctl cluster leave` first. `n3xctl backup restore --all` restores only the VMs, into this cluster',
  );
}

/** Plans the restore within the time limit of its request. Rejects with `N3xError`. */
export async function planRestoreInTime(
  host: Pick<RestoringHost, 'host' | 'identity'> & { readonly config: AgentConfig; readonly journal: JournalPort },
  request: ClusterRestoreRequest,
  { timeoutMs, signal }: Pick<RequestOptions, 'timeoutMs' | 'signal'>,
): Promise<PlannedRestore> {
  const { config, journal } = host;
  const restic = resticHost(config.name, resticDirectory(config.dataDir), journal);
  const hasData = (await findLeftover(config)) !== undefined;
  const readTimeout = AbortSignal.timeout(Math.ceil(timeoutMs * READ_SHARE));
  try {
    return await planRestore({ ...host, restic, hasData }, request, AbortSignal.any([signal, readTimeout]));
  } catch (cause) {
    if (cause instanceof N3xError || !(readTimeout.aborted || signal.aborted)) throw cause;
    const message = `nothing was changed: ${request.from.repository} has not answered in time. Check its server, or give a longer --timeout`;
    throw new N3xError('N3X_DRIVER', message, { cause });
  }
}
