/**
 * The commands in the Raft log. A command states an intent or an observation. `apply` decides its effect, in the same
 * way on every host.
 */
import { z } from 'zod';
import { assert } from '../base/assert.ts';
import { stampSchema } from '../model/user/actor.ts';
import type { FormatRange } from './format-range.ts';
import { KINDS } from './kinds.ts';

/**
 * The command formats that this build writes and applies: [lowest, highest]. A format is a version of the commands and
 * their rules. Format 1 was written by builds without moves, leases, volumes, sets, networks and projects. Its commands
 * are applied differently now, so it is no longer read. While format 2 is in force, this build applies commands exactly
 * as the build of Git commit 66b8f75 does (`in-force.ts`).
 */
export const COMMAND_FORMATS: FormatRange = [2, 9];

type Schema = (typeof KINDS)[number]['commands'][number];

const [first, ...others] = KINDS.flatMap(({ commands }): readonly Schema[] => commands);
assert(first !== undefined, 'there are commands');

/** The first format whose proposals name the user who made the request. */
export const ACTOR_SINCE = 3;
/** The first format whose proposals also say how the request was allowed (their "permit"). */
export const PERMIT_SINCE = 4;
/** The first format whose permits also cover the other objects that a command affects. */
export const REACH_SINCE = 6;
/** The first format whose proposals can come from a follow. */
export const FOLLOW_SINCE = 7;

/** The union of all commands. */
export const commandSchema = z.discriminatedUnion('type', [first, ...others]);
/** A change of the replicated state, as a log entry holds it. */
export type Command = z.infer<typeof commandSchema>;

/** A command with everything it needs to take effect once. */
export const proposalSchema = z.strictObject({
  /** Format of this envelope and its command. */
  format: z.int().min(1),
  /** Chosen by the client and reused for retries. Up to 64 printable characters. */
  requestId: z.string().regex(/^[A-Za-z0-9._:-]{1,64}$/),
  /** Wall clock of the host that took the request, ms since 1970. For display and for the expiry of tokens and keys. */
  atMs: z.number(),
  /** Who has made the request, and how it was allowed. Absent for a host's own commands, and before format 3. */
  by: stampSchema.optional(),
  command: commandSchema,
});
/** A command with everything it needs to take effect once. */
export type Proposal = z.infer<typeof proposalSchema>;
