/** Work of n3x itself that the state machine keeps refusing. */
import { z } from 'zod';

/** Maximum length of a refusal's `work` and `message`. */
export const REFUSAL_TEXT_MAX = 512;

/** A lasting refusal, with its error. */
export const refusalSchema = z.strictObject({
  /** The key of the decision, such as `set/web`. */
  work: z.string().max(REFUSAL_TEXT_MAX),
  code: z.string().max(64),
  message: z.string().max(REFUSAL_TEXT_MAX),
});
