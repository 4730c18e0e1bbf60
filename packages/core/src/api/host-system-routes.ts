/**
 * Routes about the NixOS systems of hosts; `routes.ts` joins them with all others. Only the host itself can answer
 * them. Here a generation is a numbered version in a host's NixOS system profile, and has nothing to do with a VM's
 * spec.
 */
import { z } from 'zod';
import type { ErrorCode } from '../base/errors.ts';
import { flakeRefSchema, nameSchema } from '../model/names.ts';
import { systemPathSchema } from '../model/rollout/rollout-host.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';
import { SLOW } from './slow-work.ts';

const nameParams = z.strictObject({ name: nameSchema });
const generationNumber = z.coerce.number().int().min(1).max(1_000_000_000);

/** A system in the store of a host. */
const systemSchema = z.object({
  path: systemPathSchema,
  /** Its NixOS version. */
  version: z.string(),
  /** Version of its kernel; null when it has none, as in a container. */
  kernel: z.string().nullable(),
});

/** A generation of a host's system profile. */
export const generationSchema = systemSchema.extend({
  generation: z.int(),
  /** When it was made, by the clock of the host. */
  createdAtMs: z.number(),
  running: z.boolean(),
  /** The host has booted it. A later switch may have replaced it. */
  booted: z.boolean(),
  /** The next boot starts it. */
  bootDefault: z.boolean(),
});

/** The generations of a host, and its present systems, which need not be generations. */
export const generationsSchema = z.object({
  host: z.string(),
  /** Oldest first. */
  items: z.array(generationSchema),
  running: systemSchema,
  booted: systemSchema,
});
/** The generations of a host. */
export type GenerationsView = z.infer<typeof generationsSchema>;

/** What differs between two systems of a host. */
export const systemDifferencesSchema = z.object({
  host: z.string(),
  from: systemSchema,
  to: systemSchema,
  /** The flake that describes `to`, with its revision; absent between generations. */
  flake: z.string().optional(),
  /** The parts of the system that only a reboot can replace. Empty when the host can switch live. */
  reboot: z.array(z.string()),
  /** Units and packages as lines for people, such as `nginx 1.28 → 1.29`. */
  units: z.array(z.string()),
  packages: z.array(z.string()),
});
/** What differs between two systems of a host. */
export type SystemDifferences = z.infer<typeof systemDifferencesSchema>;

/**
 * One kind of drift of a host. `flake`: its running system differs from the one that its flake describes. `switched`:
 * somebody has switched it since its last rollout. `next`: the next boot starts a different system. `reboot`: parts of
 * its system wait for a reboot.
 */
export const driftSchema = z.object({
  kind: z.enum(['flake', 'switched', 'next', 'reboot']),
  /** One line for people. */
  message: z.string(),
});

/** A host's drift: how its system differs from the intended one. */
export const hostDriftSchema = z.object({
  host: z.string(),
  running: systemPathSchema,
  /** The system that the next boot starts. */
  next: systemPathSchema,
  /** The flake that it was compared with, with its revision; null without a flake. */
  flake: z.string().nullable(),
  /** The system that the flake describes; null when that is unknown. */
  wanted: z.string().nullable(),
  /** Why `wanted` is unknown, in one line. Empty when it is known. */
  problem: z.string(),
  items: z.array(driftSchema),
});
/** A host's drift: how its system differs from the intended one. */
export type HostDrift = z.infer<typeof hostDriftSchema>;

/** Error codes of requests that the host itself answers. */
const errors: readonly ErrorCode[] = [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_DRIVER', 'N3X_REFUSED'];
const flakeQuery = {
  /** Default: the flake of the last rollout with this host, as it is now. */
  flake: flakeRefSchema.optional(),
};

/** The routes by operation id. */
export const HOST_SYSTEM_ROUTES = routeTable('hosts', {
  listGenerations: {
    method: 'GET',
    path: '/v1/hosts/:name/generations',
    summary: "List the generations of a host's NixOS system",
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: nameParams,
    answer: { type: 'json', schema: generationsSchema },
    errors,
  },
  compareSystems: {
    method: 'GET',
    path: '/v1/hosts/:name/differences',
    slow: SLOW.comparison,
    summary: 'Compare the running system of a host with a flake, or two of its generations',
    description:
      'With `flake`, the host builds its configuration and compares its running system with it. With `from`, it compares ' +
      'this generation with `to`, or with its running system. Nothing is switched.',
    access: { action: 'govern', resource: 'host', verb: 'compare' },
    params: nameParams,
    query: z.strictObject({ ...flakeQuery, from: generationNumber.optional(), to: generationNumber.optional() }),
    answer: { type: 'json', schema: systemDifferencesSchema },
    errors,
  },
  getHostDrift: {
    method: 'GET',
    path: '/v1/hosts/:name/drift',
    slow: SLOW.evaluation,
    summary: 'Find out whether the system of a host matches its flake, and whether a reboot is pending',
    description: 'The host evaluates its configuration and builds nothing.',
    access: { action: 'govern', resource: 'host', verb: 'compare' },
    params: nameParams,
    query: z.strictObject(flakeQuery),
    answer: { type: 'json', schema: hostDriftSchema },
    errors,
  },
});
