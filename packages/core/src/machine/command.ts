/**
 * The commands in the Raft log. A command states an intent or an observation. `apply` decides its effect, in the same
 * way on every host.
 */
import { z } from 'zod';
import { assert } from '../base/assert.ts';
import type { NextFormat } from '../model/since.ts';
import { stampSchema } from '../model/user/actor.ts';
import { KINDS } from './kinds.ts';

/**
 * The command formats whose rules this build has: that of the last release, and the next. A format is a version of the
 * commands and their rules. While the first is in force, this build applies commands exactly as that release does
 * (`in-force.ts`).
 */
export const COMMAND_FORMATS: readonly [released: number, next: NextFormat] = [8, 9];

type Schema = (typeof KINDS)[number]['commands'][number];

const [first, ...others] = KINDS.flatMap(({ commands }): readonly Schema[] => commands);
assert(first !== undefined, 'there are commands');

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
  /** Who has made the request, and how it was allowed. Absent for a host's own commands. */
  by: stampSchema.optional(),
  command: commandSchema,
});
/** A command with everything it needs to take effect once. */
export type Proposal = z.infer<typeof proposalSchema>;
