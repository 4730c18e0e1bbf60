/** Routes of hosts; `routes.ts` joins them with all others. */

import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { annotationRoutes } from './annotation-routes.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import {
  changeResponseSchema,
  hostRemoveQuerySchema,
  hostRemoveResponseSchema,
  hostSetRequestSchema,
  hostViewSchema,
  listQuerySchema,
  listSchema,
  readQuerySchema,
} from './schemas.ts';

const nameParams = z.strictObject({ name: nameSchema });

const annotations = annotationRoutes('/v1/hosts/:name/annotations', 'hosts', 'a host', 'host', nameParams);

/** The routes by operation id. */
export const HOST_ROUTES = routeTable('hosts', {
  listHosts: {
    method: 'GET',
    path: '/v1/hosts',
    summary: 'List hosts with their total, allocatable and free resources',
    access: { action: 'read', resource: 'host', verb: 'list' },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(hostViewSchema) },
    errors: LIST,
  },
  getHost: {
    method: 'GET',
    path: '/v1/hosts/:name',
    summary: 'Show one host',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: hostViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  setHost: {
    method: 'POST',
    path: '/v1/hosts/:name/settings',
    summary: "Set a host's role and labels, or cordon it",
    description:
      "Labels set here override those in the host's configuration file; null removes a label that was set here. " +
      'The label `zone` names the failure domain. Voters are spread over zones.',
    access: { action: 'govern', resource: 'host', verb: 'set' },
    params: nameParams,
    body: hostSetRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  removeHost: {
    method: 'DELETE',
    path: '/v1/hosts/:name',
    summary: 'Remove a dead host, and give up the VMs on it',
    description:
      'Refused while the host is reachable, unless forced, and when the remaining voters would not be a quorum. The VMs ' +
      'become `lost`: their disks went with the host, and they start elsewhere only when a user starts them.',
    access: { action: 'govern', resource: 'host', verb: 'remove' },
    params: nameParams,
    query: hostRemoveQuerySchema,
    answer: { type: 'json', schema: hostRemoveResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'],
  },
  rekeyHost: {
    method: 'POST',
    path: '/v1/hosts/:name/rekey',
    summary: 'Ask a host to replace its keys',
    description: 'Answers without waiting for the host. It is done when its `peerId` differs from `formerPeerId`.',
    access: { action: 'govern', resource: 'host', verb: 'rekey' },
    params: nameParams,
    answer: { type: 'json', schema: changeResponseSchema.extend({ formerPeerId: z.string() }) },
    errors: [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'],
  },
  resyncHost: {
    method: 'POST',
    path: '/v1/hosts/:name/resync',
    summary: 'Replace the diverged cluster state of a host with a fresh copy',
    description:
      'Answers without waiting. It is done when the host has no `divergence`. Without a majority, `from` must name ' +
      'the server to trust. Nothing is done unless `differs` is true.',
    access: { action: 'govern', resource: 'host', verb: 'resync' },
    params: nameParams,
    body: z.strictObject({ from: nameSchema.optional() }),
    answer: { type: 'json', schema: changeResponseSchema.extend({ differs: z.boolean() }) },
    errors: [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'],
  },
  getHostAnnotations: annotations.read,
  annotateHost: annotations.change,
});
