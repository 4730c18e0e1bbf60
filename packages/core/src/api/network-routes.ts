/**
 * Routes of networks and link profiles; `routes.ts` joins them with all others. A link profile describes delay, loss
 * and bandwidth. To shape a host or a VM means to apply such a profile to its traffic.
 */

import { z } from 'zod';
import { linkProfileSchema, shapeSecondsSchema } from '../model/host/shaping.ts';
import { nameSchema } from '../model/names.ts';
import { networkChangesSchema } from '../model/network/network.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import {
  networkChangeResponseSchema,
  networkCreateRequestSchema,
  networkDetailSchema,
  networkViewSchema,
} from './network-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import {
  changeResponseSchema,
  listQuerySchema,
  listSchema,
  readQuerySchema,
  vmChangeResponseSchema,
} from './schemas.ts';

const nameParams = z.strictObject({ name: nameSchema });

/** The routes by operation id. */
export const NETWORK_ROUTES = routeTable('networks', {
  listNetworks: {
    method: 'GET',
    path: '/v1/networks',
    summary: 'List networks with their used, held and free addresses',
    access: { action: 'read', resource: 'network', verb: 'list' },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(networkViewSchema) },
    errors: LIST,
  },
  createNetwork: {
    method: 'POST',
    path: '/v1/networks',
    summary: 'Create a network that VMs get addresses from',
    description: 'Networks must not overlap. Repeating a request with the same name and spec changes nothing.',
    access: { action: 'govern', resource: 'network', verb: 'create' },
    dryRun: true,
    body: networkCreateRequestSchema,
    answer: { type: 'json', schema: networkChangeResponseSchema, created: true },
    errors: CHANGE,
  },
  getNetwork: {
    method: 'GET',
    path: '/v1/networks/:name',
    summary: 'Show one network with its VMs and released addresses',
    access: { action: 'read', resource: 'network', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: networkDetailSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  setNetwork: {
    method: 'POST',
    path: '/v1/networks/:name/settings',
    summary:
      'Change the gateways, name servers, excluded addresses, hold time, MTU, rules or link profile of a network',
    description: 'VMs that already have an address keep it, with its gateway and name servers.',
    access: { action: 'govern', resource: 'network', verb: 'set' },
    params: nameParams,
    body: networkChangesSchema,
    answer: { type: 'json', schema: networkChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  deleteNetwork: {
    method: 'DELETE',
    path: '/v1/networks/:name',
    summary: 'Delete a network that has no VMs and no held addresses',
    access: { action: 'govern', resource: 'network', verb: 'delete' },
    params: nameParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  listLinkProfiles: {
    method: 'GET',
    path: '/v1/link-profiles',
    summary: 'List the link profiles, the built-in ones first',
    access: { action: 'read', resource: 'network', verb: 'list' },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(linkProfileSchema) },
    errors: READ,
  },
  createLinkProfile: {
    method: 'POST',
    path: '/v1/link-profiles',
    summary: 'Create a link profile for networks, VMs and hosts',
    description: 'A profile never changes. Only the simulator uses `slowPermille` and `slowMs`.',
    access: { action: 'govern', resource: 'cluster', verb: 'set' },
    body: linkProfileSchema,
    answer: { type: 'json', schema: changeResponseSchema, created: true },
    errors: CHANGE,
  },
  deleteLinkProfile: {
    method: 'DELETE',
    path: '/v1/link-profiles/:name',
    summary: 'Delete a link profile that nothing uses',
    access: { action: 'govern', resource: 'cluster', verb: 'set' },
    params: nameParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  shapeHost: {
    method: 'POST',
    path: '/v1/hosts/:name/shape',
    summary: 'Give the traffic between a host and the other hosts a link profile, for a limited time',
    description:
      'Null ends it early. If VMs may be frozen, it needs `acceptFreeze`, and the refusal has the detail `risk`. The field `shape` of the host shows the outcome.',
    access: { action: 'govern', resource: 'host', verb: 'shape' },
    params: nameParams,
    body: z.strictObject({
      shape: nameSchema.nullable(),
      seconds: shapeSecondsSchema.default(600),
      acceptFreeze: z.boolean().default(false),
    }),
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  shapeVm: {
    method: 'POST',
    path: '/v1/vms/:name/shape',
    summary: 'Give the links of a VM the delay, loss and bandwidth of a profile',
    description: 'The VM keeps running. With null, its links follow their networks again.',
    access: { action: 'operate', resource: 'vm', verb: 'shape' },
    params: z.strictObject({ name: vmNameSchema }),
    body: z.strictObject({ shape: nameSchema.nullable() }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
