/** The access that each command needs. */
import { assert } from '../base/assert.ts';
import type { Command } from './command.ts';
import type { Needs } from './kind.ts';
import { KINDS } from './kinds.ts';

const NEEDS: ReadonlyMap<string, Needs> = new Map(
  KINDS.flatMap(({ rules }) => Object.entries(rules).map(([type, { needs }]): [string, Needs] => [type, needs])),
);

/** Who may propose this command. */
export function needsOf({ type }: Pick<Command, 'type'>): Needs {
  const needs = NEEDS.get(type);
  assert(needs !== undefined, 'every command has a rule');
  return needs;
}
