/**
 * The protocol by which n3xd asks n3xctl what a flake declares. Question and answer are JSON on standard input and
 * output.
 */
import { z } from 'zod';
import { sourceRefsSchema } from '../model/cluster/sources.ts';
import { collectionNameSchema, DECLARED_MAX } from '../model/collection/collection.ts';
import { flakeRefSchema } from '../model/names.ts';
import { declarationSchema } from './collection-routes.ts';

/** Maximum number of collections of one flake. */
export const FLAKE_COLLECTIONS_MAX = 256;
/** Maximum size in bytes of a question, and of an answer. */
export const FLAKE_BYTES_MAX = 33_554_432;

/** The content of a flake at one commit. */
export const flakeContentSchema = z.strictObject({
  /** By name. A flake without the output `n3x` has none. No two of them declare the same object. */
  collections: z
    .array(z.strictObject({ name: collectionNameSchema, objects: z.array(declarationSchema).max(DECLARED_MAX) }))
    .max(FLAKE_COLLECTIONS_MAX),
  /** The names of its `nixosConfigurations`. Some may be guests. */
  hosts: z.array(z.string().max(256)).max(10_000),
});
/** The content of a flake at one commit. */
export type FlakeContent = z.infer<typeof flakeContentSchema>;

/** What n3xd asks. */
export const flakeQuestionSchema = z.strictObject({
  flake: flakeRefSchema,
  /** The `nix` executable. */
  nix: z.string(),
  timeoutMs: z.number().positive(),
  /** The cluster's VMs and sets. */
  existing: z.array(declarationSchema),
  /** The nixpkgs and microvm.nix that guests are built from, if the flake has no such inputs. */
  sources: sourceRefsSchema.partial(),
  /** The size of each image of the cluster, by name. */
  imageBytes: z.record(z.string(), z.number()),
});
/** What n3xd asks. */
export type FlakeQuestion = z.infer<typeof flakeQuestionSchema>;

/** Why a flake cannot be read. */
export const flakeProblemSchema = z.strictObject({
  reason: z.enum(['FlakeNotFound', 'BuildFailed', 'BuildTimedOut', 'BuildKilled', 'NixMissing', 'HostError']),
  /** One line. */
  message: z.string().max(900),
  /** Whether the same commit may work later. */
  retriable: z.boolean(),
});
/** Why a flake cannot be read. */
export type FlakeProblem = z.infer<typeof flakeProblemSchema>;

/** What n3xctl answers. */
export const flakeAnswerSchema = z.union([
  z.strictObject({ content: flakeContentSchema }),
  z.strictObject({ problem: flakeProblemSchema }),
]);
