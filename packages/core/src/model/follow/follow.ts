/**
 * The record of a follow, which keeps hosts and collections at the newest commit of a branch (its "head"). A follow
 * only decides when to deploy: a rollout updates the hosts, and then a series of steps, each one apply, updates the
 * collections. A "change" is the deployment of one commit, and a "guest" here is a VM or a set. A "note" tells the user
 * a consequence of a commit for one object. See `docs/internals/decisions/follows.md`.
 */
import { z } from 'zod';
import { collectionNameSchema, DECLARED_KINDS, DECLARED_MAX } from '../collection/collection.ts';
import { flakeRefSchema, labelsSchema, nameSchema } from '../names.ts';
import { ROLLOUT_HOSTS_MAX, rolloutSpecSchema } from '../rollout/rollout.ts';
import { systemPathSchema } from '../rollout/rollout-host.ts';
import { since } from '../since.ts';
import { keyIdSchema } from '../user/user.ts';
import { allocationSchema, vmSpecSchema } from '../vm/vm.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { branchSchema } from './branch.ts';
import { openingSchema, windowSchema } from './window.ts';

/** Maximum number of follows of a cluster. */
export const FOLLOWS_MAX = 16;
/** Maximum number of collections of one follow. */
export const FOLLOWED_COLLECTIONS_MAX = 32;
/** Maximum number of objects that one commit declares, and of those that it changes or deletes. */
export const FOLLOWED_OBJECTS_MAX = 2 * DECLARED_MAX;
/** Maximum length of the declarations that one commit changes. */
export const CHANGE_LENGTH_MAX = 768 * 1024;
/** Maximum number of past commits that a follow lists. */
export const OUTCOMES_MAX = 10;
/** Maximum length of a message. */
export const FOLLOW_TEXT_MAX = 1024;
/** Maximum length of the subject of a commit. */
export const SUBJECT_MAX = 100;

/** Maximum number of notes that a follow keeps of one commit. */
export const FOLLOW_NOTES_MAX = 32;

/** The full id of a Git commit. */
export const commitSchema = z.string().regex(/^[0-9a-f]{40}$/, 'the id of a commit has 40 hex digits');
const message = z.string().max(FOLLOW_TEXT_MAX);

/** A commit's id and subject line. */
export const namedCommitSchema = z.strictObject({ commit: commitSchema, subject: z.string().max(SUBJECT_MAX) });
/** A commit's id and subject line. */
export type NamedCommit = z.infer<typeof namedCommitSchema>;

/** The settings that an admin gives a follow. */
export const followSettingsSchema = z.strictObject({
  flake: branchSchema,
  /** Time between two fetches. */
  intervalSeconds: z.int().min(1).max(86_400),
  /** Time limit for the evaluation of a commit, and for each step until its guests are ready. */
  stepSeconds: z.int().min(10).max(86_400),
  /** The hours of the week in which hosts may reboot and guests may restart. Absent: they do not wait. */
  window: windowSchema.optional(),
  /** The text of an `allowed_signers` file of ssh-keygen(1). One of its keys must have signed the newest commit. */
  signers: z.string().min(1).max(16_384).optional(),
  /** Set if it takes over objects that were made by hand or by another collection. */
  take: z.literal(true).optional(),
  /** Set if it leaves all hosts alone. */
  skipsHosts: z.literal(true).optional(),
  /**
   * What a failure rolls back: only what has `failed`, or `all` of the commit. Up to command format 8 it may be
   * absent, which means `all`.
   */
  rollback: z.enum(['failed', 'all']).optional(),
  /** The options of its rollouts. An absent one has the default of a rollout. */
  rollout: rolloutSpecSchema
    .omit({ flake: true, action: true, retry: true })
    .extend({ select: labelsSchema })
    .partial(),
});
/** The settings that an admin gives a follow. */
export type FollowSettings = z.infer<typeof followSettingsSchema>;

/** New values for some settings. Null turns a setting off. Options of the rollout that it does not name stay. */
export const followChangesSchema = followSettingsSchema
  .extend({
    window: windowSchema.nullable(),
    signers: followSettingsSchema.shape.signers.unwrap().nullable(),
    take: z.boolean(),
    skipsHosts: z.boolean(),
    rollout: followSettingsSchema.shape.rollout.extend({ lock: nameSchema.nullable().optional() }),
  })
  .partial();
/** New values for some settings. */
export type FollowChanges = z.infer<typeof followChangesSchema>;

/** Names one object that a commit declares. */
const referenceSchema = z.strictObject({ kind: z.enum(DECLARED_KINDS), name: vmNameSchema });

const referencesSchema = z.array(referenceSchema).max(FOLLOWED_OBJECTS_MAX);

/** A consequence of a commit for one object. `code` is that of a note. */
export const followNoteSchema = referenceSchema.extend({
  code: z.string().max(32),
  message,
  isWarning: since(9, 'omit', z.literal(true).optional()),
});
/** A consequence of a commit for one object. */
export type FollowNote = z.infer<typeof followNoteSchema>;
const notesSchema = z.array(followNoteSchema).max(FOLLOW_NOTES_MAX);

/** A VM as it will be after its step, so that its host can build it while the commit waits. */
const plannedBuildSchema = z.strictObject({
  name: vmNameSchema,
  /** The VM or set that the commit declares. */
  guest: referenceSchema,
  /** The host that the VM will probably get. It is used only while the VM does not exist. */
  hostId: z.int().min(1),
  uid: z.string().max(64),
  spec: vmSpecSchema,
  allocation: allocationSchema,
  /** The revision of its virtual hardware. */
  hardware: z.int().optional(),
});

/** The result of a build in advance. `retrying`: it has failed for a reason that may be temporary. */
export const buildReportSchema = z.strictObject({ result: z.enum(['built', 'failed', 'retrying']), message });

const aheadBuildSchema = plannedBuildSchema.extend({
  report: buildReportSchema.extend({ hostId: z.int().min(1) }).optional(),
});
/** A VM that its host builds while the commit waits. */
export type AheadBuild = z.infer<typeof aheadBuildSchema>;

/** Maximum number of harms that an item names. */
export const ITEM_HARMS_MAX = 8;

/** One object that a step changes. */
export const followItemSchema = referenceSchema.extend({
  /** `take` takes over an existing object that is not in this collection. */
  action: z.enum(['create', 'change', 'take', 'delete']),
  /** The first few fields that change. */
  fields: z.array(z.string().max(128)).max(4),
  /** Its declaration as JSON, which only the API reads. Absent for `delete`, and once the step is applied. */
  text: z.string().max(CHANGE_LENGTH_MAX).optional(),
  /** The codes of its harms, other than that of `startsEmpty`. The step then waits for an approval. */
  harms: since(9, 'omit', z.array(z.string().max(64)).min(1).max(ITEM_HARMS_MAX).optional()),
  /**
   * Set if the object gets an empty volume, although a former guest has left a volume behind. The step then waits for
   * an approval.
   */
  startsEmpty: z.literal(true).optional(),
});
/** One object that a step changes. */
export type FollowItem = z.infer<typeof followItemSchema>;

/** One apply. It either deletes its objects or declares them. */
export const followStepSchema = z.strictObject({
  collection: collectionNameSchema,
  items: z.array(followItemSchema).min(1).max(DECLARED_MAX),
  /** Whether it restarts or stops a guest, and so waits for the window. */
  interrupts: z.boolean(),
  /** Whether it deletes an object or data, and so waits for an approval. */
  deletes: z.boolean(),
});
/** One apply. */
export type FollowStep = z.infer<typeof followStepSchema>;

/** A collection of a commit, with the objects that it declares. */
export const followedCollectionSchema = z.strictObject({
  name: collectionNameSchema,
  /** `digest` is the hash of an object's settings after the deployment. An apply by hand does not change it. */
  objects: z.array(referenceSchema.extend({ digest: z.int().optional() })).max(DECLARED_MAX),
});

/** The plan for deploying a commit. */
export const commitPlanSchema = z.strictObject({
  /** The hosts that it has a configuration for. */
  hosts: z.array(nameSchema).max(ROLLOUT_HOSTS_MAX),
  collections: z.array(followedCollectionSchema).max(FOLLOWED_COLLECTIONS_MAX),
  steps: z.array(followStepSchema).max(FOLLOWED_OBJECTS_MAX),
  /** The VMs that hosts can build in advance. */
  builds: z.array(plannedBuildSchema).max(FOLLOWED_OBJECTS_MAX).optional(),
  /** The commit's notes, with the warnings first. */
  notes: notesSchema.optional(),
  /** The guests that stay rolled back, because the commit still has the build that they were rolled back from. */
  held: referencesSchema.optional(),
});
/** The plan for deploying a commit. */
export type CommitPlan = z.infer<typeof commitPlanSchema>;

/** An object that a step has started, rebuilt or deleted. `revision` is the revision that it has given to a set. */
const watchedSchema = referenceSchema.extend({ isDeleted: z.literal(true).optional(), revision: z.int().optional() });
/** An object that must be ready, or gone, before the next step. */
export type Watched = z.infer<typeof watchedSchema>;

/** The deployment of one commit, while it is in progress. */
const changeSchema = z.strictObject({
  ...namedCommitSchema.shape,
  ...commitPlanSchema.shape,
  builds: z.array(aheadBuildSchema).max(FOLLOWED_OBJECTS_MAX).optional(),
  /**
   * Set if the commit's deployment has already ended once, and this run only updates the hosts and guests that stayed
   * behind.
   */
  catchesUp: z.literal(true).optional(),
  /** The guests in its steps that were already unhealthy when the deployment began. */
  unwell: referencesSchema.optional(),
  /** The guests that have received their new declaration, but that the deployment has not waited for. */
  spared: referencesSchema.optional(),
  /** The flake at this commit. */
  flake: flakeRefSchema,
  sinceMs: z.number(),
  /**
   * `planned`: nothing has changed yet. The hosts are updated next, and then the steps are applied. After a failure,
   * `stepsBack` and `hostsBack` roll them back.
   */
  phase: z.enum(['planned', 'hosts', 'steps', 'stepsBack', 'hostsBack']),
  /** The rollout that updates the hosts. */
  rollout: z.strictObject({ name: nameSchema, createdIndex: z.int().min(1) }).optional(),
  /** Set once a user has approved the steps that need an approval. */
  approved: z.literal(true).optional(),
  /** Set after a pause, until the leader has seen that this commit is still the head. */
  wasPaused: z.literal(true).optional(),
  /** The start and end of the maintenance window, while it is open. */
  opening: openingSchema.optional(),
  /** How many steps are applied. */
  applied: z.int().min(0),
  /** The steps that undo the applied steps. They run from the end of the list. */
  undo: z.array(followStepSchema).max(FOLLOWED_OBJECTS_MAX),
  /** What the next step waits for: the objects of the step at this log index. Absent once they are ready. */
  gate: z.strictObject({ index: z.int().min(1), watched: z.array(watchedSchema).max(DECLARED_MAX) }).optional(),
  /** Why the deployment is being rolled back. */
  failure: message.optional(),
  /**
   * Set if only a part of the commit is rolled back. `failed`: the hosts or guests that have failed. `hosts`: all hosts
   * too.
   */
  takesBack: z.enum(['failed', 'hosts']).optional(),
  /** The first thing that the deployment could not delete or roll back. */
  leftover: z.strictObject({ message }).optional(),
});
/** The deployment of one commit, while it is in progress. */
export type Change = z.infer<typeof changeSchema>;

/**
 * What became of a commit. `returned`: it failed, and was rolled back. `replaced`: the branch moved on while the commit
 * waited. The others are refusals, which change nothing: `unsigned`, `rewritten` (it does not descend from the last
 * commit that began), and `refused` for any other reason.
 */
export const outcomeSchema = namedCommitSchema.extend({
  result: z.enum(['deployed', 'returned', 'replaced', 'unsigned', 'rewritten', 'refused']),
  atMs: z.number(),
  message,
  /** Set if only some hosts and guests have the commit. The message names the others. */
  partial: z.literal(true).optional(),
});
/** What became of a commit. */
export type Outcome = z.infer<typeof outcomeSchema>;

/**
 * A host or guest that a commit has left behind. `skipped`: the rollout has left the host out. `missing`: the commit
 * has no configuration for it. `unwell`: the guest was unhealthy already, so the commit has not waited for it.
 * `rollback`: a user has rolled it back. `failed`: its new build has failed before.
 */
const lagSchema = z.strictObject({
  kind: z.enum(['host', 'vm', 'vmset']),
  name: vmNameSchema,
  cause: z.enum(['skipped', 'missing', 'unwell', 'rollback', 'failed']),
  commit: commitSchema,
  /** The time of the first commit that it has missed. */
  sinceMs: z.number(),
  /** Why a rollout has left it out. */
  message: message.optional(),
  /** How often it has begun to catch up, and when last. */
  tried: z.strictObject({ times: z.int().min(1), atMs: z.number() }).optional(),
  /** Set if it has failed to catch up. It then waits for the next commit. */
  failure: message.optional(),
});
/** A host or guest that a commit has left behind. */
export type Lag = z.infer<typeof lagSchema>;

export const followSchema = z.strictObject({
  kind: z.literal('follow'),
  name: nameSchema,
  createdIndex: z.int().min(1),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  settings: followSettingsSchema,
  /** The API key whose rights it has. `isOwn`: the key was made for this follow, and ends with it. */
  key: z.strictObject({ id: keyIdSchema, isOwn: z.boolean() }),
  paused: z.literal(true).optional(),
  pausedAtMs: z.number().optional(),
  /** When it saw the first head that it has not deployed. */
  behindSinceMs: z.number().optional(),
  /** The hosts and guests that commits have left behind. */
  behind: z
    .array(lagSchema)
    .max(ROLLOUT_HOSTS_MAX + FOLLOWED_OBJECTS_MAX)
    .optional(),
  /**
   * The guests whose last new build has failed, the latest failure last. They are deployed last, so that they do not
   * hold up the others again.
   */
  failed: referencesSchema.optional(),
  /** The notes of the last commit that had notes and began to deploy, with the time at which that deployment ended. */
  noted: z.strictObject({ commit: commitSchema, atMs: z.number(), notes: notesSchema }).optional(),
  /** The last head of the branch that it has dealt with. Absent at first, and after a user has asked for another try. */
  head: commitSchema.optional(),
  /** The last commit whose deployment has begun. Each later commit must descend from it. */
  base: commitSchema.optional(),
  /** A commit that a user has accepted, although it does not descend from `base`. */
  accepted: commitSchema.optional(),
  /** Set if a user has resumed it. The next rollout then also tries systems that have failed before. */
  retries: z.literal(true).optional(),
  /** The last commit that was deployed completely. */
  deployed: namedCommitSchema.extend({ atMs: z.number(), collections: commitPlanSchema.shape.collections }).optional(),
  /** The hosts to which the follow has deployed a system. `runs` is set while a host reports a different system. */
  hosts: z
    .array(
      z.strictObject({
        hostId: z.int().min(1),
        commit: commitSchema,
        system: systemPathSchema,
        runs: systemPathSchema.optional(),
      }),
    )
    .max(ROLLOUT_HOSTS_MAX),
  /**
   * Objects that still have their declaration from a commit that has failed or was replaced. `isStopped`: the follow
   * has created this guest, and then stopped it.
   */
  strays: z
    .array(referenceSchema.extend({ commit: commitSchema, isStopped: z.literal(true).optional() }))
    .max(FOLLOWED_OBJECTS_MAX),
  /** The collections that its commits have changed. Each stays listed until it has no objects. */
  collections: z.array(collectionNameSchema).max(2 * FOLLOWED_COLLECTIONS_MAX),
  /** Set while it cannot fetch the branch, or evaluate its head, for a reason that may be temporary. */
  trouble: z
    .strictObject({
      sinceMs: z.number(),
      message,
      /** Set if the fetch works, and this commit cannot be planned. */
      commit: commitSchema.optional(),
      /** How often the cause has changed. */
      changes: z.int().min(1).optional(),
    })
    .optional(),
  change: changeSchema.optional(),
  /** What became of the last commits, oldest first. */
  outcomes: z.array(outcomeSchema).max(OUTCOMES_MAX),
});
export type Follow = z.infer<typeof followSchema>;
/** A follow that is deploying a commit. */
export type DeployingFollow = Follow & { readonly change: Change };

interface Named {
  readonly kind: string;
  readonly name: string;
}

/** Whether a follow is deploying a commit. */
export function isChanging(follow: Follow): follow is DeployingFollow {
  return follow.change !== undefined;
}

/** Whether its commit has begun to change the cluster. */
export function hasBegun({ change }: Pick<Follow, 'change'>): boolean {
  return change !== undefined && change.phase !== 'planned';
}

/** Whether a deployment is being rolled back. */
export function goesBack({ phase }: Change): boolean {
  return phase === 'stepsBack' || phase === 'hostsBack';
}

/** Whether a step waits for an approval. */
export function needsApproval({ deletes, items }: FollowStep): boolean {
  return deletes || items.some(({ startsEmpty, harms }) => startsEmpty === true || harms !== undefined);
}

/** Whether a list names an object. */
export function isAmong(list: readonly Named[] | undefined, { kind, name }: Named): boolean {
  return list?.some((one) => one.kind === kind && one.name === name) === true;
}

/** Returns the commits whose notes a user sees: the one being deployed, and the last one that had notes. */
export function notedCommits({ change, noted }: Follow): { commit: string; notes: FollowNote[]; atMs?: number }[] {
  const current = change?.notes === undefined ? [] : [{ commit: change.commit, notes: change.notes }];
  return noted === undefined || noted.commit === current[0]?.commit ? current : [...current, noted];
}

/** Returns the next step to apply. During a rollback, that is the next undo step. */
export function nextStepOf({ phase, steps, applied, undo }: Change): FollowStep | undefined {
  if (phase === 'stepsBack') return undo.at(-1);
  return phase === 'steps' ? steps[applied] : undefined;
}

/** The outcome of the branch's head, if that has failed or was refused, and nobody has asked for another try. */
export function lastFailure({ head, change, outcomes }: Follow): Outcome | undefined {
  const last = outcomes.at(-1);
  const isFailure = last !== undefined && last.result !== 'deployed' && last.result !== 'replaced';
  // A run that only lets hosts and guests catch up does not hide the failure.
  return isFailure && (change === undefined || change.catchesUp) && last.commit === head ? last : undefined;
}
