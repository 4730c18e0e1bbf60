/**
 * Replaces the control characters in untrusted text by spaces, because they could move the cursor or change colours.
 */
export function printable(text: string): string {
  return text.replaceAll(/\p{Cc}+/gu, ' ');
}
