/** The fields of API responses that describe the consequences of a change. */
import { z } from 'zod';

/** The notes of an answer. Both lists are absent if it has none. */
export const noteShape = {
  /** What the user should know, one line each. */
  notes: z.array(z.string()).optional(),
  /** The stable code of each note, in the same order. */
  noteCodes: z.array(z.string()).optional(),
};

/** The settings that change. Null stands for an absent value. */
export const changedFieldsSchema = z.array(z.object({ path: z.string(), old: z.unknown(), new: z.unknown() }));
