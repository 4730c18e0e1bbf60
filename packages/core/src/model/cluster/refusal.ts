/** The record of a command that n3x proposes by itself, and that the state machine keeps refusing. */
import { z } from 'zod';

/** Maximum length of a refusal's `work` and `message`. */
export const REFUSAL_TEXT_MAX = 512;

/** A lasting refusal, with its error. */
export const refusalSchema = z.strictObject({
  /** Names the work that the command belongs to, such as `set/web`. */
  work: z.string().max(REFUSAL_TEXT_MAX),
  code: z.string().max(64),
  message: z.string().max(REFUSAL_TEXT_MAX),
});
