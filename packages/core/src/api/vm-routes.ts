/** Routes of VMs; `routes.ts` joins them with all others. */

import { z } from 'zod';
import type { ErrorCode } from '../base/errors.ts';
import { powerSchema } from '../model/vm/vm.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { annotationRoutes } from './annotation-routes.ts';
import { vmBriefListSchema } from './brief.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import {
  CONSOLE_UPGRADE,
  changeQuerySchema,
  listSchema,
  logsQuerySchema,
  readQuerySchema,
  SCREEN_UPGRADE,
  TUNNEL_UPGRADE,
  tunnelQuerySchema,
  vmChangeResponseSchema,
  vmCreateRequestSchema,
  vmListQuerySchema,
  vmViewSchema,
} from './schemas.ts';

const forceQuerySchema = changeQuerySchema.extend({ force: z.enum(['true', 'false']).optional() });

/** Error codes of requests that only the VM's host can answer. */
const HOST_ERRORS: readonly ErrorCode[] = [
  'N3X_NOT_INITIALISED',
  'N3X_NOT_FOUND',
  'N3X_REFUSED',
  'N3X_CONFLICT',
  'N3X_UNREACHABLE',
  'N3X_NO_QUORUM',
  'N3X_TIMEOUT',
  'N3X_OVERLOADED',
  'N3X_DRIVER',
];

const vmParams = z.strictObject({ name: vmNameSchema });
const vmChangeAnswer = { type: 'json', schema: vmChangeResponseSchema } as const;

const annotations = annotationRoutes('/v1/vms/:name/annotations', 'vms', 'a VM', 'vm', vmParams);

/** The routes by operation id. */
export const VM_ROUTES = routeTable('vms', {
  listVms: {
    method: 'GET',
    path: '/v1/vms',
    summary: 'List all VMs, or the VMs of one project',
    access: { action: 'read', resource: 'vm', verb: 'list', anywhere: true },
    query: vmListQuerySchema,
    answer: { type: 'json', schema: listSchema(vmViewSchema), brief: vmBriefListSchema },
    errors: LIST,
  },
  createVm: {
    method: 'POST',
    path: '/v1/vms',
    summary: 'Create a VM',
    description:
      'Answers once the request is durable. The VM is then placed, built and booted. 201 means a new VM, 200 that it exists ' +
      'with the same spec. A different spec is a conflict that names the fields.',
    access: { action: 'write', resource: 'vm', verb: 'create' },
    dryRun: true,
    body: vmCreateRequestSchema,
    /**
     * `neverLive`: why the VM cannot migrate live, and so restarts whenever it moves. Absent in a cluster of one host.
     */
    answer: {
      type: 'json',
      schema: vmChangeResponseSchema.extend({ neverLive: z.string().optional() }),
      created: true,
    },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getVm: {
    method: 'GET',
    path: '/v1/vms/:name',
    summary: 'Show one VM',
    access: { action: 'read', resource: 'vm', verb: 'get' },
    params: vmParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: vmViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  putVm: {
    method: 'PUT',
    path: '/v1/vms/:name',
    summary: 'Create a VM, or change its spec and power',
    description:
      'A new VM needs `vm.create` instead of `vm.update`. A change of power also needs `vm.start` or `vm.stop`. ' +
      'Without `power`, a new VM runs and an existing one stays as it is. The same request again changes nothing.',
    access: { action: 'write', resource: 'vm', verb: 'update' },
    params: vmParams,
    body: vmCreateRequestSchema.partial({ name: true }).extend({ power: powerSchema.optional() }),
    answer: { type: 'json', schema: vmChangeResponseSchema.extend({ created: z.boolean() }), created: true },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  startVm: {
    method: 'POST',
    path: '/v1/vms/:name/start',
    summary: 'Start a VM',
    access: { action: 'operate', resource: 'vm', verb: 'start' },
    params: vmParams,
    query: changeQuerySchema,
    answer: vmChangeAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  stopVm: {
    method: 'POST',
    path: '/v1/vms/:name/stop',
    summary: 'Shut down a VM and keep it stopped',
    description:
      '`force=true` kills the guest immediately, also during a shutdown. That is a power cut for its volumes.',
    access: { action: 'operate', resource: 'vm', verb: 'stop' },
    params: vmParams,
    query: forceQuerySchema,
    answer: vmChangeAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  restartVm: {
    method: 'POST',
    path: '/v1/vms/:name/restart',
    summary: 'Restart a VM',
    description: '`force=true` is a reset: it kills the guest without a shutdown.',
    access: { action: 'operate', resource: 'vm', verb: 'restart' },
    params: vmParams,
    query: forceQuerySchema,
    answer: vmChangeAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  protectVm: {
    method: 'POST',
    path: '/v1/vms/:name/protect',
    summary: 'Protect a VM and its data against deletion',
    description:
      'Until the protection is lifted, every request is refused that would delete the VM or one of its volumes, snapshots ' +
      'or backups. This also holds for admins, and on the socket.',
    access: { action: 'write', resource: 'vm', verb: 'protect' },
    params: vmParams,
    query: changeQuerySchema,
    answer: vmChangeAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  unprotectVm: {
    method: 'POST',
    path: '/v1/vms/:name/unprotect',
    summary: 'Lift the protection of a VM against deletion',
    access: { action: 'write', resource: 'vm', verb: 'unprotect' },
    params: vmParams,
    query: changeQuerySchema,
    answer: vmChangeAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getVmAnnotations: annotations.read,
  annotateVm: annotations.change,
  getVmLogs: {
    method: 'GET',
    path: '/v1/vms/:name/logs',
    summary: 'Read the console log or build log of a VM from its host',
    description:
      'The console log needs `vm.console` too. With `follow`, the answer ends when the VM leaves its host. Ask again to read on from the next host.',
    access: { action: 'read', resource: 'vm', verb: 'logs' },
    params: vmParams,
    query: logsQuerySchema,
    answer: { type: 'text' },
    errors: HOST_ERRORS,
  },
  openVmConsole: {
    method: 'GET',
    path: '/v1/vms/:name/console',
    summary: 'Open the serial console of a VM as a stream of raw bytes',
    description:
      'Needs the headers `Connection: Upgrade` and `Upgrade: n3x-console`. After the answer 101 the connection carries ' +
      "console output to the client and the client's input to the console, as raw bytes. The output lacks the sequences that a terminal would answer. " +
      'A generated NixOS guest needs `vm.update` too.',
    access: { action: 'operate', resource: 'vm', verb: 'console' },
    params: vmParams,
    answer: { type: 'upgrade', protocol: CONSOLE_UPGRADE },
    errors: [...HOST_ERRORS, 'N3X_STORAGE'],
  },
  openVmScreen: {
    method: 'GET',
    path: '/v1/vms/:name/screen',
    summary: 'Open the VNC console of an image-based VM',
    description:
      'Needs the headers `Connection: Upgrade` and `Upgrade: n3x-screen`. After the answer 101 the connection carries ' +
      'the protocol of VNC (RFC 6143), without a password.',
    access: { action: 'operate', resource: 'vm', verb: 'console' },
    params: vmParams,
    answer: { type: 'upgrade', protocol: SCREEN_UPGRADE },
    errors: [...HOST_ERRORS, 'N3X_REFUSED', 'N3X_STORAGE'],
  },
  openVmTunnel: {
    method: 'GET',
    path: '/v1/vms/:name/tunnel',
    summary: "Open a connection to a TCP port of a VM's guest",
    description:
      'Needs the headers `Connection: Upgrade` and `Upgrade: n3x-tunnel`. After the answer 101 the connection leads to the ' +
      "port, 22 by default. The VM's host reaches it by vsock, a forwarded port, the guest's address or the user network.",
    access: { action: 'operate', resource: 'vm', verb: 'tunnel' },
    params: vmParams,
    query: tunnelQuerySchema,
    answer: { type: 'upgrade', protocol: TUNNEL_UPGRADE },
    errors: [...HOST_ERRORS, 'N3X_STORAGE'],
  },
});
