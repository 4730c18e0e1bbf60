/**
 * Routes that discover machines which boot from the network, and install them as hosts; `routes.ts` joins them with all
 * others.
 */

import { z } from 'zod';
import { bareMachineSchema } from '../model/host/hardware.ts';
import { flakeRefSchema, nameSchema } from '../model/names.ts';
import { bootImageSchema, DISCOVERY_MS_MAX } from '../model/netboot/boot-image.ts';
import { installFields, installSchema } from '../model/netboot/install.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, readQuerySchema } from './schemas.ts';
import { SLOW } from './slow-work.ts';

/**
 * A machine that runs the installer. Only its public key (`peerId`) is authenticated: it reports everything else
 * itself.
 */
export const discoveredSchema = bareMachineSchema.extend({
  /** The short form of its key, which its screen shows. */
  code: z.string(),
  peerId: z.string(),
  address: z.string(),
  /** The boot server that it is in contact with. */
  server: z.string(),
});
/** A machine that runs the installer. */
export type Discovered = z.infer<typeof discoveredSchema>;

const discoverySchema = z.object({
  index: z.int(),
  stale: z.boolean(),
  machines: z.array(discoveredSchema),
  /** The machines that were accepted. `waitsFor` says what holds an install up, and is empty if nothing does. */
  installs: z.array(installSchema.extend({ waitsFor: z.string() })),
  /** `isOpen` says whether unknown machines may boot this installer now. */
  installers: z.array(bootImageSchema.extend({ isOpen: z.boolean() })),
  /** `addresses` is what an installer needs to find the server and to recognise it. */
  servers: z.array(z.object({ id: z.int(), name: z.string(), reachable: z.boolean(), addresses: z.array(z.string()) })),
});
/** The discovered machines, their installs, the installers and the boot servers. */
export type Discovery = z.infer<typeof discoverySchema>;

/** Body of the request that accepts a discovered machine, so that it is installed as a host. */
export const acceptRequestSchema = z.strictObject({
  /** Its code, its key, or a MAC that only one key claims. */
  machine: z.string().min(1).max(128),
  class: installFields.class,
  /** Default: the flake of the last discovery, as it is now. */
  flake: flakeRefSchema.optional(),
  role: installFields.role.default('agent'),
  /**
   * The serial numbers of the disks to erase, by their names in the disk layout. Without any, the layout is only
   * mounted.
   */
  wipe: installFields.wipe.default({}),
  /** The names of secrets to put on the new host, by their paths there. */
  files: installFields.files.default({}),
});

const params = z.strictObject({ name: nameSchema });
const changeAnswer = { type: 'json', schema: changeResponseSchema } as const;
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;
const NIX_ERRORS = [...EDIT_ERRORS, 'N3X_UNREACHABLE', 'N3X_DRIVER'] as const;

/** Routes for new machines, by operation id. */
export const NETBOOT_ROUTES = routeTable('hosts', {
  getDiscovery: {
    method: 'GET',
    path: '/v1/discovery',
    summary: 'List the machines that run the installer, and their installs',
    access: { action: 'read', resource: 'install', verb: 'list' },
    query: readQuerySchema,
    answer: { type: 'json', schema: discoverySchema },
    errors: READ,
  },
  startDiscovery: {
    method: 'POST',
    path: '/v1/discovery',
    slow: SLOW.evaluation,
    summary: 'Build an installer, and let unknown machines boot it for a while',
    access: { action: 'govern', resource: 'bootimage', verb: 'discover' },
    body: z.strictObject({
      flake: flakeRefSchema.optional(),
      /** Its name in `nixosConfigurations`. */
      installer: nameSchema.default('installer'),
      /** How long unknown machines may boot the installer. Default: 30 minutes. */
      forMs: z.int().min(1_000).max(DISCOVERY_MS_MAX).default(1_800_000),
    }),
    answer: changeAnswer,
    errors: NIX_ERRORS,
  },
  stopDiscovery: {
    method: 'DELETE',
    path: '/v1/discovery',
    summary: 'Stop sending installers to unknown machines',
    access: { action: 'govern', resource: 'bootimage', verb: 'discover' },
    answer: changeAnswer,
    errors: EDIT_ERRORS,
  },
  acceptMachine: {
    method: 'PUT',
    path: '/v1/installs/:name',
    slow: SLOW.evaluation,
    summary: 'Install a discovered machine, and let it join under this name',
    description: 'A boot server first evaluates the configuration, which may take minutes.',
    access: { action: 'govern', resource: 'install', verb: 'accept' },
    dryRun: true,
    params,
    body: acceptRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema.extend({ machine: discoveredSchema }) },
    errors: NIX_ERRORS,
  },
  rejectMachine: {
    method: 'DELETE',
    path: '/v1/installs/:name',
    summary: 'End an install, and revoke its token',
    description: 'With hasWritten, the installer was already allowed to write to the disks, and continues.',
    access: { action: 'govern', resource: 'install', verb: 'reject' },
    params,
    answer: { type: 'json', schema: changeResponseSchema.extend({ hasWritten: z.boolean() }) },
    errors: EDIT_ERRORS,
  },
});
