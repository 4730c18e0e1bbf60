/** Formats a list for a message, and abbreviates it after a maximum number of items: `a, b and 3 more`. */
export function firstFew(items: readonly (string | number)[], max: number): string {
  return items.slice(0, max).join(', ') + (items.length > max ? ` and ${items.length - max} more` : '');
}
