/**
 * Finds the parts of a value that are too new for a command format. The function `since` marks such parts in a Zod
 * schema, and this file walks the schema and the value together.
 */
import type { z } from 'zod';
import { type Marker, markersOf, type OlderFormatHandling } from '../model/since.ts';
import { isObjectOrList } from './state/in-order.ts';

type Schema = z.core.$ZodType;
type Key = string | number;

/** A part of a value that a later format added. */
export interface MarkedValue {
  /** Names of fields, and positions in lists. */
  readonly path: readonly Key[];
  /** The command format that added it. */
  readonly since: number;
  /** What happens under an older format: the part is omitted, or its command is refused. */
  readonly before: OlderFormatHandling;
}

const defOf = (schema: Schema) => (schema as z.core.$ZodTypes)._zod.def;

/** Returns the option of a union that describes `value`. */
function memberFor(union: z.core.$ZodUnionDef & { discriminator?: string }, value: unknown): Schema | undefined {
  const { discriminator, options } = union;
  if (discriminator === undefined) return options.find((option) => (option as z.ZodType).safeParse(value).success);
  const tag = isObjectOrList(value) ? value[discriminator] : undefined;
  return options.find((option) => option._zod.propValues?.[discriminator]?.has(tag as z.util.Primitive));
}

/**
 * Returns the schemas inside a wrapper (such as `optional`), a union or a pipe. They describe the same value as
 * `schema`.
 */
function innerSchemas(schema: Schema, value: unknown): readonly (Schema | undefined)[] {
  const def = defOf(schema);
  if ('innerType' in def) return value === null ? [] : [def.innerType];
  if (def.type === 'union') return [memberFor(def, value)];
  return def.type === 'pipe' ? [def.in, def.out] : [];
}

function schemaOfPart(schema: Schema, key: Key): Schema | undefined {
  const def = defOf(schema);
  if (def.type === 'object') return Object.hasOwn(def.shape, key) ? def.shape[key] : undefined;
  if (def.type === 'array') return def.element;
  if (def.type === 'tuple') return def.items[Number(key)];
  return def.type === 'record' ? def.valueType : undefined;
}

/** Whether a marker applies to `value`. `owner` is the object or list that contains the value. */
function covers({ only }: Marker, value: unknown, owner: unknown): boolean {
  if (only === undefined) return true;
  return typeof only === 'function' ? only(value, owner) : only.includes(value);
}

/**
 * The parts of `whole` that are newer than `format`. A part comes before the parts inside it, and lists are in order.
 */
export function markedValues(format: number, root: Schema, whole: unknown): MarkedValue[] {
  const found: MarkedValue[] = [];
  const visit = (schema: Schema | undefined, value: unknown, owner: unknown, path: readonly Key[]): void => {
    if (schema === undefined || value === undefined) return;
    for (const marker of markersOf(schema)) {
      const { since, before } = marker;
      if (since > format && covers(marker, value, owner)) found.push({ path, since, before });
    }
    const inners = innerSchemas(schema, value);
    for (const inner of inners) visit(inner, value, owner, path);
    if (inners.length > 0 || !isObjectOrList(value)) return;
    const def = defOf(schema);
    for (const [key, part] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
      if (def.type === 'record') visit(def.keyType, key, value, [...path, key]);
      visit(schemaOfPart(schema, key), part, value, [...path, key]);
    }
  };
  visit(root, whole, undefined, []);
  return found;
}

/** `value` without the fields and the items of lists at `paths`. Unchanged parts are not copied. */
export function withoutParts(value: unknown, paths: readonly (readonly Key[])[]): unknown {
  if (paths.length === 0 || !isObjectOrList(value)) return value;
  const kept = Object.entries(value).flatMap(([key, part]) => {
    const inside = paths.filter(([first]) => String(first) === key).map((path) => path.slice(1));
    return inside.some((path) => path.length === 0) ? [] : [[key, withoutParts(part, inside)] as const];
  });
  return Array.isArray(value) ? kept.map(([, part]) => part) : Object.fromEntries(kept);
}
