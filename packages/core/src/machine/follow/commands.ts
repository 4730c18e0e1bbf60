/**
 * Schemas of the commands about follows. The "head" is the newest commit of the followed branch. The "window" is the
 * time in which hosts and guests may restart. A "step" applies some objects of one collection.
 */
import { z } from 'zod';
import {
  buildReportSchema,
  commitPlanSchema,
  commitSchema,
  FOLLOW_TEXT_MAX,
  followChangesSchema,
  followSettingsSchema,
  namedCommitSchema,
} from '../../model/follow/follow.ts';
import { openingSchema } from '../../model/follow/window.ts';
import { nameSchema as name } from '../../model/names.ts';
import { systemPathSchema } from '../../model/rollout/rollout-host.ts';
import { keyReferenceSchema, secretHashSchema } from '../../model/user/user.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId } from '../command-fields.ts';

const message = z.string().max(FOLLOW_TEXT_MAX);

/** Maximum number of VMs in one `followBuilt`. */
export const BUILT_BATCH = 256;

/** What a request of a follow has to wait for. `turns`: its guests must restart one after the other. */
export const waitSchema = z.enum(['window', 'approval', 'turns']);

/** One action of the leader that drives a follow. */
export const followControlSchema = z.discriminatedUnion('type', [
  /** The branch cannot be fetched now, or `commit` cannot be evaluated. Without a message, the trouble has ended. */
  z.strictObject({
    type: z.literal('trouble'),
    message: message.optional(),
    commit: commitSchema.optional(),
  }),
  /** The branch has a new head, which must not be deployed. */
  namedCommitSchema.extend({
    type: z.literal('refuse'),
    result: z.enum(['unsigned', 'rewritten', 'refused']),
    message,
  }),
  /** The branch has a new head, with this plan. */
  namedCommitSchema.extend({ type: z.literal('plan'), plan: commitPlanSchema }),
  /** A new plan of the last commit that has begun, for the hosts or the guest that can catch up now. */
  z.strictObject({ type: z.literal('catchUp'), plan: commitPlanSchema }),
  /** The window has opened. Without `opening`, it has closed. */
  z.strictObject({ type: z.literal('window'), opening: openingSchema.optional() }),
  /**
   * Advances the commit's deployment as far as the state allows. If none is in progress, forgets the hosts and guests
   * that are no longer behind.
   */
  z.strictObject({ type: z.literal('advance') }),
  /** The apply of the next step has found nothing to do. */
  z.strictObject({ type: z.literal('skip') }),
  /** The cluster has changed since the plan, so that the next step must wait too. */
  z.strictObject({ type: z.literal('wait'), on: waitSchema }),
  /**
   * A request was refused, or the time limit of a step has passed. If no deployment is in progress, an attempt to catch
   * up has failed.
   */
  z.strictObject({ type: z.literal('fail'), message }),
]);
/** One action of the leader that drives a follow. */
export type FollowControl = z.infer<typeof followControlSchema>;

/** Commands about follows. */
export const FOLLOW_COMMANDS = [
  /** `key` names a machine key. Without it, the follow gets a key of its own, for which nobody has the secret. */
  z.strictObject({
    type: z.literal('followCreate'),
    name,
    settings: followSettingsSchema,
    key: keyReferenceSchema.optional(),
    /** The hash of the secret for the follow's own key. Each retry of the request generates a new one. */
    draft: z.strictObject({ secretHash: secretHashSchema }),
  }),
  z.strictObject({
    type: z.literal('followSet'),
    name,
    changes: followChangesSchema,
    key: keyReferenceSchema.optional(),
  }),
  z.strictObject({ type: z.literal('followDelete'), name }),
  z.strictObject({ type: z.literal('followPause'), name }),
  /** Ends a pause, and deploys the head of the branch again unless a commit has begun. */
  z.strictObject({ type: z.literal('followResume'), name }),
  /** Allows the deletions of a commit, or accepts that it has rewritten the history. */
  z.strictObject({ type: z.literal('followApprove'), name, commit: commitSchema }),
  /**
   * The leader drives a follow by one action. `seen` is the `modifiedIndex` that the follow had when the leader
   * decided. The command is refused if that has changed.
   */
  z.strictObject({ type: z.literal('followControl'), name, seen: z.int().min(1), step: followControlSchema }),
  /** A host reports the system that it runs. */
  z.strictObject({ type: z.literal('followSystem'), name, hostId, system: systemPathSchema }),
  /** A host reports on the VMs that it builds for a commit. */
  z.strictObject({
    type: z.literal('followBuilt'),
    name,
    hostId,
    commit: commitSchema,
    reports: z.array(buildReportSchema.extend({ vm: vmNameSchema })).max(BUILT_BATCH),
  }),
] as const;

/** The command with the given type. */
export type FollowCommand<T extends string> = Extract<z.infer<(typeof FOLLOW_COMMANDS)[number]>, { type: T }>;
