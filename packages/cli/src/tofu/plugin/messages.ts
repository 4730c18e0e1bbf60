/** Makes and reads the messages that several calls of the plugin protocol share. */

import { assert } from '@n3x/core/base/assert';
import { reportOf } from '../../output/error-report.ts';
import { isRecord } from '../../sdk/client/answers.ts';
import { fromTofu, toTofu } from '../values/convert.ts';
import type { Path, Values } from '../values/paths.ts';
import { blockOf, type Field, type ObjectShape, type Shape, stepsAlong } from '../values/shape.ts';
import { pack, unpack } from './msgpack.ts';
import type { Message, Value } from './protocol.ts';

const NESTING = { single: 1, list: 2, map: 4 };
const SEVERITY = { error: 1, warning: 2 };

/** The type in tofu's notation, such as `"string"` or `["list", "string"]`. */
function typeOf(shape: Shape): unknown {
  return 'of' in shape ? [shape.type, typeOf(shape.of)] : shape.type;
}

function attribute({ name, shape, use, isSensitive, isWriteOnly }: Field): Message {
  const uses = { isRequired: use === 'required', isOptional: use === 'optional', isComputed: use === 'computed' };
  return { name, type: JSON.stringify(typeOf(shape)), ...uses, isSensitive, isWriteOnly };
}

function block({ fields }: ObjectShape): Message {
  const blocks = fields.flatMap(({ name, shape }) => {
    const inner = blockOf(shape);
    if (inner === undefined) return [];
    return { name, block: block(inner), nesting: NESTING['of' in shape ? shape.type : 'single'] };
  });
  return { attributes: fields.filter(({ shape }) => blockOf(shape) === undefined).map(attribute), blocks };
}

/** A `Schema`. */
export function schemaMessage(shape: ObjectShape): Message {
  return { block: block(shape) };
}

/** Encodes values, without the write-only attributes. */
export function valuesMessage(shape: ObjectShape, values: unknown): Value {
  return { msgpack: pack(toTofu(shape, values)) };
}

/** Decodes values; undefined for an object that does not exist. */
export function valuesIn(shape: ObjectShape, value: Value | undefined): Values | undefined {
  assert(value !== undefined, 'tofu sends all values of a call');
  const values = fromTofu(shape, unpack(value.msgpack));
  return isRecord(values) ? values : undefined;
}

/** The `Path` of an attribute. */
export function pathMessage(shape: ObjectShape, path: Path): Message {
  const steps = stepsAlong(shape, path).map((step) => {
    if (typeof step === 'object') return { attribute: step.name };
    return typeof step === 'string' ? { key: step } : { index: step };
  });
  return { steps };
}

/** An error as a `Diagnostic`. */
export function errorMessage(error: unknown, path?: Message): Message {
  const { message, code, hint } = reportOf(error);
  return { severity: SEVERITY.error, summary: message, detail: hint === undefined ? code : `${code}: ${hint}`, path };
}

/** A warning as a `Diagnostic`. `code` is that of a note from the cluster. */
export function warningMessage(text: string, code?: string): Message {
  return { severity: SEVERITY.warning, summary: text, detail: code };
}
