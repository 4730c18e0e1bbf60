/**
 * Encodes and decodes log entries. Each holds a proposal: a command with its time, its sender (`by`) and its request
 * id. The first byte is the command format, so that a build can detect entries it cannot read.
 */

import type { z } from 'zod';
import { compiled } from '../base/compiled.ts';
import { describeError } from '../base/errors.ts';
import { COMMAND_FORMATS, commandSchema, type Proposal, proposalSchema } from './command.ts';
import { existsInFormat } from './command-since.ts';
import { newerFields } from './fields-since.ts';
import { FIRST_ENTRY_FORMAT, type FormatRange, readsEntry } from './format-range.ts';
import { inOrder, isObjectOrList } from './state/in-order.ts';
import { decodeValue, encodeShared } from './state/record-codec.ts';

/** Result of decoding a log entry. */
export type DecodedProposal =
  | { readonly ok: true; readonly proposal: Proposal }
  /** Written in a format that this build cannot read. */
  | { readonly ok: false; readonly reason: 'unsupportedFormat'; readonly format: number; readonly message: string }
  /** Not a valid proposal. n3x never writes one, but all hosts must treat a committed one in the same way. */
  | { readonly ok: false; readonly reason: 'malformed'; readonly message: string };

/** The schema of proposals for each type of command that has occurred, so that only the frequent ones are compiled. */
const SCHEMAS = new Map<unknown, z.ZodType<Proposal>>();

/**
 * Returns the schema of proposals with this type of command. The first time, and for an unknown type, it returns the
 * general schema.
 */
function schemaFor(command: unknown): z.ZodType<Proposal> {
  const type = isObjectOrList(command) ? command['type'] : undefined;
  const known = SCHEMAS.get(type);
  if (known !== undefined) return compiled(known);
  const option = commandSchema.options.find(({ shape }) => shape.type.value === type);
  if (option !== undefined) SCHEMAS.set(type, proposalSchema.extend({ command: option }));
  return proposalSchema;
}

/** Encodes a proposal. `format` is 1 to 255. */
export function encodeProposal(proposal: Proposal): Uint8Array {
  const { format, atMs, by, command, requestId } = proposal;
  const body = encodeShared(inOrder({ atMs, by, command, requestId }));
  const bytes = new Uint8Array(body.length + 1);
  bytes[0] = format;
  bytes.set(body, 1);
  return bytes;
}

/** Decodes a log entry and validates it. `formats` are the formats that this build reads. Never throws. */
export function decodeProposal(bytes: Uint8Array, formats: FormatRange = COMMAND_FORMATS): DecodedProposal {
  const format = bytes[0];
  if (format === undefined || format === 0) return { ok: false, reason: 'malformed', message: 'no format byte' };
  if (!readsEntry(formats, format)) {
    const message = `command format ${format}; this build reads ${FIRST_ENTRY_FORMAT} to ${formats[1]}`;
    return { ok: false, reason: 'unsupportedFormat', format, message };
  }
  let body: unknown;
  try {
    body = decodeValue(bytes.subarray(1));
  } catch (error) {
    return { ok: false, reason: 'malformed', message: describeError(error) };
  }
  if (!isObjectOrList(body) || Array.isArray(body)) {
    return { ok: false, reason: 'malformed', message: 'not a map' };
  }
  const parsed = schemaFor(body['command']).safeParse(Object.assign(body, { format }));
  if (parsed.success) {
    const { command } = parsed.data;
    // An older build with that format skips commands and fields that it does not know, so this build must skip them
    // too.
    if (!existsInFormat(format, command)) {
      return { ok: false, reason: 'malformed', message: `${command.type} is not a command of format ${format}` };
    }
    const [newer] = newerFields(format, command);
    if (newer === undefined) return { ok: true, proposal: parsed.data };
    const field = newer.path.join('.');
    return { ok: false, reason: 'malformed', message: `${command.type} has no ${field} in format ${format}` };
  }
  const issue = parsed.error.issues[0];
  const where = issue === undefined ? '' : `${issue.path.join('.')}: ${issue.message}`;
  return { ok: false, reason: 'malformed', message: where };
}
