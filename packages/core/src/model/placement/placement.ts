/** Placement rules and preferences, as users write them. */
import { z } from 'zod';
import { type Labels, labelKeySchema, labelsSchema, labelValueSchema, nameSchema, nixSystemSchema } from '../names.ts';

/**
 * How to choose among the hosts that fit. `most-available`: the host with the most free resources. `least-available`:
 * the one with the least, so that VMs fill one host after the other. `round-robin`: hosts take turns. `manual`: only a
 * user decides.
 */
export const strategySchema = z.enum(['most-available', 'least-available', 'round-robin', 'manual']);
/** How to choose among the hosts that fit. */
export type Strategy = z.infer<typeof strategySchema>;

/** The strategy when neither the VM, its project nor the cluster names one. */
export const DEFAULT_STRATEGY: Strategy = 'most-available';

/** A label with its value, as in `app=web`. */
export type LabelPair = string;

/** A label with its value, as in `app=web`. */
export const labelPairSchema = z
  .string()
  .max(127)
  .refine((text) => {
    const at = text.indexOf('=');
    return (
      at > 0 &&
      labelKeySchema.safeParse(text.slice(0, at)).success &&
      labelValueSchema.safeParse(text.slice(at + 1)).success
    );
  }, 'write a label with its value as KEY=VALUE');

/** The scope of a rule: one host, or all hosts of a zone. Hosts without a zone form one zone together. */
export const domainSchema = z.enum(['host', 'zone']);
/** The scope of a rule. */
export type Domain = z.infer<typeof domainSchema>;

/** A capability of a host. */
export const featureSchema = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,31}$/, 'a feature is a word like kvm');

/** Maximum number of rules of one kind per VM. */
export const RULES_MAX = 16;

/** How strongly a preference counts. */
const weight = z.int().min(1).max(1000);

function ruleListSchema<T extends z.ZodType>(schema: T) {
  return z.array(schema).min(1).max(RULES_MAX);
}

/** At most `max` VMs with this label per host or zone, counting this VM if it has the label. */
export const limitSchema = z.strictObject({
  label: labelPairSchema,
  per: domainSchema,
  max: z.int().min(1).max(10_000),
});

/** A preference for few or many VMs with this label on the same host or in the same zone. */
export const labelPreferenceSchema = z.strictObject({ label: labelPairSchema, per: domainSchema, weight });
/** A preference about other VMs on the same host or in the same zone: `spread` or `pack`. */
export type LabelPreference = z.infer<typeof labelPreferenceSchema>;

/** Placement rules and preferences of a VM. An absent rule demands nothing. */
export const placementSchema = z
  .strictObject({
    /** Name of the only host it may run on. */
    host: nameSchema.optional(),
    /** Labels that its host must have. */
    requireLabels: labelsSchema.default({}),
    /** Nix system that its host must have. */
    system: nixSystemSchema.optional(),
    /** Hosts of another system may emulate `system`. */
    emulate: z.literal(true).optional(),
    /** Features that its host must have, such as `kvm`. */
    features: ruleListSchema(featureSchema).optional(),
    /**
     * Affinity: its host must run another VM with each of these labels. The first VM that matches its own rule is
     * exempt.
     */
    near: ruleListSchema(labelPairSchema).optional(),
    /** Anti-affinity: its host must run no other VM with any of these labels, now or later. */
    apart: ruleListSchema(labelPairSchema).optional(),
    /** Maximum number of VMs with a label on its host or in its zone, now and later. */
    limits: ruleListSchema(limitSchema).optional(),
    /** Default: the strategy of its project or the cluster. */
    strategy: strategySchema.optional(),
    /** Prefers hosts with these labels. */
    prefer: ruleListSchema(z.strictObject({ label: labelPairSchema, weight })).optional(),
    /** Prefers hosts or zones with few VMs that have this label. */
    spread: ruleListSchema(labelPreferenceSchema).optional(),
    /** Prefers hosts or zones with many VMs that have this label. */
    pack: ruleListSchema(labelPreferenceSchema).optional(),
    /** How strongly the cost of a host counts against it. */
    costWeight: weight.optional(),
  })
  .superRefine((placement, context) => {
    const { strategy } = placement;
    if (strategy !== 'round-robin') return;
    for (const path of ['prefer', 'spread', 'pack', 'costWeight'] as const) {
      if (placement[path] === undefined) continue;
      context.addIssue({
        code: 'custom',
        path: [path],
        message: 'preferences have no effect with the strategy round-robin, which takes hosts in turn',
      });
    }
  });
/** Placement rules and preferences of a VM. */
export type Placement = z.infer<typeof placementSchema>;

/**
 * Caches the last result of `labelPairs`, because the same labels are usually asked for several times in a row. Caching
 * the labels of all VMs would cost more in garbage collection than it saves.
 */
let lastResult: { readonly labels: Labels; readonly pairs: readonly LabelPair[] } | undefined;

/** Returns the labels as `KEY=VALUE` texts. */
export function labelPairs(labels: Labels): readonly LabelPair[] {
  if (lastResult?.labels !== labels) {
    lastResult = { labels, pairs: Object.entries(labels).map(([key, value]) => `${key}=${value}`) };
  }
  return lastResult.pairs;
}

/** Whether the labels include a pair. */
export function hasPair(labels: Labels, pair: LabelPair): boolean {
  const at = pair.indexOf('=');
  const key = pair.slice(0, at);
  return Object.hasOwn(labels, key) && labels[key] === pair.slice(at + 1);
}
