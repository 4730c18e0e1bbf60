/**
 * Schemas of the commands about hosts and their join tokens. A `peerId` is the key by which other hosts know a host. A
 * host's "facts" are what it has found out about itself. A "forecast" predicts what the loss of a host would do to its
 * VMs.
 */

import { z } from 'zod';
import { witnessIdsSchema } from '../../model/cluster/divergence.ts';
import { refusalSchema } from '../../model/cluster/refusal.ts';
import { drainModeSchema, drainOutcomeSchema, drainParallelSchema } from '../../model/host/drain.ts';
import { hostFactsSchema, hostRoleSchema, hostSettingsSchema } from '../../model/host/host.ts';
import { hostTroubleSchema } from '../../model/host/host-trouble.ts';
import { powerMethodSchema } from '../../model/host/power-method.ts';
import { restartCauseSchema } from '../../model/host/restarting.ts';
import { SIGHTINGS_MAX, sightingSchema, witnessedSchema } from '../../model/host/witness.ts';
import { labelChangesSchema, nameSchema } from '../../model/names.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId, uid } from '../command-fields.ts';

const peerId = z.string().min(1).max(128);
const addresses = z.array(z.string().max(256)).max(16);

/** What a joining host presents. */
export const applicantFields = {
  tokenId: z.string().max(64),
  secretHash: z.string().max(128),
  peerId,
  uid,
  name: nameSchema,
  addresses,
  settings: hostSettingsSchema,
  facts: hostFactsSchema,
};

/** Maximum number of VMs that get an event when a failure is compared with its forecast. */
export const COMPARED_MAX = 64;
/** `held` says that the forecast was right. */
const forecastResult = { held: z.boolean(), message: z.string().max(256) };

/** Maximum number of hosts in each list of `hostStatesCompared`. */
export const FINDINGS_MAX = 1024;

export const HOST_COMMANDS = [
  z.strictObject({
    type: z.literal('tokenCreate'),
    id: z.string().regex(/^[0-9a-f]{16}$/),
    secretHash: z.string().regex(/^[0-9a-f]{64}$/),
    role: hostRoleSchema.optional(),
    expiresAtMs: z.number(),
  }),
  z.strictObject({ type: z.literal('tokenRevoke'), id: z.string().max(64) }),
  /** A joining host presents a token. If the same peer presents it again, it gets the same answer. */
  z.strictObject({
    type: z.literal('hostJoin'),
    ...applicantFields,
    /** The key under which a recovered cluster knows this host. That key has signed the change to `peerId`. */
    formerPeerId: peerId.optional(),
  }),
  /** The leader has given up waiting for a host that was admitted but never came. */
  z.strictObject({ type: z.literal('hostJoinExpired'), hostId }),
  /** A host reports its facts and settings, at every start and reload. */
  z.strictObject({
    type: z.literal('hostReport'),
    hostId,
    addresses,
    settings: hostSettingsSchema,
    facts: hostFactsSchema,
  }),
  /** The leader found that a host became reachable or unreachable. */
  z.strictObject({
    type: z.literal('hostReachable'),
    hostId,
    reachable: z.boolean(),
    /** Why the host counts as unreachable although its messages reach the leader. */
    trouble: hostTroubleSchema.optional(),
    /** Set while an unreachable agent keeps its VMs for the cluster's `outageWaitSeconds`. */
    inOutage: z.literal(true).optional(),
  }),
  /**
   * The host asks for a restart lease, a longer lease that keeps its VMs running. Its n3xd is about to stop for a
   * planned restart, unless there is another `cause`.
   */
  z.strictObject({
    type: z.literal('hostRestarting'),
    hostId,
    bootId: z.string().min(1).max(64),
    cause: restartCauseSchema.optional(),
  }),
  /**
   * Ends the restart lease that was granted at `index`. The `cause` is one of:
   * - `back`: the host has armed its fencing watchdog for a normal lease, or has no fenced VMs.
   * - `overdue`: a leader has seen the lease expire, which stays final under later leaders.
   * - `off`: the host is shutting down, and all its guests have stopped.
   */
  z.strictObject({
    type: z.literal('hostRestartOver'),
    hostId,
    index: z.int().min(1),
    cause: z.enum(['back', 'overdue', 'off']),
  }),
  /** Changes the settings of a host. A null label removes one that was set through the API. */
  z.strictObject({
    type: z.literal('hostSet'),
    name: nameSchema,
    role: hostRoleSchema.optional(),
    labels: labelChangesSchema.optional(),
    /** True: place no new VMs on the host. */
    cordoned: z.boolean().optional(),
  }),
  /** Starts to drain a host, and cordons it. If a drain is already running, it changes its parameters. */
  z.strictObject({
    type: z.literal('hostDrain'),
    name: nameSchema,
    mode: drainModeSchema,
    parallel: drainParallelSchema,
    /** The wall-clock time at which the drain ends, finished or not. */
    deadlineMs: z.number().optional(),
    /** An operator declares the host to be off, so its VMs skip their grace period. */
    isOff: z.literal(true).optional(),
  }),
  /** Ends a drain, and lets the host take VMs again. */
  z.strictObject({ type: z.literal('hostUndrain'), name: nameSchema }),
  /** The leader records how a drain ended. `index` is the index at which the drain began. */
  z.strictObject({
    type: z.literal('hostDrainNote'),
    hostId,
    index: z.int(),
    outcome: drainOutcomeSchema.optional(),
    message: z.string().max(1024),
  }),
  /** The leader compares the loss of a host with its forecast. This only adds events. */
  z.strictObject({
    type: z.literal('hostForecastNote'),
    name: nameSchema,
    ...forecastResult,
    vms: z.array(z.strictObject({ name: vmNameSchema, ...forecastResult })).max(COMPARED_MAX),
  }),
  /** Asks a host to leave the cluster. Refused while it has VMs, and for the last host. */
  z.strictObject({ type: z.literal('hostLeave'), name: nameSchema }),
  /** Removes a dead host and gives up the VMs on it. `force`: even if it is reachable. */
  z.strictObject({
    type: z.literal('hostRemove'),
    name: nameSchema,
    force: z.boolean(),
    /** Also revokes everything that the host may have seen. The host may have left the cluster already. */
    compromised: z.literal(true).optional(),
  }),
  /** Replaces the power method of a host. Null deletes it. */
  z.strictObject({ type: z.literal('hostPowerMethod'), name: nameSchema, method: powerMethodSchema.nullable() }),
  /** Asks a host to replace its keys. */
  z.strictObject({ type: z.literal('hostRekeyAsk'), name: nameSchema }),
  /** A host has replaced its peer key. The leader takes this only from a connection with the new key. */
  z.strictObject({ type: z.literal('hostRekey'), hostId, from: peerId, to: peerId }),
  /** The leader has compared the hosts' states at `index`. It lists only the hosts whose result has changed. */
  z.strictObject({
    type: z.literal('hostStatesCompared'),
    index: z.int(),
    /** The servers that had the majority's state. */
    witnessIds: witnessIdsSchema,
    differingIds: z.array(hostId).max(FINDINGS_MAX),
    agreeingIds: z.array(hostId).max(FINDINGS_MAX),
  }),
  /** Asks for a fresh state for a host whose state differs. `from` names a server that the user trusts. */
  z.strictObject({ type: z.literal('hostResync'), name: nameSchema, from: nameSchema.optional() }),
  /** A host has stored the fresh state that was asked for at `index`. */
  z.strictObject({ type: z.literal('hostResynced'), hostId, index: z.int() }),
  /** After a recovery, the host has reported each of its guests that is newer than the state. */
  z.strictObject({ type: z.literal('hostGuestsCompared'), hostId }),
  /** A host reports what has happened. `after` says how many sightings of its run come before these. */
  z.strictObject({
    type: z.literal('hostWitnessed'),
    hostId,
    after: witnessedSchema,
    sightings: z.array(sightingSchema).min(1).max(SIGHTINGS_MAX),
  }),
  /** Reports that a command of the host keeps being refused. Without `refusal`, the problem has ended. */
  z.strictObject({ type: z.literal('hostRefusal'), hostId, refusal: refusalSchema.optional() }),
  /** The membership controller has removed a leaving host from the Raft group. */
  z.strictObject({ type: z.literal('hostRemoved'), hostId }),
] as const;

type Any = z.infer<(typeof HOST_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type HostCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
