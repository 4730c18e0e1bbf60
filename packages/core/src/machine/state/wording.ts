/**
 * Lists the "wording" fields, in which `apply` stores its own messages. Builds may word them differently, so the hash
 * of the state covers only their presence, and no rule may compare them. Hosts compare that hash, so a change here
 * needs a new command format.
 */

/** A set of fields, by name. */
export type Fields = Pick<ReadonlySet<string>, 'has'>;

/** Fields whose text is wording, at any depth of a record. */
export const WORDING: Fields = new Set(['message', 'failure', 'whyCold', 'overQuota']);

const NONE: Fields = new Set();
const ALL: Fields = { has: () => true };

/** Inside each of these fields, the given set of names counts as wording instead of {@link WORDING}. */
export const WORDING_INSIDE: ReadonlyMap<string, Fields> = new Map<string, Fields>([
  // The result of a request.
  ['result', new Set(['message', 'reason', 'notes'])],
  ['details', ALL],
  // Users choose the keys in these, so a key such as `message` is no wording there.
  ['annotations', NONE],
  ['labels', NONE],
  ['ownLabels', NONE],
  ['settings', NONE],
  ['spec', NONE],
  ['template', NONE],
]);
