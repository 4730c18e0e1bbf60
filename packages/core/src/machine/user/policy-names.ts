/**
 * Finds the policies whose decisions may change when a VM is renamed. Cedar can only compare a name with a string
 * literal in the policy, or match it against one as a pattern. So if no literal tells the two names apart, every
 * decision stays the same: for all users, actions and addresses.
 */

import type { ClusterState } from '../state/state.ts';

/**
 * Matches a comment or a string literal. The first group is set if the literal is the id of an entity that is not named
 * after a VM.
 */
const COMMENT_OR_LITERAL = /\/\/[^\r\n]*|(\b(?:User|Key|Role|Action|Project|Host|Network)::)?"((?:[^"\\]|\\.)*)"/gs;

/**
 * Returns the string literals of a policy, with hexadecimal and Unicode escapes decoded. Other escapes stand for
 * characters that no name contains.
 */
function stringLiteralsOf(policy: string): string[] {
  const decodeEscape = (_: string, short?: string, long?: string): string =>
    String.fromCharCode(Number.parseInt(short ?? long?.replaceAll('_', '') ?? '', 16));
  return [...policy.matchAll(COMMENT_OR_LITERAL)].flatMap(([, entityType, text]) =>
    entityType !== undefined || text === undefined
      ? []
      : text.replace(/\\x([\da-f]{2})|\\u\{([\da-f_]+)\}/gi, decodeEscape),
  );
}

/**
 * Matches `text` against the start of a wildcard pattern, and returns the positions in the pattern where the match can
 * end, sorted. A star stands for any characters.
 */
function positionsAfter(pattern: string, text: string): number[] {
  const withStarSkipped = (at: number): number[] => (pattern[at] === '*' ? [at, at + 1] : [at]);
  let positions = withStarSkipped(0);
  for (const letter of text) {
    const next = positions.flatMap((at) => (pattern[at] === '*' ? at : pattern[at] === letter ? at + 1 : []));
    positions = [...new Set(next.flatMap(withStarSkipped))];
  }
  return positions.sort((a, b) => a - b);
}

/** Whether a policy can tell the names apart, or the names of their volumes and snapshots, including future ones. */
export function tellsApart(policy: string, from: string, to: string, volumes: readonly string[]): boolean {
  return stringLiteralsOf(policy).some((text) => {
    const pattern = text.replace(/\*+/g, '*');
    const matches = (name: string): boolean => positionsAfter(pattern, name).includes(pattern.length);
    // Any name that starts with `VM.` is treated alike if the pattern is at the same positions after both prefixes.
    if (positionsAfter(pattern, `${from}.`).join() !== positionsAfter(pattern, `${to}.`).join()) return true;
    // The VM's own name and the names `VM-VOLUME` must match alike too.
    return ['', ...volumes.map((volume) => `-${volume}`)].some((end) => matches(from + end) !== matches(to + end));
  });
}

/** Returns the names of the policies that may decide differently about a VM or its data once it is renamed to `to`. */
export function policiesAffectedByRename(state: ClusterState, from: string, to: string): string[] {
  const detached = [...state.table('volume').all()].filter(({ formerVm }) => formerVm === from);
  const volumes = [...(state.vm(from)?.volumes ?? []), ...detached].map(({ name }) => name);
  return [...state.table('policy').all()].flatMap(({ name, text }) =>
    tellsApart(text, from, to, volumes) ? name : [],
  );
}
