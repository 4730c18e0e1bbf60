/**
 * Encodes and decodes the protobuf messages that several calls of the plugin protocol share. The field numbers come
 * from OpenTofu's `tfplugin6.9.proto`.
 */

import { reportOf } from '../../output/error-report.ts';
import { isRecord } from '../../sdk/client/answers.ts';
import { fromTofu, toTofu } from '../values/convert.ts';
import type { Path, Values } from '../values/paths.ts';
import { blockOf, type Field, type ObjectShape, type Shape, stepsAlong } from '../values/shape.ts';
import { pack, unpack } from './msgpack.ts';
import type { Message, Received } from './protobuf.ts';

const NESTING = { single: 1, list: 2, map: 4 };
const SEVERITY = { error: 1, warning: 2 };

/** The type in tofu's notation, such as `"string"` or `["list", "string"]`. */
function typeOf(shape: Shape): unknown {
  return 'of' in shape ? [shape.type, typeOf(shape.of)] : shape.type;
}

/** A `Schema.Attribute`. Its fields: 1 name, 2 type, 4 required, 5 optional, 6 computed, 7 sensitive, 11 write-only. */
function attribute({ name, shape, use, isSensitive, isWriteOnly }: Field): Message {
  const uses = { 4: use === 'required', 5: use === 'optional', 6: use === 'computed' };
  return { 1: name, 2: JSON.stringify(typeOf(shape)), ...uses, 7: isSensitive, 11: isWriteOnly };
}

/**
 * A `Schema.Block`. Field 2 has its attributes, and field 3 its nested blocks, each with 1 name, 2 block and 3 nesting
 * mode.
 */
function block({ fields }: ObjectShape): Message {
  const nested = fields.flatMap(({ name, shape }) => {
    const inner = blockOf(shape);
    return inner === undefined ? [] : { 1: name, 2: block(inner), 3: NESTING['of' in shape ? shape.type : 'single'] };
  });
  return { 2: fields.filter(({ shape }) => blockOf(shape) === undefined).map(attribute), 3: nested };
}

/** A `Schema`. */
export function schemaMessage(shape: ObjectShape): Message {
  return { 2: block(shape) };
}

/** Encodes values as a `DynamicValue`, without the write-only attributes. */
export function valuesMessage(shape: ObjectShape, values: unknown): Message {
  return { 1: pack(toTofu(shape, values)) };
}

/** The content of a `DynamicValue`; undefined for an object that does not exist. */
export function valuesIn(shape: ObjectShape, message: Received): Values | undefined {
  const values = fromTofu(shape, unpack(message.bytes(1)));
  return isRecord(values) ? values : undefined;
}

/** An `AttributePath`. Each step is an attribute name (field 1), a map key (2) or a list index (3). */
export function pathMessage(shape: ObjectShape, path: Path): Message {
  const steps = stepsAlong(shape, path).map((step): Message => {
    if (typeof step === 'object') return { 1: step.name };
    return typeof step === 'string' ? { 2: step } : { 3: step };
  });
  return { 1: steps };
}

/** Encodes an error as a `Diagnostic`. The summary is its message, and the detail is its code and hint. */
export function errorMessage(error: unknown, path?: Message): Message {
  const { message, code, hint } = reportOf(error);
  return { 1: SEVERITY.error, 2: message, 3: hint === undefined ? code : `${code}: ${hint}`, 4: path };
}

/** Encodes a warning as a `Diagnostic`. For a note from the cluster, the detail is the note's code. */
export function warningMessage(text: string, code?: string): Message {
  return { 1: SEVERITY.warning, 2: text, 3: code };
}
