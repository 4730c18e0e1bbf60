/** VM sets. A set keeps a number of VMs, and brings them all to the same revision of one template. */

import { z } from 'zod';
import { collectionMarkSchema } from '../collection/collection.ts';
import { LABELS_MAX } from '../names.ts';
import { PINS_MAX, pinSchema } from '../vm/built.ts';
import { REVISIONS_MAX } from '../vm/revision.ts';
import { type Vm, type VmSpec, vmSpecSchema } from '../vm/vm.ts';
import { localName, vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of VMs of one set. */
export const REPLICAS_MAX = 256;

/** Weight of the preference to run the VMs of a set on different hosts. */
const SPREAD_WEIGHT = 100;

/** Key of the label that every member has. Its value is the name of the set. */
export const SET_LABEL = 'n3x/set';

/** How many VMs a set should have. */
export const replicasSchema = z.int().min(0).max(REPLICAS_MAX);

/** How many members an update may take down at the same time. */
export const maxUnavailableSchema = z.int().min(1).max(REPLICAS_MAX);

/**
 * What happens when an update fails on a member. `rollback`: all members roll back. `pause`: only the failed member
 * does. `keep`: no member does, because the new programs may have converted the failed member's data.
 */
export const onFailureSchema = z.enum(['pause', 'rollback', 'keep']);
/** What happens when an update fails on a member. */
export type OnFailure = z.infer<typeof onFailureSchema>;

/** A template. Members get one extra label, so a template must have fewer than the maximum. */
export const templateSchema = vmSpecSchema.refine(
  ({ labels }) => Object.keys(labels).length < LABELS_MAX,
  `the template of a set may have at most ${LABELS_MAX - 1} labels`,
);

/**
 * A revision of the template. Numbers only grow. A rollback makes an earlier number current again, unless the set keeps
 * access that differs from that revision's.
 */
export const templateRevisionSchema = z.strictObject({
  number: z.int().min(1),
  atMs: z.number(),
  template: templateSchema,
  /** How often a rebuild of the same source was requested; 0 when absent. */
  rebuilds: z.int().min(1).optional(),
  /** The revision that a rollback has made this one from, with the access that the set had then. */
  restores: z.int().min(1).optional(),
  /** The versions of the sources that all its members are built from, as far as they are known. */
  pins: z.array(pinSchema).max(PINS_MAX).optional(),
  /** `pending`: some member has not been ready with it yet. `failed`: a member did not get ready with it. */
  outcome: z.enum(['pending', 'ready', 'failed', 'replaced']),
  message: z.string().max(1024).optional(),
});
export type TemplateRevision = z.infer<typeof templateRevisionSchema>;

export const vmSetSchema = z.strictObject({
  kind: z.literal('vmset'),
  /** Must differ from all VM names. Members are named NAME-0, NAME-1 and so on. */
  name: vmNameSchema,
  uid: z.string(),
  /** Counts changes of the requested state. */
  generation: z.int(),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  replicas: replicasSchema,
  /**
   * The upper bound of the members' numbers: none has this number or a higher one. It exceeds `replicas` while the set
   * shrinks.
   */
  span: replicasSchema,
  maxUnavailable: maxUnavailableSchema,
  onFailure: onFailureSchema,
  /** Set when all members should be stopped, including future ones; absent when they should run. */
  power: z.literal('stopped').optional(),
  /** How often a rolling restart of all members was requested; 0 when absent. */
  restarts: z.int().min(1).optional(),
  /** Number of the revision that members should have. */
  current: z.int().min(1),
  /** Number of the revision that new members get, and that a failed update returns to. */
  good: z.int().min(1),
  /** Sorted by number. Includes `current` and `good`. */
  revisions: z
    .array(templateRevisionSchema)
    .min(1)
    .max(REVISIONS_MAX + 2),
  deleting: z.boolean(),
  /** Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
export type VmSet = z.infer<typeof vmSetSchema>;

export function memberName(set: string, ordinal: number): string {
  return `${set}-${ordinal}`;
}

/**
 * Returns the revision to roll back to: `to` if given, or else the newest ready revision before the current one, or
 * else the newest ready revision after it.
 */
export function rollbackTarget(
  { revisions, current }: Pick<VmSet, 'revisions' | 'current'>,
  to?: number,
): TemplateRevision | undefined {
  if (to !== undefined) return revisions.find(({ number }) => number === to);
  const position = revisions.find(({ number }) => number === current)?.restores ?? current;
  const ready = revisions.filter(({ outcome, number }) => outcome === 'ready' && number !== current);
  return ready.findLast(({ number }) => number < position) ?? ready.at(-1);
}

/** The revision with a number. */
export function templateRevision(set: VmSet, number: number): TemplateRevision | undefined {
  return set.revisions.find((revision) => revision.number === number);
}

/**
 * The spec of a member: the template plus a label that names the set. Members prefer different hosts unless the
 * template says otherwise.
 */
export function memberSpec(set: string, template: VmSpec): VmSpec {
  const { placement } = template;
  const hasOwnPreference = placement.spread !== undefined || placement.pack !== undefined;
  const ignoresPreferences =
    placement.host !== undefined || placement.strategy === 'round-robin' || placement.strategy === 'manual';
  const spread = [{ label: `${SET_LABEL}=${localName(set)}`, per: 'host' as const, weight: SPREAD_WEIGHT }];
  return {
    ...template,
    labels: { ...template.labels, [SET_LABEL]: localName(set) },
    placement: hasOwnPreference || ignoresPreferences ? placement : { ...placement, spread },
  };
}

/** Whether a VM is a member of this set, and not of an earlier one with the same name. */
export function isMember(set: VmSet, vm: Vm | undefined): vm is Vm & { memberOf: NonNullable<Vm['memberOf']> } {
  return vm?.memberOf !== undefined && vm.memberOf.uid === set.uid;
}
