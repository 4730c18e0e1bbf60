/** Numbers and messages for people. */

/** A number with separators. */
export const figure = (amount: number): string => amount.toLocaleString('en');

/** For example `1 VM` or `2 VMs`. */
export const count = (amount: number, noun: string): string => `${figure(amount)} ${noun}${amount === 1 ? '' : 's'}`;

/** A size in bytes, in the units of n3xctl. */
export function bytes(amount: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, amount)) / 10));
  const scaled = amount / 1024 ** power;
  return `${Number(scaled.toFixed(scaled < 100 ? 1 : 0))}${'BKMGT'[power]}`;
}

/** The first names of a list, and the number of the others. */
export function some(names: readonly string[], limit = 8): string {
  return names.slice(0, limit).join(', ') + (names.length > limit ? ` and ${figure(names.length - limit)} more` : '');
}

/** A test for texts that contain every word of a search, in any case. */
export function matcher(search: string): (text: string) => boolean {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

/** Gives a summary of the API a capital letter. A host's name stays as it is. */
export const sentence = (text: string): string =>
  text.replace(/^(if|the|no|every|all|to) /, (word) => word.charAt(0).toUpperCase() + word.slice(1));

/** Roles with their scopes. */
export const roles = (grants: readonly { role: string; project?: string | undefined }[] = []): string =>
  grants
    .map(({ role, project }) => `${role} in ${project === undefined ? 'the whole cluster' : `project ${project}`}`)
    .join(', ');
