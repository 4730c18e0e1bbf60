/** The revision of nixpkgs and microvm.nix that a cluster builds its guests from. */
import { z } from 'zod';
import { flakeRefSchema } from '../names.ts';
import { type Pin, pinSchema, SOURCE_ROLES, type SourceRole } from '../vm/built.ts';

/** A flake reference for each source. */
export const sourceRefsSchema = z.strictObject({ nixpkgs: flakeRefSchema, microvm: flakeRefSchema });
/** A flake reference for each source. */
export type SourceRefs = z.infer<typeof sourceRefsSchema>;

/** One source of the cluster. Its `pin` is a flake reference with the revision that it resolved to. */
export const clusterSourceSchema = z.strictObject({
  pin: pinSchema,
  /** When the cluster got it, ms since 1970; for display. */
  atMs: z.number(),
});

/** The cluster's sources. Each is absent until a build has needed it. */
export const clusterSourcesSchema = z.strictObject({
  nixpkgs: clusterSourceSchema.optional(),
  microvm: clusterSourceSchema.optional(),
});
export type ClusterSources = z.infer<typeof clusterSourcesSchema>;

/** The pins of the cluster's sources, with their roles. */
export function clusterPins(sources: ClusterSources | undefined): Pin[] {
  return SOURCE_ROLES.flatMap((role: SourceRole) => {
    const pin = sources?.[role]?.pin;
    return pin === undefined ? [] : [{ ...pin, role }];
  });
}

/** Whether a reference names a directory outside the Nix store. It has no revisions, and may change at any time. */
export function isDirectory(ref: string): boolean {
  return /^(?:path:)?\/(?!nix\/store\/)/.test(ref);
}
