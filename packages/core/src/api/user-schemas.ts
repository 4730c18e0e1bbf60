/** Requests and responses about users, keys and policies. */
import { z } from 'zod';
import { endpointSchema } from '../model/host/endpoint.ts';
import { nameSchema } from '../model/names.ts';
import { viaSchema } from '../model/user/actor.ts';
import { ACTION_GROUPS, grantSchema, ROLE_NAMES } from '../model/user/role.ts';
import { keySchema, secretHashSchema, userSchema } from '../model/user/user.ts';
import { projectNameSchema } from '../model/vm/vm-name.ts';
import { changeResponseSchema } from './schemas.ts';

const DAY_SECONDS = 86_400;

/**
 * An API key as clients see it. A field is only shown if it is listed here. `maker` is the principal that created it.
 */
export const keyViewSchema = z.object({
  ...keySchema.pick({ kind: true, id: true, type: true, user: true, name: true, grant: true, maker: true }).shape,
  ...keySchema.pick({ modifiedIndex: true, createdAtMs: true, expiresAtMs: true, usedAtMs: true }).shape,
  /** `used`: an invitation that was exchanged for a login. `disabled`: the key's user is disabled. */
  state: z.enum(['valid', 'used', 'expired', 'disabled']),
});
/** A key as clients see it. */
export type KeyView = z.infer<typeof keyViewSchema>;

/** How clients reach a cluster: its identity, and the hosts that answer over TLS. The answering host comes first. */
export const clusterContactSchema = z.object({
  id: z.string(),
  name: z.string(),
  endpoints: z.array(endpointSchema.extend({ host: z.string() })),
  /** The best URL of the web UI, if hosts serve it. */
  pageUrl: z.string().optional(),
});
/** How clients reach a cluster: its identity, and the hosts that answer over TLS. */
export type ClusterContact = z.infer<typeof clusterContactSchema>;

/** The caller. */
export const whoamiSchema = z.object({
  /** A user, `key:NAME`, or `socket`. */
  principal: z.string(),
  /** How the request arrived: on a Unix socket, or over TLS. */
  via: viaSchema,
  key: keyViewSchema.nullable(),
  grants: z.array(grantSchema),
  cluster: clusterContactSchema,
});
/** The caller. */
export type Whoami = z.infer<typeof whoamiSchema>;

/** Query of `GET /v1/can`. */
export const canQuerySchema = z.strictObject({
  /** A user or `key:NAME`. Default: the caller. */
  principal: z.string().max(128).optional(),
  action: z.string().max(64),
  project: projectNameSchema.optional(),
  /** The name of the object. It matters only to policies, because roles treat all objects of a project alike. */
  name: z.string().max(128).optional(),
  /** The address that the request would come from. Default: the caller's. */
  ip: z.union([z.ipv4(), z.ipv6()], 'not an IP address').optional(),
});

/** Response of `GET /v1/can`. */
export const canResponseSchema = z.object({
  allowed: z.boolean(),
  /** One line with the reason. */
  message: z.string(),
  /** The roles and policies that decided. */
  policies: z.array(z.string()),
});

/** Response to a change of a user. `notes` are warnings, one per line. */
export const userChangeSchema = changeResponseSchema.extend({ user: userSchema, notes: z.array(z.string()) });

/** Body of `POST /v1/users/:name/invite`. */
export const inviteRequestSchema = z.strictObject({
  secretHash: secretHashSchema,
  grant: grantSchema.optional(),
  ttlSeconds: z
    .int()
    .min(1)
    .max(7 * DAY_SECONDS, 'an invitation is valid for at most 7 days')
    .default(3600),
});

/** Body of `POST /v1/keys`. */
export const keyCreateRequestSchema = z.strictObject({
  name: nameSchema,
  secretHash: secretHashSchema,
  grant: grantSchema,
  ttlSeconds: z
    .int()
    .min(1)
    .max(3650 * DAY_SECONDS, 'a key is valid for at most 3650 days')
    .default(90 * DAY_SECONDS),
});

/** Response with a new key or invitation. `notes` are warnings, one per line. */
export const keyChangeSchema = changeResponseSchema.extend({
  key: keyViewSchema,
  cluster: clusterContactSchema,
  notes: z.array(z.string()),
});

/** Response of `GET /v1/roles`. */
export const rolesResponseSchema = z.object({
  roles: z.array(z.object({ name: z.enum(ROLE_NAMES), summary: z.string(), actions: z.array(z.string()) })),
  actions: z.array(z.object({ name: z.string(), group: z.enum(ACTION_GROUPS) })),
  /** The schema for policies, and the roles as policies, in the Cedar language. */
  cedar: z.object({ schema: z.string(), policies: z.string() }),
});
