/** The search for words in the filters of lists, events and the audit log. */

/** Random identifiers: UUIDs, MACs, hashes in hex, and longer ones such as those of Nix. */
const IDS =
  /\b(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{2}(?::[\da-f]{2}){5}|(?=[a-z]*\d)(?:[\da-f]{7,}|[\da-z]{20,}))\b/g;

/** Whether a word may be meant as a part of an id. Ids contain a shorter one, such as `db`, by chance. */
function mayBeId(word: string): boolean {
  return word.length >= (/\d/.test(word) ? 4 : 6);
}

/**
 * Returns a test for whether an item has every word of `search`, ignoring case. Short words are not looked for in the
 * ids of its `text`. All of its `name` counts.
 */
export function matcher(search: string): (name: string, text?: string) => boolean {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return (name, text = '') =>
    words.every((word) => {
      if (name.toLowerCase().includes(word)) return true;
      const whole = text.toLowerCase();
      return whole.includes(word) && (mayBeId(word) || whole.replace(IDS, ' ').includes(word));
    });
}
