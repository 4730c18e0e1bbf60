/**
 * The first frame in each direction of a peer stream. It names the sender, its cluster and its version. A host that
 * refuses the stream sends the reason instead of its own hello, and closes the stream.
 */
import { Packr } from 'msgpackr';
import type { NodeId } from '../raft/types.ts';
import { PayloadReader } from './reader.ts';
import { WireError } from './wire-error.ts';

/** Longest payload of a hello, in bytes. */
export const MAX_HELLO_BYTES = 512;

/** How a host introduces itself. */
export interface Hello {
  readonly type: 'hello';
  /** The sender's `WIRE_VERSION`. */
  readonly version: number;
  /** 32 hex digits. */
  readonly clusterId: string;
  readonly hostId: NodeId;
}

/**
 * Why a host refuses a stream. The order is the code on the wire.
 * - `superseded`: the other host's cluster was recovered or restored, and continues under the id that this host uses.
 * - `notKnownYet`: the other host has joined more recently than this host's state shows.
 */
export const REFUSALS = ['version', 'wrongCluster', 'unknownMember', 'wrongHost', 'superseded', 'notKnownYet'] as const;

/** Why a host refuses a stream. */
export type RefusalReason = (typeof REFUSALS)[number];

/** The answer of a host that refuses a stream. */
export interface Refusal {
  readonly type: 'refusal';
  readonly reason: RefusalReason;
  /** Version of the refusing host. */
  readonly version: number;
}

/** Marks the start of a peer stream, so that anything else is detected immediately. */
const MAGIC = 'n3x';

const PACKER = new Packr({ useRecords: false, moreTypes: false });

/** Encodes a hello or a refusal. */
export function encodeHello(hello: Hello | Refusal): Uint8Array {
  return PACKER.pack(
    hello.type === 'hello'
      ? [MAGIC, hello.version, true, hello.clusterId, hello.hostId]
      : [MAGIC, hello.version, false, REFUSALS.indexOf(hello.reason)],
  );
}

/**
 * Decodes a hello or refusal. If its version is not `version`, only the version is read, because the rest may have
 * another format. Throws {@link WireError} and nothing else.
 */
export function decodeHello(payload: Uint8Array, version: number): Hello | Refusal {
  const reader = new PayloadReader(payload);
  const fields = reader.arrayLength(16);
  if (fields < 3 || reader.string(8) !== MAGIC) throw new WireError('malformed', 'not a hello');
  const peerVersion = reader.uint();
  if (peerVersion !== version) return { type: 'refusal', reason: 'version', version: peerVersion };
  // The third field is true for a hello, and false for a refusal.
  if (reader.bool()) {
    if (fields !== 5) throw new WireError('malformed', `a hello has ${fields} fields`);
    const clusterId = reader.string(64);
    const hostId = reader.positive();
    reader.end();
    return { type: 'hello', version: peerVersion, clusterId, hostId };
  }
  if (fields !== 4) throw new WireError('malformed', `a refusal has ${fields} fields`);
  const reason = REFUSALS[reader.uint()];
  reader.end();
  if (reason === undefined) throw new WireError('outOfRange', 'a refusal has an unknown reason');
  return { type: 'refusal', reason, version: peerVersion };
}

/** A frame that requests a {@link PONG}. No message is this short. */
export const PING: Uint8Array = Uint8Array.of(1);

/** The answer to {@link PING}. It confirms that everything sent before has arrived. */
export const PONG: Uint8Array = Uint8Array.of(2);

/** Whether `payload` is the one-byte frame `which`. */
export function isControlFrame(payload: Uint8Array, which: Uint8Array): boolean {
  return payload.length === 1 && payload[0] === which[0];
}
