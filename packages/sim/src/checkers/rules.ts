/** Names of the rules that do not belong to a single checker. */

/** A daemon ended because of a broken invariant or an unexpected error. */
export const NO_CRASH = 'no-crash';
