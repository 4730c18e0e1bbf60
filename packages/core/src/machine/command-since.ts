/**
 * The format that introduced each command. A build that does not know a command skips it, and its state diverges from
 * then on.
 */
import type { Command } from './command.ts';
import { KINDS } from './kinds.ts';

/** The first format that has each command. */
export const COMMAND_SINCE: ReadonlyMap<string, number> = new Map(
  KINDS.flatMap(({ rules }) => Object.entries(rules).map(([type, { since }]): [string, number] => [type, since])),
);

/** Whether a command may be written in `format`. */
export function existsInFormat(format: number, { type }: Command): boolean {
  return (COMMAND_SINCE.get(type) ?? Number.POSITIVE_INFINITY) <= format;
}
