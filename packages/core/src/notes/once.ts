/** Filters notes so that each is shown once, by the change that causes it. */
import { NOTE_LEVELS, type Note } from '../model/note.ts';

/** Returns `notes` without those in `known`, which were already true before the change. */
export function withoutKnown(notes: readonly Note[], known: readonly Note[]): Note[] {
  const messages = new Set(known.map(({ message }) => message));
  return notes.filter(({ message }) => !messages.has(message));
}

/**
 * Returns the notes to include again in the response to a repeated request: only the warnings, because this may be the
 * only response that the sender sees.
 */
export function notesToRepeat(notes: readonly Note[]): Note[] {
  return notes.filter(({ code }) => NOTE_LEVELS[code] === 'warning');
}
