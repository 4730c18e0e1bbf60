/** Routes of secrets; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { onNewVersionSchema, recipientSchema, secretHostsSchema } from '../model/secret/secret.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema } from './schemas.ts';
import { SLOW } from './slow-work.ts';

/** A secret as clients see it. It reveals nothing about the value, not even its size. */
export const secretViewSchema = z.object({
  kind: z.literal('secret'),
  name: vmNameSchema,
  project: projectNameSchema,
  version: z.int(),
  createdAtMs: z.number(),
  setAtMs: z.number(),
  modifiedIndex: z.int(),
  /** `locked`: no server can read it. `exposed`: a former host of the cluster could read this version. */
  state: z.enum(['ready', 'exposed', 'locked']),
  /** What running VMs do about a new version: `restart`, or `none` to get it at their next start. */
  follow: onNewVersionSchema,
  /** Hosts that get it as a file. */
  hosts: secretHostsSchema,
  /** The VMs that use it. */
  vms: z.array(z.string()),
  /** Hosts that can read it now. */
  readers: z.array(z.string()),
  /** The former hosts that could read this version. */
  exposedBy: z.array(z.string()),
  /** How to replace an exposed value. */
  advice: z.string().optional(),
  /** How the cluster itself uses it. Only admins then read it, change it, or give it to a VM. */
  clusterUse: z.string().optional(),
  /** Whether the recovery key opens it. That is an age key which decrypts the secrets in backups. */
  recoverable: z.boolean(),
  /** The backup targets whose keys open it too. */
  backupTargets: z.array(z.string()),
});
/** A secret as clients see it. */
export type SecretView = z.infer<typeof secretViewSchema>;

/** A sensitive string. Handlers validate it themselves, so that no error message quotes it. */
const privateText = z.string();
const setRequestSchema = z.strictObject({
  value: privateText,
  encoding: z.enum(['utf8', 'base64']).default('utf8'),
  follow: onNewVersionSchema.optional(),
  /** Refuse the request unless it replaces a different, existing value. */
  rotate: z.boolean().default(false),
});
const notes = z.array(z.string());
const params = z.strictObject({ name: vmNameSchema });
const LOOKUP_ERRORS = [...READ, 'N3X_NOT_FOUND'] as const;
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;

/** Routes of secrets, by operation id. */
export const SECRET_ROUTES = routeTable('secrets', {
  listSecrets: {
    method: 'GET',
    path: '/v1/secrets',
    summary: 'List secrets, without their values',
    access: { action: 'read', resource: 'secret', verb: 'list', anywhere: true },
    query: readQuerySchema.extend({ project: projectNameSchema.optional() }),
    answer: { type: 'json', schema: listSchema(secretViewSchema) },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  getSecret: {
    method: 'GET',
    path: '/v1/secrets/:name',
    summary: 'Show one secret, without its value',
    access: { action: 'read', resource: 'secret', verb: 'get' },
    params,
    query: readQuerySchema,
    answer: { type: 'json', schema: secretViewSchema },
    errors: LOOKUP_ERRORS,
  },
  revealSecret: {
    method: 'GET',
    path: '/v1/secrets/:name/value',
    summary: 'Read the value of a secret',
    access: { action: 'reveal', resource: 'secret', verb: 'reveal' },
    params,
    query: readQuerySchema,
    answer: {
      type: 'json',
      schema: z.object({ name: vmNameSchema, version: z.int(), value: z.string(), encoding: z.literal('base64') }),
    },
    errors: [...LOOKUP_ERRORS, 'N3X_REFUSED', 'N3X_CORRUPT', 'N3X_STORAGE'],
  },
  setSecret: {
    method: 'PUT',
    path: '/v1/secrets/:name',
    slow: SLOW.targetCheck,
    summary: 'Create a secret, or give it a new value',
    access: { action: 'write', resource: 'secret', verb: 'set' },
    description:
      'The same value makes no new version. A secret that the cluster itself uses also needs `secret.deliver`.',
    params,
    body: setRequestSchema,
    privateBody:
      'the body must be JSON like {"value": "TEXT"}, and may have encoding (utf8, base64), follow (restart, none) and rotate (true, false)',
    answer: {
      type: 'json',
      schema: changeResponseSchema.extend({ version: z.int(), restarts: z.int(), ...noteShape, notes }),
    },
    errors: [...EDIT_ERRORS, 'N3X_CORRUPT', 'N3X_DRIVER'],
  },
  deleteSecret: {
    method: 'DELETE',
    path: '/v1/secrets/:name',
    summary: 'Delete a secret that no VM, backup target or BMC uses',
    access: { action: 'write', resource: 'secret', verb: 'delete' },
    params,
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: EDIT_ERRORS,
  },
  deliverSecret: {
    method: 'PUT',
    path: '/v1/secrets/:name/hosts',
    summary: 'Choose the hosts that get a secret as a file',
    access: { action: 'govern', resource: 'secret', verb: 'deliver' },
    params,
    body: z.strictObject({ hosts: secretHostsSchema }),
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: EDIT_ERRORS,
  },
  drawRecoveryKey: {
    method: 'POST',
    path: '/v1/recovery-key/draw',
    summary: 'Generate an age key, without storing or using it',
    changes: false,
    access: { action: 'govern', resource: 'cluster', verb: 'seal' },
    answer: { type: 'json', schema: z.object({ identity: z.string(), recipient: recipientSchema }) },
    errors: ['N3X_NOT_INITIALISED'],
  },
  setRecoveryKey: {
    method: 'PUT',
    path: '/v1/recovery-key',
    summary: 'Set the age recipient that can open the secrets in backups',
    access: { action: 'govern', resource: 'cluster', verb: 'seal' },
    body: z.strictObject({ recipient: privateText, replace: z.boolean().default(false) }),
    answer: { type: 'json', schema: changeResponseSchema.extend({ notes }) },
    errors: [...CHANGE, 'N3X_VERSION'],
  },
  unlockSecrets: {
    method: 'POST',
    path: '/v1/recovery-key/unlock',
    summary: 'Open locked secrets with the recovery key',
    access: { action: 'govern', resource: 'cluster', verb: 'unlock' },
    body: z.strictObject({ identity: privateText }),
    privateBody: 'the body must be JSON like {"identity": "AGE-SECRET-KEY-1..."}',
    answer: { type: 'json', schema: z.object({ unlocked: z.array(z.string()), locked: z.array(z.string()) }) },
    errors: [...CHANGE, 'N3X_CORRUPT'],
  },
});
