/** A list for a message, which must stay short: `a, b and 3 more`. */
export function firstFew(items: readonly (string | number)[], most: number): string {
  return items.slice(0, most).join(', ') + (items.length > most ? ` and ${items.length - most} more` : '');
}
