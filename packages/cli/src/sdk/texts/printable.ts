/** Text from elsewhere without control characters, which could move the cursor or change colours. */
export function printable(text: string): string {
  return text.replaceAll(/\p{Cc}+/gu, ' ');
}
