/**
 * Requests and responses of the HTTP API. These schemas validate every request, type the server and the client, and
 * describe the API in the OpenAPI document.
 */

import { z } from 'zod';
import { ERROR_CODES } from '../base/errors.ts';
import { clusterSchema, clusterSettingsSchema, tokenSchema } from '../model/cluster/cluster.ts';
import { eventKindSchema, eventSchema } from '../model/event.ts';
import { hostRoleSchema, hostSchema } from '../model/host/host.ts';
import { annotationChangesSchema, annotationsSchema, labelChangesSchema, nameSchema } from '../model/names.ts';
import { KIND_NAMES } from '../model/object.ts';
import { failoverSchema, powerSchema, vmPhaseSchema, vmSchema, vmSpecSchema } from '../model/vm/vm.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { poolAbilitiesSchema, poolFailureSchema, poolHealthSchema } from '../model/volume/pool.ts';
import { warningSchema } from '../model/warning/warning.ts';
import { noteShape } from './note-schemas.ts';
import { hostDataFields, vmDataFields } from './replica-schemas.ts';
import { situationSchema } from './situation-schemas.ts';
import { standbyViewSchema } from './standby-view.ts';

/** Header with the client's id of a request that changes something. Retries carry the same id and take effect once. */
export const REQUEST_ID_HEADER = 'n3x-request-id';
/** Header of an answer that names the trace of its request. */
export const TRACE_ID_HEADER = 'n3x-trace-id';
/** Header with the time, in ms, within which the server must answer. */
export const TIMEOUT_HEADER = 'n3x-timeout-ms';
/**
 * In a slow request, this header asks for interim answers with the status 102. In those it has the last line that Nix
 * has printed, percent-encoded.
 */
export const PROGRESS_HEADER = 'n3x-progress';
/** Time, in ms, within which the server answers when the request sets none. */
export const DEFAULT_TIMEOUT_MS = 10_000;
/** Protocol name of the `Upgrade` that opens a console. */
export const CONSOLE_UPGRADE = 'n3x-console';
/** Header of the response that opens a console: `none` if the console is read-only. */
export const CONSOLE_INPUT_HEADER = 'n3x-console-input';
/** Header of the response that opens a console: who else has the console open, separated by commas. */
export const CONSOLE_OTHERS_HEADER = 'n3x-console-others';
/** Protocol name of the `Upgrade` that opens a tunnel to a port of a guest. */
export const TUNNEL_UPGRADE = 'n3x-tunnel';
/** Protocol name of the `Upgrade` that opens a VNC console. */
export const SCREEN_UPGRADE = 'n3x-screen';
/** Header of the response that opens a tunnel: start time of the guest's process, ms since 1970 by its host's clock. */
export const GUEST_STARTED_HEADER = 'n3x-guest-started';

/** Body of every error response. */
export const errorResponseSchema = z.object({
  error: z.object({
    code: z.enum(ERROR_CODES),
    message: z.string(),
    details: z.record(z.string(), z.unknown()).optional(),
  }),
});

/** How fresh a read must be. `stale` answers from this host's state, even without a quorum. */
export const consistencySchema = z.enum(['linearizable', 'stale']);
/** Query of every read. */
export const readQuerySchema = z.strictObject({ consistency: consistencySchema.default('linearizable') });

/** Query of a list that can show the past. `GET /v1/history` says how far back. */
export const listQuerySchema = readQuerySchema.extend({
  /** Show the state at this index. */
  at: z.coerce.number().int().min(0).optional(),
  /** Show the state that the answering host had at this time, in ms since 1970. */
  atMs: z.coerce.number().int().optional(),
});

/** `brief` shortens each VM to the fields of a table. */
const viewSchema = z.enum(['full', 'brief']).optional();

/** Query of the VM list. Without `project` it returns the VMs of all projects. */
export const vmListQuerySchema = listQuerySchema.extend({ project: projectNameSchema.optional(), view: viewSchema });

/** Something that a VM is busy with. */
export const activitySchema = z.object({
  /** A stable word for programs, such as `rename`. Later releases may have more. */
  kind: z.string(),
  /** What happens, as text to follow the name of the VM. */
  message: z.string(),
  /** The end of `message` that is particular to this VM, such as the target of a move. */
  detail: z.string().optional(),
  /** How it proceeds, such as the progress of a live migration. */
  progress: z.string().optional(),
  /** What a user can do to see it end. */
  wayOut: z.string(),
  /** Its word in `n3xctl work list`. Absent if it is no work, or that of a job, a snapshot or a volume. */
  work: z.string().optional(),
  /** Its start in ms since 1970, if the cluster records that. */
  sinceMs: z.number().optional(),
});

/** A VM as clients see it: the stored object and derived fields. Earlier builds are in its history. */
export const vmViewSchema = vmSchema
  .omit({ revisions: true, decision: true, standbyHosts: true, claims: true, awaitsClaims: true })
  .extend({
    /** Changes that wait for its next start, or for the fencing watchdog. The VM's own `spec` describes the running machine. */
    pending: z
      .object({
        /** Its spec with the pending changes. */
        spec: vmSpecSchema,
        /** The fields in which that spec differs from the VM's own, such as `source.forwards`. */
        fields: z.array(z.string()),
        /** New volumes that the running guest lacks. */
        volumes: z.array(z.string()).optional(),
        /** Why the changes could not take effect now. */
        problem: z.string().optional(),
      })
      .optional(),
    /** Its project. `name` includes it too, except for the project `default`. */
    project: z.string(),
    /** Name of the host it is assigned to. */
    hostName: z.string().nullable(),
    /**
     * What it is busy with; absent if nothing. A watch reports the changes of its jobs and snapshots as those of these
     * objects.
     */
    activities: z.array(activitySchema).optional(),
    /** Name of the host that it is moving to; absent when it is not moving. */
    movingTo: z.string().optional(),
    /**
     * Each location where the VM's own Nix code keeps data. `keeping` says what happens to it when the VM changes hosts:
     *
     * - `volume`: it moves with the VM.
     * - `host`: only this host has it, which binds the VM to the host.
     * - `shared`: the user says that other hosts have it too.
     * - `none`: it holds no data of the guest.
     */
    data: z
      .array(
        z.object({
          path: z.string(),
          keeping: z.enum(['volume', 'host', 'shared', 'none']),
          title: z.string(),
          message: z.string(),
        }),
      )
      .optional(),
    /** What to do about the locations that bind it to its host: one text for all that have the same way out. */
    dataAdvice: z.array(z.string()).optional(),
    /** Set while it lacks a commit that a follow of its branch has deployed: why, in a few words. */
    outdated: z.string().optional(),
    /** Why it cannot migrate live. Empty when it can. */
    liveObstacle: z.string().optional(),
    /**
     * Names the hosts to which it cannot migrate live although it can to others, and says why. Only in the answer for a
     * single VM.
     */
    notLiveTo: z.string().optional(),
    /** Absent while all is well. Only in the answer for a single VM. */
    situation: situationSchema.optional(),
    /** What happens to it when its host is lost, with the default filled in. */
    failover: failoverSchema,
    /** The hosts that hold its runner. Absent unless it should run, has a host, and may fail over to another. */
    standby: standbyViewSchema.optional(),
    /** The current phase: `lost` when its host is unreachable. */
    phase: vmPhaseSchema,
    /** Forwarded ports, with the port on the host. */
    ports: z.array(
      z.object({
        protocol: z.enum(['tcp', 'udp']),
        hostPort: z.int(),
        guestPort: z.int(),
        clusterPort: z.int().optional(),
        /** Where clients connect, like `192.0.2.1:8080`. Absent while that is not known. */
        address: z.string().optional(),
      }),
    ),
    ...vmDataFields,
  });
/** A VM as clients see it. */
export type VmView = z.infer<typeof vmViewSchema>;

const amountSchema = z.object({ vcpu: z.int(), memoryMib: z.int() });

/** A pool of a host as clients see it. */
export const poolViewSchema = z.object({
  name: z.string(),
  /** Null for a host that does not report its pools. */
  path: z.string().nullable(),
  /** MiB available for volumes, overcommit included; null when it has not been measured. */
  capacityMib: z.int().nullable(),
  usedMib: z.int(),
  freeMib: z.int().nullable(),
  /** Space that is kept free. It is not part of the capacity. */
  reservedMib: z.int(),
  /** The features that the pool supports; absent until its host has reported them. */
  can: poolAbilitiesSchema.optional(),
  /** Why its host cannot use it; absent while it works. */
  failure: poolFailureSchema.optional(),
  /** A problem of a pool that still works; absent while the pool is healthy. */
  health: poolHealthSchema.optional(),
  /** The default for its volumes: seconds between two replicas, and the number of hosts that hold one. */
  replicateSeconds: z.int().optional(),
  replicas: z.int().optional(),
});
/** A pool of a host as clients see it. */
export type PoolView = z.infer<typeof poolViewSchema>;

/** A host as clients see it. */
export const hostViewSchema = hostSchema.extend({
  leader: z.boolean(),
  /** Resources for VMs: in total, assigned and free. */
  capacity: amountSchema,
  used: amountSchema,
  free: amountSchema,
  /** Resources kept for the host itself. They are not part of the capacity. */
  reserved: amountSchema,
  /** Its pools for volumes. */
  pools: z.array(poolViewSchema),
  /** Number of VMs assigned to it. */
  vms: z.int(),
  /** Its own situation, and those of the VMs that depend on it. Only in the answer for a single host. */
  situations: z.array(situationSchema).optional(),
  ...hostDataFields,
});
/** A host as clients see it. */
export type HostView = z.infer<typeof hostViewSchema>;

/** A token as clients see it. */
export const tokenViewSchema = tokenSchema.omit({ secretHash: true }).extend({
  state: z.enum(['open', 'used', 'expired']),
  /** The host that joined with it. The name is absent when that host has left the cluster. */
  usedBy: z.strictObject({ hostId: z.int(), peerId: z.string(), hostName: nameSchema.optional() }).optional(),
});
/** A token as clients see it. */
export type TokenView = z.infer<typeof tokenViewSchema>;

/** A list: its items, the index of the state it shows, and whether it may be stale. */
export function listSchema<T extends z.ZodType>(item: T) {
  return z.object({ items: z.array(item), index: z.int(), stale: z.boolean() });
}

/** Body of `POST /v1/vms`. */
export const vmCreateRequestSchema = z.strictObject({
  name: vmNameSchema,
  spec: vmSpecSchema,
  power: powerSchema.default('running'),
});
/** Body of `POST /v1/vms` as a client may write it. */
export type VmCreateRequest = z.input<typeof vmCreateRequestSchema>;

/** Response to a request that changes a VM. */
export const vmChangeResponseSchema = z.object({
  vm: vmViewSchema,
  changed: z.boolean(),
  index: z.int(),
  ...noteShape,
});
/** Response to a request that changes a VM. */
export type VmChangeResponse = z.infer<typeof vmChangeResponseSchema>;

/** Response to a request that may have deleted its object. */
export const changeResponseSchema = z.object({ changed: z.boolean(), index: z.int() });

/** Body of a change of annotations. */
export const annotateRequestSchema = z.strictObject({ set: annotationChangesSchema });

/** The annotations of one object, and the object's `modifiedIndex`. */
export const annotationsResponseSchema = z.object({
  annotations: annotationsSchema,
  modifiedIndex: z.int(),
  index: z.int(),
  stale: z.boolean(),
});

/** The host that answers, as it sees itself. */
export const localStatusSchema = z.object({
  version: z.string(),
  initialised: z.boolean(),
  name: z.string(),
  hostId: z.int().nullable(),
  peerId: z.string(),
  addresses: z.array(z.string()),
  /** Its role in Raft. */
  role: z.enum(['follower', 'preCandidate', 'candidate', 'leader', 'none']),
  /** The host id of the leader; 0 if it knows none. */
  leaderId: z.int(),
  term: z.int(),
  commitIndex: z.int(),
  appliedIndex: z.int(),
  /** How it runs the processes of VMs: as systemd units, or directly. */
  supervisor: z.enum(['systemd', 'direct']),
  /** How it confirms linearizable reads: `raft.reads` in its configuration. */
  reads: z.enum(['quorum', 'lease']),
  /** Where it writes the secrets that it gets as files. */
  secretsDirectory: z.string(),
  uptimeSeconds: z.number(),
  /** Set when the cluster was recovered without this host, which must join again. */
  superseded: z.literal(true).optional(),
  /** Set when the other members say that this host was removed from the cluster. */
  takenOut: z.literal(true).optional(),
  /** Set while it runs its VMs without a quorum, because an operator has said that all other hosts are off. */
  runsAlone: z.literal(true).optional(),
  /** Set while its n3xd gets too little processor time. */
  overloaded: z.literal(true).optional(),
  /** On an agent of a large cluster: the server that is its relay. */
  relay: z.string().optional(),
  /** Set while its own cluster is stopped, because it joins another with its objects: what it waits for. */
  joining: z.string().optional(),
});
/** The host that answers. */
export type LocalStatus = z.infer<typeof localStatusSchema>;

/** The cluster as the host that answers sees it. */
export const clusterStatusSchema = z.object({
  cluster: clusterSchema,
  local: localStatusSchema,
  leader: z.object({ id: z.int(), name: z.string() }).nullable(),
  quorum: z.object({
    voters: z.int(),
    needed: z.int(),
    reachable: z.int(),
    /** Why the cluster has fewer voters than it wants, in one line; null when it has enough. */
    note: z.string().nullable(),
  }),
  hosts: z.array(hostViewSchema),
  vmsByPhase: z.partialRecord(vmPhaseSchema, z.int()),
  /** As in `GET /v1/warnings`. */
  warnings: z.array(warningSchema),
  /** As in `GET /v1/situations`. */
  situations: z.array(situationSchema).optional(),
  index: z.int(),
  stale: z.boolean(),
});
/** The cluster as the host that answers sees it. */
export type ClusterStatus = z.infer<typeof clusterStatusSchema>;

/** Body of `POST /v1/cluster/init`. */
export const clusterInitRequestSchema = z.strictObject({ name: nameSchema.default('n3x') });
/** Body of `POST /v1/cluster/join`. */
export const clusterJoinRequestSchema = z.strictObject({
  token: z.string().min(1).max(2048),
  /** For a member whose cluster was recovered without it: join even if the old cluster still has a quorum. */
  abandon: z.boolean().default(false),
});
/** Body of `POST /v1/cluster/leave`. Default: the host that answers. */
export const clusterLeaveRequestSchema = z.strictObject({ host: nameSchema.optional() });
/** Body of `POST /v1/cluster/settings`: only the named settings change. */
export const clusterSetRequestSchema = clusterSettingsSchema
  .partial()
  .refine((settings) => Object.keys(settings).length > 0, 'name at least one setting');
/** Body of `POST /v1/hosts/:name/settings`: only the named settings change. */
export const hostSetRequestSchema = z
  .strictObject({
    role: hostRoleSchema.optional(),
    labels: labelChangesSchema.optional(),
    /** True: place no new VMs on the host. VMs already on it stay. */
    cordoned: z.boolean().optional(),
  })
  .refine((settings) => Object.keys(settings).length > 0, 'name a role, labels or cordoned');
/** Query of `DELETE /v1/hosts/:name`. */
export const hostRemoveQuerySchema = z.strictObject({
  /** Remove the host even if it is reachable. */
  force: z.stringbool().default(false),
  /**
   * Also ban the host's key, and revoke the API keys and join tokens that it may have seen. The host may be up, or
   * already removed.
   */
  compromised: z.stringbool().default(false),
});
/** Response to the removal of a host. `vms` counts the VMs lost with it. */
export const hostRemoveResponseSchema = z.object({
  changed: z.boolean(),
  index: z.int(),
  vms: z.int(),
  /** Number of secrets that the host could read. Absent when there are none. */
  exposedSecrets: z.int().optional(),
  /** Only for a compromised host: the numbers of revoked keys and join tokens, and the first 32 of those keys. */
  revoked: z
    .object({
      keys: z.int(),
      tokens: z.int(),
      named: z.array(z.object({ id: z.string(), type: z.string(), principal: z.string() })),
    })
    .optional(),
  /** Only for a compromised host: whether its record is still there, for example until its lease has ended. */
  leaving: z.boolean().optional(),
  ...noteShape,
});
/** Response to init and join. */
export const membershipResponseSchema = z.object({
  clusterId: z.string(),
  clusterName: z.string(),
  hostId: z.int(),
  name: z.string(),
  ...noteShape,
});

/** Body of `POST /v1/tokens`. */
export const tokenCreateRequestSchema = z.strictObject({
  role: hostRoleSchema.optional(),
  /** Lifetime in seconds, from 10 s to 7 days. */
  ttlSeconds: z.int().min(10).max(604_800).default(3600),
});
/** Response to `POST /v1/tokens`. The secret is shown only here. */
export const tokenCreateResponseSchema = z.object({ token: z.string(), id: z.string(), expiresAtMs: z.number() });

/** Query of the logs of a VM. */
export const logsQuerySchema = z.strictObject({
  /** `console`: output of the guest and its runner. `build`: log of the last build. */
  kind: z.enum(['console', 'build']).default('console'),
  /** Number of lines from the end; 0 for none. */
  lines: z.coerce.number().int().min(0).max(100_000).default(200),
  follow: z.stringbool().default(false),
});

export const tunnelQuerySchema = z.strictObject({
  /** TCP port of the guest. */
  port: z.coerce.number().int().min(1).max(65_535).default(22),
});

/** Query of the event history. */
export const eventsQuerySchema = readQuerySchema.extend({
  limit: z.coerce.number().int().min(1).max(4096).default(100),
  /** Filters by the kind and the name of the object. */
  kind: eventKindSchema.optional(),
  name: z.string().max(64).optional(),
  /** With `kind` and `name`: leaves out the events of earlier objects with that name. */
  current: z.literal('true').optional(),
  /** Only events about this project and its objects. */
  project: projectNameSchema.optional(),
});

export const watchQuerySchema = z.strictObject({
  /** Send changes after this index. Pass a list's `index` to continue from that list. Default: from now on. */
  from: z.coerce.number().int().min(0).optional(),
  /** Comma-separated kinds. Default: all. */
  kinds: z
    .string()
    .regex(
      new RegExp(`^(${KIND_NAMES.join('|')})(,(${KIND_NAMES.join('|')}))*$`),
      `the kinds are ${KIND_NAMES.join(', ')}, with commas and no spaces`,
    )
    .optional(),
  name: z.string().max(64).optional(),
  /** Only this project, its objects and their events. */
  project: projectNameSchema.optional(),
  view: viewSchema,
});

/**
 * One line of a watch (newline-delimited JSON). A `bookmark` only advances the index; one comes at least every 10 s.
 */
export const watchLineSchema = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('changed'),
    index: z.int(),
    kind: z.enum(KIND_NAMES),
    name: z.string(),
    object: z.unknown(),
  }),
  z.object({
    type: z.literal('removed'),
    index: z.int(),
    kind: z.enum(KIND_NAMES),
    name: z.string(),
  }),
  z.object({ type: z.literal('bookmark'), index: z.int() }),
  /** The stream ends here. List again. */
  z.object({ type: z.literal('error'), error: errorResponseSchema.shape.error }),
]);
export type WatchLine = z.infer<typeof watchLineSchema>;

export const eventListSchema = listSchema(eventSchema);

/** Query of a change that may be conditional. */
export const changeQuerySchema = z.strictObject({
  /** Refuse with a conflict unless the object's `modifiedIndex` is this. */
  ifModifiedIndex: z.coerce.number().int().min(1).optional(),
});

/** Query of the deletion of a VM. */
export const vmDeleteQuerySchema = changeQuerySchema.extend({ keepVolumes: z.enum(['true', 'false']).optional() });

/** HTTP status of each error code. */
export const HTTP_STATUS: Readonly<Record<(typeof ERROR_CODES)[keyof typeof ERROR_CODES], number>> = {
  N3X_INVALID: 400,
  N3X_NOT_FOUND: 404,
  N3X_CONFLICT: 409,
  N3X_REFUSED: 422,
  N3X_UNAUTHENTICATED: 401,
  N3X_FORBIDDEN: 403,
  N3X_LOCKED: 423,
  N3X_LOCK_LOST: 410,
  N3X_NO_QUORUM: 503,
  N3X_TIMEOUT: 504,
  N3X_OVERLOADED: 429,
  N3X_NOT_INITIALISED: 409,
  N3X_ALREADY_MEMBER: 409,
  N3X_TOKEN_INVALID: 403,
  N3X_TOKEN_USED: 403,
  N3X_TOKEN_EXPIRED: 403,
  N3X_UNREACHABLE: 502,
  N3X_IDENTITY: 403,
  N3X_VERSION: 409,
  N3X_COMPACTED: 410,
  N3X_CORRUPT: 500,
  N3X_STORAGE: 507,
  N3X_CONFIG: 400,
  N3X_DRIVER: 500,
  N3X_INTERNAL: 500,
};
