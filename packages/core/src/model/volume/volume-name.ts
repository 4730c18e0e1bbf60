import { nameSchema } from '../names.ts';

/** Maximum length of a derived name, without its number. */
const STEM_MAX = 24;

/**
 * Derives a volume name from a place's path: `var` for `var.img` and for `/persist/var`. Appends a number if the name is in
 * `taken`.
 */
export function volumeNameFor(path: string, taken: readonly string[] = []): string {
  const words = path
    .replace(/^\/(?:.*\/)?/, '')
    .toLowerCase()
    .replace(/\.(?:img|raw)$/, '')
    .match(/[a-z0-9]+/g);
  const joined = (words ?? []).join('-').slice(0, STEM_MAX).replace(/-$/, '');
  const stem = nameSchema.safeParse(joined).success ? joined : 'data';
  let name = stem;
  for (let number = 2; taken.includes(name); number++) name = `${stem}-${number}`;
  return name;
}
