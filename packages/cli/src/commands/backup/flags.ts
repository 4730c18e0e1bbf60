/** The flags of the verbs that make and read backups and files. */
import type { MANAGERS } from '../../arguments/choices.ts';

/** Flags of these verbs. Each verb has some of them. */
export interface Flags extends Partial<Record<'target' | 'as' | 'to' | 'pool' | 'maxAge', string>> {
  readonly wait?: boolean;
  readonly start?: boolean;
  readonly quiesce?: true;
  readonly full?: true;
  readonly force?: true;
  readonly yes?: true;
  readonly allProjects?: true;
  readonly strict?: true;
  readonly all?: true;
  readonly dryRun?: true;
  readonly cluster?: readonly string[];
  readonly from?: (typeof MANAGERS)[number];
  readonly disk?: readonly string[];
  readonly net?: readonly string[];
  readonly newMacs?: true;
  /** Set by `--start`. `start` is also true by default. */
  readonly asksForStart?: true;
}

/** The part of a request that says where and how a VM comes back. */
export function newVmOf({ to, pool, start, strict }: Flags) {
  return { host: to, pool, start, strict };
}
