/** A note is said once: by the change that brings it about. */
import { NOTE_LEVELS, type Note } from '../model/note.ts';

/** `notes` without those that were true before the change. */
export function newsAmong(notes: readonly Note[], known: readonly Note[]): Note[] {
  const messages = new Set(known.map(({ message }) => message));
  return notes.filter(({ message }) => !messages.has(message));
}

/** What the answer to a repeated request says again. It may be the only answer that its sender sees, so warnings stay. */
export function repeatedOf(notes: readonly Note[]): Note[] {
  return notes.filter(({ code }) => NOTE_LEVELS[code] === 'warning');
}
