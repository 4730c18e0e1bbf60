/** Shortens an object by leaving out the fields that have their default values. */

/**
 * Returns a copy in which every field that can be left out is undefined. It tries each field in turn, and
 * `meansTheSame` decides whether the shortened object is still equivalent.
 */
export function withoutDefaults(object: object, meansTheSame: (short: object) => boolean): object {
  const short = structuredClone(object);
  const visit = (part: unknown): void => {
    if (typeof part !== 'object' || part === null) return;
    for (const [key, value] of Object.entries(part)) {
      if (!Array.isArray(part)) {
        Reflect.set(part, key, undefined);
        if (meansTheSame(short)) continue;
        Reflect.set(part, key, value);
      }
      visit(value);
    }
  };
  visit(short);
  return short;
}
