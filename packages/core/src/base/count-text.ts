/** A number with its noun, such as `1 VM` or `2 VMs`. The noun must form its plural with an s. */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
