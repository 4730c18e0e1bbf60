/** Derives the attributes and blocks of a resource from a schema of the API. */
import { assert } from '@n3x/core/base/assert';
import { z } from 'zod';
import type { Path } from './paths.ts';

/**
 * The type of a value in tofu. `of` is the type of the items of a list or map. A string that `takesNumbers` holds a
 * word or a number, like `auto` or 7.
 */
export type Shape =
  | { readonly type: 'string' | 'number' | 'bool'; readonly takesNumbers?: true }
  | { readonly type: 'list' | 'map'; readonly of: Shape }
  | ObjectShape;

/** The content of a block. */
export interface ObjectShape {
  readonly type: 'object';
  readonly fields: readonly Field[];
}

/** An attribute or a nested block. */
export interface Field {
  /** Its name in the API, like `memoryMib`. */
  readonly key: string;
  /** Its name in tofu, like `memory_mib`. */
  readonly name: string;
  readonly schema: z.core.$ZodType;
  readonly shape: Shape;
  readonly use: 'required' | 'optional' | 'computed';
  readonly isSensitive: boolean;
  readonly isWriteOnly: boolean;
}

const WRITE_ONLY = ['valueWo', 'keyWo', 'credentialsWo', 'caWo', 'sshKeyWo', 'knownHostsWo'];
const SENSITIVE = [...WRITE_ONLY, 'passwordHash', 'userData'];

/** The fields for the schemas of an object. Throws for a schema that tofu has no type for. */
export function fieldsOf(schemas: z.core.$ZodShape, use?: Field['use']): Field[] {
  return Object.entries(schemas).map(([key, schema]) => ({
    key,
    name: key.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
    schema,
    shape: shapeOf(schema),
    use: use ?? (schema instanceof z.ZodOptional || schema instanceof z.ZodDefault ? 'optional' : 'required'),
    isSensitive: SENSITIVE.includes(key),
    isWriteOnly: WRITE_ONLY.includes(key),
  }));
}

/**
 * Merges two alternatives of a union into one shape, because tofu has no unions. A block gets the fields of all
 * alternatives, and the schema refuses a wrong mix.
 */
function mergeShapes(a: Shape, b: Shape): Shape {
  if (a.type === 'object' && b.type === 'object') {
    // A field keeps its `use` only if both alternatives agree on it. Otherwise it is optional.
    const fields = [...Map.groupBy([...a.fields, ...b.fields], ({ key }) => key).values()].map(
      ([first, second]): Field => {
        assert(first !== undefined, 'a group has a member');
        const shape = second === undefined ? first.shape : mergeShapes(first.shape, second.shape);
        return { ...first, shape, use: first.use === second?.use ? first.use : 'optional' };
      },
    );
    return { type: 'object', fields };
  }
  if ('of' in a && 'of' in b && a.type === b.type) return { type: a.type, of: mergeShapes(a.of, b.of) };
  if (a.type === b.type) return a;
  assert(
    [a, b].every(({ type }) => type === 'string' || type === 'number'),
    'tofu has a type for a union',
  );
  return { type: 'string', takesNumbers: true };
}

function shapeOf(schema: z.core.$ZodType): Shape {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodDefault || schema instanceof z.ZodNullable) {
    return shapeOf(schema.unwrap());
  }
  if (schema instanceof z.ZodPipe) return shapeOf(schema.in);
  if (schema instanceof z.ZodObject) return { type: 'object', fields: fieldsOf(schema.shape) };
  if (schema instanceof z.ZodArray) return { type: 'list', of: shapeOf(schema.element) };
  if (schema instanceof z.ZodRecord) return { type: 'map', of: shapeOf(schema.valueType) };
  if (schema instanceof z.ZodUnion) return schema.options.map(shapeOf).reduce(mergeShapes);
  // A literal or an enum has the type of its first value.
  const [example] = schema._zod.values ?? [];
  const type = example === undefined ? schema._zod.def.type : typeof example;
  assert(type === 'string' || type === 'number' || type === 'boolean', `tofu has a type for ${type}`);
  return { type: type === 'boolean' ? 'bool' : type };
}

/**
 * Returns the shape of the block, if tofu writes this shape as blocks. All objects are blocks, because tofu ignores a
 * mistyped key within an attribute.
 */
export function blockOf(shape: Shape): ObjectShape | undefined {
  const inner = 'of' in shape ? shape.of : shape;
  return inner.type === 'object' ? inner : undefined;
}

/** The fields, keys and positions along a path, as far as the shape has them. */
export function stepsAlong(shape: Shape, [step, ...rest]: Path): (Field | string | number)[] {
  if (step === undefined) return [];
  if ('of' in shape) return [step, ...stepsAlong(shape.of, rest)];
  const field = shape.type === 'object' ? shape.fields.find(({ key }) => key === step) : undefined;
  return field === undefined ? [] : [field, ...stepsAlong(field.shape, rest)];
}
