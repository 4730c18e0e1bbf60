/** Routes of the cluster as a whole; `routes.ts` joins them with all others. */

import { z } from 'zod';
import { clusterSourcesSchema, sourceRefsSchema } from '../model/cluster/sources.ts';
import { BACKUP_MEDIA_TYPE } from './backup-file.ts';
import { clusterRestoreRequestSchema, clusterRestoreViewSchema } from './cluster-restore.ts';
import { noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import {
  changeResponseSchema,
  clusterInitRequestSchema,
  clusterJoinRequestSchema,
  clusterLeaveRequestSchema,
  clusterSetRequestSchema,
  clusterStatusSchema,
  membershipResponseSchema,
  readQuerySchema,
} from './schemas.ts';
import { SLOW } from './slow-work.ts';

/** The answer of init and join: the cluster, and this host's id and name in it. */
const membershipAnswer = { type: 'json', schema: membershipResponseSchema } as const;

/** The routes by operation id. */
export const CLUSTER_ROUTES = routeTable('cluster', {
  getCluster: {
    method: 'GET',
    path: '/v1/cluster',
    summary: 'Show the cluster: leader, quorum, hosts and VMs by phase',
    access: { action: 'read', resource: 'cluster', verb: 'get' },
    query: readQuerySchema,
    answer: { type: 'json', schema: clusterStatusSchema },
    errors: READ,
  },
  initCluster: {
    method: 'POST',
    path: '/v1/cluster/init',
    summary: 'Create a cluster with this host as its only member',
    access: { action: 'govern', resource: 'cluster', verb: 'init' },
    body: clusterInitRequestSchema,
    answer: membershipAnswer,
    errors: ['N3X_ALREADY_MEMBER', 'N3X_STORAGE', 'N3X_TIMEOUT'],
  },
  joinCluster: {
    method: 'POST',
    path: '/v1/cluster/join',
    summary: 'Join the cluster that a join token belongs to',
    access: { action: 'govern', resource: 'cluster', verb: 'join' },
    body: clusterJoinRequestSchema,
    answer: membershipAnswer,
    errors: [
      'N3X_ALREADY_MEMBER',
      'N3X_TOKEN_INVALID',
      'N3X_TOKEN_USED',
      'N3X_TOKEN_EXPIRED',
      'N3X_UNREACHABLE',
      'N3X_IDENTITY',
      'N3X_VERSION',
      'N3X_CONFLICT',
      'N3X_REFUSED',
      'N3X_NO_QUORUM',
      'N3X_TIMEOUT',
      'N3X_STORAGE',
    ],
  },
  restoreCluster: {
    method: 'POST',
    path: '/v1/cluster/restore',
    slow: SLOW.repository,
    summary: 'Restore the state of a lost cluster from a repository, with this host as its only member',
    description: 'The VMs then wait until their data is restored in place. The request can be repeated.',
    access: { action: 'govern', resource: 'cluster', verb: 'restore' },
    body: clusterRestoreRequestSchema,
    answer: { type: 'json', schema: clusterRestoreViewSchema },
    errors: [
      'N3X_ALREADY_MEMBER',
      'N3X_NOT_FOUND',
      'N3X_REFUSED',
      'N3X_CONFLICT',
      'N3X_DRIVER',
      'N3X_CORRUPT',
      'N3X_VERSION',
      'N3X_STORAGE',
      'N3X_TIMEOUT',
    ],
  },
  leaveCluster: {
    method: 'POST',
    path: '/v1/cluster/leave',
    summary: 'Remove a host from the cluster; default: the answering host',
    description: 'Refused while the host still has VMs, and for the last host of the cluster.',
    access: { action: 'govern', resource: 'cluster', verb: 'leave' },
    body: clusterLeaveRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getBackup: {
    method: 'GET',
    path: '/v1/cluster/backup',
    summary: 'Download a backup of the cluster state',
    description:
      'Streams everything as of one index, with checksums: hosts, VMs, locks, networks, settings and history, but no join ' +
      'tokens. `n3xd restore` creates a new cluster from it. A complete backup ends with a trailer, so a truncated one is detected.',
    access: { action: 'reveal', resource: 'cluster', verb: 'backup' },
    query: readQuerySchema.extend({
      /** Set if the client does not keep the backup. `n3xctl doctor` then does not count the download as a backup. */
      temporary: z.stringbool().optional(),
    }),
    answer: { type: 'bytes', mediaType: BACKUP_MEDIA_TYPE },
    errors: [...READ, 'N3X_STORAGE'],
  },
  setCluster: {
    method: 'POST',
    path: '/v1/cluster/settings',
    summary: 'Set the number of voters, the delay before a dead voter is replaced, and the placement strategy',
    description: 'Changes only the settings in the body. The cluster then adjusts its voters, one safe step at a time.',
    access: { action: 'govern', resource: 'cluster', verb: 'set' },
    body: clusterSetRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: CHANGE,
  },
  updateSources: {
    method: 'POST',
    path: '/v1/cluster/sources',
    slow: SLOW.download,
    summary: 'Move the cluster to the latest nixpkgs and microvm.nix for new builds of guests',
    description:
      'The host that answers looks up the references in the body, or its `nix.nixpkgs` and `nix.microvm` if the body is empty. That can take minutes. VMs that exist keep their builds until they are rebuilt.',
    access: { action: 'govern', resource: 'cluster', verb: 'update-sources' },
    body: sourceRefsSchema.partial(),
    answer: {
      type: 'json',
      schema: changeResponseSchema.extend({
        /** The host that looked up the references. */
        host: z.string(),
        /** The cluster's revisions of nixpkgs and microvm.nix before the request. `sources` has them afterwards. */
        before: clusterSourcesSchema,
        sources: clusterSourcesSchema,
      }),
    },
    errors: CHANGE,
  },
});
