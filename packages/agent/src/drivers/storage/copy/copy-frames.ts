/** The frames on the streams of copies and live migrations. A frame holds one message: its kind in one byte, then its content. */
import { FRAME_HEADER_BYTES } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import type { z } from 'zod';

/** Builds a frame: its length, the byte for its kind, and the body. */
export function encodeFrame(kind: number, body: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + 1 + body.length);
  bytes.writeUInt32BE(1 + body.length, 0);
  bytes[FRAME_HEADER_BYTES] = kind;
  bytes.set(body, FRAME_HEADER_BYTES + 1);
  return bytes;
}

/** Decodes JSON. Throws {@link WireError} `malformed`. */
export function parse<T>(schema: z.ZodType<T>, body: Uint8Array): T {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
  } catch {
    throw new WireError('malformed', 'a copy message is not valid JSON');
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const where = parsed.error.issues.map(({ path }) => path.join('.')).join(', ');
  throw new WireError('malformed', `a copy message has an invalid field: ${where}`);
}
