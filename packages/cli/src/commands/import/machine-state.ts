/** The formats of UEFI variables and of a TPM's state. */

/** The vendor and name of the platform key, as they follow each other in a store (UEFI specification, 3.3). */
const PLATFORM_KEY = Buffer.from('61dfe48bca93d211aa0d00e098032b8c50004b000000', 'hex');
/** A variable's state is so many bytes before its vendor, and has this value while the variable exists. */
const STATE_BEFORE = 42;
const ADDED = 0x3f;
/** The header of swtpm's `file://` backend: "swtpmlin" backwards, and a table of 15 parts. */
const LINEAR_MAGIC = 'nilmptws';
const LINEAR_HEADER = 192;
/** The header of each part: two versions, its own length, flags, and the whole length. */
const BLOB_HEADER = 10;
const ENCRYPTED = 1;

/** The size that a firmware volume gives itself. Undefined if the bytes are none, or only a part of one. */
export function variablesSize(bytes: Buffer): number | undefined {
  const size = bytes.toString('latin1', 40, 44) === '_FVH' ? bytes.readUInt32LE(32) : undefined;
  return size !== undefined && size <= bytes.length ? size : undefined;
}

/** Whether a store of variables has keys for Secure Boot. */
export function hasPlatformKey(store: Buffer): boolean {
  // The second half is scratch space, with old copies.
  const live = store.subarray(0, store.length / 2);
  for (let at = live.indexOf(PLATFORM_KEY); at >= 0; at = live.indexOf(PLATFORM_KEY, at + 1)) {
    if (live[at - STATE_BEFORE] === ADDED) return true;
  }
  return false;
}

/**
 * The permanent state of a TPM for swtpm's `file://` backend, from such a file or from a tpm2-00.permall. Undefined if it
 * is neither, or is encrypted.
 */
export function linearTpmState(bytes: Buffer): Buffer | undefined {
  const isLinear = bytes.length >= LINEAR_HEADER && bytes.toString('latin1', 0, 8) === LINEAR_MAGIC;
  const blob = isLinear ? bytes.subarray(bytes.readUInt32LE(12)).subarray(0, bytes.readUInt32LE(16)) : bytes;
  const isBlob =
    blob.length > BLOB_HEADER && blob.readUInt16BE(2) === BLOB_HEADER && blob.readUInt32BE(6) === blob.length;
  if (!isBlob || (blob.readUInt16BE(4) & ENCRYPTED) !== 0) return undefined;
  const state = Buffer.alloc(Math.ceil((LINEAR_HEADER + blob.length) / 4096) * 4096);
  state.write(`${LINEAR_MAGIC}\x01`, 'latin1');
  state.writeUInt16LE(LINEAR_HEADER, 10);
  // The first part: its offset, its length, and its room.
  state.writeUInt32LE(LINEAR_HEADER, 12);
  state.writeUInt32LE(blob.length, 16);
  state.writeUInt32LE(state.length - LINEAR_HEADER, 20);
  blob.copy(state, LINEAR_HEADER);
  return state;
}
