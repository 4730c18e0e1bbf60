/** The shortest way to write an object. */

/** A copy without the fields that can be left out. `meansTheSame` judges each attempt. */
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
