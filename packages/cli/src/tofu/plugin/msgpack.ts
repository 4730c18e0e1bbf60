/**
 * Encodes and decodes MessagePack as tofu uses it: JSON's values, and two extensions for a value that is unknown until
 * the apply.
 */
import { addExtension, Packr } from 'msgpackr/pack';
import { mapParts, UNKNOWN } from '../values/paths.ts';

/** The extension for an unknown value with hints, such as its prefix. A provider may drop them. */
const REFINED_UNKNOWN = 12;

// msgpackr registers extensions for the whole process. So extension 0, the plain unknown value, keeps its meaning in
// msgpackr: `undefined`.
addExtension({ type: REFINED_UNKNOWN, unpack: () => undefined });

const packr = new Packr({ useRecords: false, variableMapSize: true, int64AsType: 'number' });

function toWire(value: unknown): unknown {
  return value === UNKNOWN ? undefined : mapParts(value ?? null, toWire);
}

function fromWire(value: unknown): unknown {
  return value === undefined ? UNKNOWN : mapParts(value, fromWire);
}

/** Encodes a value. An absent part becomes null. */
export function pack(value: unknown): Buffer {
  return packr.pack(toWire(value));
}

/** Decodes a value. Throws if it is cut off. */
export function unpack(bytes: Buffer): unknown {
  return fromWire(packr.unpack(bytes));
}
