/** What a schema accepts, as plain data by path. The same code records a released build and describes today's. */
import { type Marker, markersOf } from '@n3x/core/model/since';
import type { z } from 'zod';

type Schema = z.core.$ZodType;

/** What is accepted at one path. Refinements are code, so they are missing. */
export interface Accepted {
  type?: string;
  optional?: true;
  nullable?: true;
  default?: unknown;
  values?: unknown[];
  /** Of a number, or of a length. */
  min?: number;
  max?: number;
  /** Patterns and all other checks. */
  checks?: string[];
}

/** One path of a schema. */
export interface Place {
  readonly parent: string | undefined;
  readonly role: 'field' | 'item' | 'member' | 'part';
  readonly accepted: Accepted;
  readonly markers: Marker[];
}

/** Places by path, each before those inside it. A path is like `<vmCreate>.spec.source<inline>.volumes[].name`. */
export type Outline = Map<string, Place>;

const defOf = (schema: Schema) => (schema as z.core.$ZodTypes)._zod.def;

function noteCheck(accepted: Accepted, check: z.core.$ZodCheckDef): void {
  const def = check as z.core.$ZodChecks['_zod']['def'];
  if (check.check === 'custom' || check.check === 'overwrite') return;
  const atLeast = (min: number) => Math.max(min, accepted.min ?? min);
  const atMost = (max: number) => Math.min(max, accepted.max ?? max);
  if (def.check === 'min_length') accepted.min = atLeast(def.minimum);
  else if (def.check === 'max_length') accepted.max = atMost(def.maximum);
  else if (def.check === 'greater_than' && def.inclusive) accepted.min = atLeast(Number(def.value));
  else if (def.check === 'less_than' && def.inclusive) accepted.max = atMost(Number(def.value));
  else {
    const words = Object.entries(def).filter(([key, value]) => key !== 'markers' && typeof value !== 'function');
    accepted.checks = [...(accepted.checks ?? []), words.map(([, value]) => String(value)).join(' ')];
  }
}

/** The outline of a schema. Throws for a kind of schema that it cannot look into. */
export function outlineOf(root: Schema): Outline {
  const outline: Outline = new Map();

  function add(parent: string | undefined, step: string, role: Place['role'], schema: Schema, tag?: string): Place {
    const place: Place = { parent, role, accepted: {}, markers: [] };
    const path = (parent ?? '') + step;
    outline.set(path, place);
    describe(path, place, schema, tag);
    return place;
  }

  /** A member with several tags counts once for each. */
  function addMembers(path: string, options: readonly Schema[], tag: string): void {
    for (const option of options) {
      const tagMarkers = markersOf((option as z.ZodObject).shape[tag]);
      for (const value of option._zod.propValues?.[tag] ?? []) {
        const { markers } = add(path, `<${String(value)}>`, 'member', option, tag);
        const own = tagMarkers.filter(({ only }) => typeof only !== 'function' && (only?.includes(value) ?? true));
        markers.push(...own.map((marker) => ({ ...marker, only: undefined })));
      }
    }
  }

  /** The first member of a union without tags has the union's path, so that a plain field can become a union. */
  function addAlternatives(path: string, place: Place, options: readonly Schema[]): void {
    for (const [at, option] of options.entries()) {
      if (at === 0) describe(path, place, option);
      else add(path, `<${at}>`, 'member', option);
    }
  }

  function addFields(path: string, shape: z.core.$ZodShape, tag: string | undefined): void {
    for (const [name, field] of Object.entries(shape)) if (name !== tag) add(path, `.${name}`, 'field', field);
  }

  function describe(path: string, place: Place, schema: Schema, tag?: string): void {
    const { accepted } = place;
    const def = defOf(schema);
    place.markers.push(...markersOf(schema));
    accepted.type = def.type;
    if ('check' in def) noteCheck(accepted, def);
    for (const check of def.checks ?? []) noteCheck(accepted, check._zod.def);
    switch (def.type) {
      case 'optional':
      case 'nullable':
        accepted[def.type] = true;
        describe(path, place, def.innerType);
        break;
      case 'default':
      case 'prefault':
        accepted.default = def.defaultValue;
        describe(path, place, def.innerType);
        break;
      case 'readonly':
        describe(path, place, def.innerType);
        break;
      case 'pipe':
        describe(path, place, def.in);
        describe(path, place, def.out);
        break;
      case 'object':
        addFields(path, def.shape, tag);
        break;
      case 'array':
        add(path, '[]', 'item', def.element);
        break;
      case 'tuple':
        for (const [at, item] of def.items.entries()) add(path, `[${at}]`, 'part', item);
        break;
      case 'record':
        add(path, '{key}', 'item', def.keyType);
        add(path, '{}', 'item', def.valueType);
        break;
      case 'union':
        if ('discriminator' in def) addMembers(path, def.options, String(def.discriminator));
        else addAlternatives(path, place, def.options);
        break;
      case 'enum':
      case 'literal':
        accepted.type = 'enum';
        accepted.values = [...(schema._zod.values ?? [])];
        break;
      case 'string':
      case 'number':
      case 'boolean':
      case 'null':
        break;
      default:
        throw new Error(`${path} is a ${def.type}: teach outline.ts and marked-values.ts to look into it`);
    }
  }

  add(undefined, '', 'part', root);
  return outline;
}

export type StoredOutline = Readonly<Record<string, Accepted>>;

/** What is stored of a schema. */
export function storedOutline(schema: Schema): StoredOutline {
  return Object.fromEntries([...outlineOf(schema)].map(([path, { accepted }]) => [path, accepted]));
}

/** The content of `schemas.json.gz`. */
export interface ReleasedSchemas {
  readonly format: number;
  readonly commands: StoredOutline;
  /** A proposal without its command. */
  readonly envelope: StoredOutline;
}
