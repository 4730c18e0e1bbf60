/**
 * Converts values between OpenTofu and the API. A `Shape` describes the type of a value. A shape with `of` is a list or
 * a map, and `of` is the shape of its items.
 */
import { z } from 'zod';
import { isRecord } from '../../sdk/client/answers.ts';
import { keysOf, mapParts, UNKNOWN } from './paths.ts';
import { blockOf, type Field, type Shape } from './shape.ts';

function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && keysOf(value).length === 0;
}

/**
 * Converts a value from tofu's attribute names to those of the API, and drops what the user left out. {@link toTofu}
 * restores it exactly.
 */
export function fromTofu(shape: Shape, value: unknown): unknown {
  if ('of' in shape) return mapParts(value, (part) => fromTofu(shape.of, part));
  if (shape.type !== 'object' || !isRecord(value)) return value;
  // tofu sends an omitted attribute as null, and omitted blocks as an empty list or map.
  const presentFields = shape.fields.filter(({ name, shape: inner }) => {
    const part = value[name] ?? null;
    return part !== null && !('of' in inner && blockOf(inner) && isEmpty(part));
  });
  return Object.fromEntries(presentFields.map((field) => [field.key, fromTofu(field.shape, value[field.name])]));
}

/** Converts a value for tofu: it gets every attribute of its shape, and no other. Write-only attributes are null. */
export function toTofu(shape: Shape, value: unknown): unknown {
  if (value === UNKNOWN) return value;
  if ('of' in shape) {
    const absentValue = blockOf(shape) ? { list: [], map: {} }[shape.type] : null;
    return mapParts(value ?? absentValue, (part) => toTofu(shape.of, part));
  }
  if (shape.type === 'string' && typeof value === 'number') return String(value);
  if (shape.type !== 'object' || !isRecord(value)) return value ?? null;
  return Object.fromEntries(
    shape.fields.map((field) => [field.name, field.isWriteOnly ? null : toTofu(field.shape, value[field.key])]),
  );
}

/**
 * Whether a field must be left out of the API's input. Expressions give `false` or `[]` where the API accepts only an
 * absent field.
 */
function isOmitted({ use, schema }: Field, value: unknown): boolean {
  if (value === undefined || use === 'computed') return true;
  const isBlank = typeof value === 'boolean' || (Array.isArray(value) && value.length === 0);
  return isBlank && schema instanceof z.ZodOptional && !schema.safeParse(value).success;
}

/** The input for the schema, from a result of {@link fromTofu}. */
export function toInput(shape: Shape, value: unknown): unknown {
  if ('of' in shape) return mapParts(value, (part) => toInput(shape.of, part));
  // tofu sends a number as text if no double is exactly equal to it, like 0.1.
  if (shape.type === 'number' && typeof value === 'string') return Number(value);
  if (shape.type !== 'object') {
    return shape.takesNumbers && typeof value === 'string' && /^-?\d+$/.test(value) ? Number(value) : value;
  }
  if (!isRecord(value)) return value;
  const presentFields = shape.fields.filter((field) => !isOmitted(field, value[field.key]));
  return Object.fromEntries(presentFields.map((field) => [field.key, toInput(field.shape, value[field.key])]));
}
