/**
 * Schemas of the commands about the cluster, and of those that work on several kinds of objects. A "source" is nixpkgs,
 * microvm.nix or a flake that a VM is built from, and a "pin" is its exact version.
 */

import { z } from 'zod';
import { clusterSettingsSchema } from '../../model/cluster/cluster.ts';
import { annotationChangesSchema } from '../../model/names.ts';
import { PINS_MAX, pinSchema } from '../../model/vm/built.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId, uid } from '../command-fields.ts';

/** The kinds of object that `eventRecord` may name. A new kind needs no entry, because its own rules record its events. */
const eventKindSchema = z.enum([
  'cluster',
  'host',
  'vm',
  'vmset',
  'token',
  'lock',
  'network',
  'project',
  'volume',
  'rollout',
  'secret',
  'user',
  'key',
  'policy',
  'backup',
  'backupschedule',
  'backuptarget',
  'mirror',
  'snapshot',
  'image',
  'channel',
  'device',
  'install',
  'bootimage',
]);

/** Commands about the cluster, and commands that work on several kinds of objects. */
export const CLUSTER_COMMANDS = [
  /** Changes the named settings only. */
  z.strictObject({ type: z.literal('clusterSet'), settings: clusterSettingsSchema.partial() }),
  /** The leader has found that the whole cluster was down. */
  z.strictObject({ type: z.literal('clusterResumed') }),
  /** Moves the named sources to other versions, for builds from now on. */
  z.strictObject({
    type: z.literal('clusterSourcesSet'),
    nixpkgs: pinSchema.optional(),
    microvm: pinSchema.optional(),
  }),
  /** A confined host asks which sources it must build its VM from. */
  z.strictObject({ type: z.literal('vmSourcesAsk'), hostId, name: vmNameSchema, uid }),
  /**
   * Reports the versions that a host has looked up for sources of a VM that the log has not pinned yet. The host did
   * that to build the VM, or on behalf of a confined host.
   */
  z.strictObject({
    type: z.literal('vmSourcesFound'),
    name: vmNameSchema,
    uid,
    generation: z.int().min(1),
    pins: z.array(pinSchema).max(PINS_MAX),
  }),
  /** Proposed by the leader once all relevant hosts read this format. It is in force from the next entry on. */
  z.strictObject({ type: z.literal('commandFormatRaise'), format: z.int().min(1).max(255) }),
  /** Sets and removes annotations of a VM, host or project. */
  z.strictObject({
    type: z.literal('annotate'),
    kind: z.enum(['vm', 'host', 'project']),
    name: vmNameSchema,
    set: annotationChangesSchema,
    ifModifiedIndex: z.int().optional(),
  }),
  /** Adds an event to the history and changes nothing else. */
  z.strictObject({
    type: z.literal('eventRecord'),
    about: z.strictObject({ kind: eventKindSchema, name: z.string().max(64) }),
    severity: z.enum(['info', 'warning', 'error']),
    reason: z.string().max(64),
    message: z.string().max(1024),
  }),
] as const;

type Any = z.infer<(typeof CLUSTER_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type ClusterCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
