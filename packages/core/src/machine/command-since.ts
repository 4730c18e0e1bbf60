/**
 * The commands that the last release lacks. A build that does not know a command skips it, and its state diverges from
 * then on.
 */
import type { Command } from './command.ts';
import type { Rule } from './kind.ts';
import { KINDS } from './kinds.ts';

/** The first format of each new command. */
export const COMMAND_SINCE: ReadonlyMap<string, number> = new Map(
  KINDS.flatMap(({ rules }) => Object.entries<Rule<never>>(rules)).flatMap(([type, { since }]) =>
    since === undefined ? [] : [[type, since] as const],
  ),
);

/** Whether a command may be written in `format`. */
export function existsInFormat(format: number, { type }: Command): boolean {
  return (COMMAND_SINCE.get(type) ?? 0) <= format;
}
