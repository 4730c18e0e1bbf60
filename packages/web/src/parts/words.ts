/** Formats numbers, sizes, lists and roles for display. */
import { formatBytes } from '@n3x/cli/sdk/texts/memory';

/** Formats a number with thousands separators. */
export const formatNumber = (amount: number): string => amount.toLocaleString('en');

/** For example `1 VM` or `2 VMs`. */
export const count = (amount: number, noun: string): string =>
  `${formatNumber(amount)} ${noun}${amount === 1 ? '' : 's'}`;

/** A size as in the tables of n3xctl, but with `4K` for `4.0K`, because the page aligns no digits. */
export const bytes = (amount: number): string => formatBytes(amount).replace('.0', '');

/** Joins the first `limit` names, followed by "and N more" if there are others. */
export function some(names: readonly string[], limit = 8): string {
  return (
    names.slice(0, limit).join(', ') + (names.length > limit ? ` and ${formatNumber(names.length - limit)} more` : '')
  );
}

/**
 * Capitalises a summary from the API. Only known first words are changed, so that a leading host name stays as it is.
 */
export const sentence = (text: string): string =>
  text.replace(/^(if|the|no|every|all|to) /, (word) => word.charAt(0).toUpperCase() + word.slice(1));

/** Roles with their scopes. */
export const roles = (grants: readonly { role: string; project?: string | undefined }[] = []): string =>
  grants
    .map(({ role, project }) => `${role} in ${project === undefined ? 'the whole cluster' : `project ${project}`}`)
    .join(', ');
