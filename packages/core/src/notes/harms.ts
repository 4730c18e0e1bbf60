/** Finds the harms of a command before it is proposed: the consequences that need its user's consent. */
import type { Steps } from '../base/steps.ts';
import type { Command } from '../machine/command.ts';
import { tryCommand } from '../machine/dry-run.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isHarm } from '../model/consent.ts';
import type { Note } from '../model/note.ts';
import { notesOn } from './notes.ts';

function harms(notes: readonly Note[]): Note[] {
  return notes.filter(({ code }) => isHarm(code));
}

/**
 * Whether a command needs a trial, which copies the whole state. For frequent commands, this predicts their harms from
 * the one object that they change.
 */
export function mayHarm(state: ClusterState, command: Command): boolean {
  if (command.type !== 'vmUpdate') return false;
  const vm = state.vm(command.name);
  return vm !== undefined && harms(notesOn(state, vm, { ...vm, spec: command.spec })).length > 0;
}

/**
 * Tries a command on a copy of the state, and returns its harms. A command that the state machine refuses has none. It
 * reads `state` only before its first yield.
 */
export function* harmsOf(state: ClusterState, command: Command, term: number, atMs: number): Steps<Note[]> {
  const before = 'name' in command ? state.vm(command.name) : undefined;
  const tried = yield* tryCommand(state, command, term, atMs);
  const after = tried.state.vm(before?.name);
  return tried.result.ok && after !== undefined ? harms(notesOn(tried.state, before, after)) : [];
}
