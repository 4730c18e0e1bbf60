/** Parses the binary formats of a UEFI variable store and of a TPM's state. */

/** The vendor and name of the platform key, as they follow each other in a store (UEFI specification, 3.3). */
const PLATFORM_KEY = Buffer.from('61dfe48bca93d211aa0d00e098032b8c50004b000000', 'hex');
/**
 * The offset of a variable's state byte, backwards from its vendor GUID. The byte equals `ADDED` while the variable
 * exists.
 */
const STATE_BEFORE = 42;
const ADDED = 0x3f;
/** The header of swtpm's `file://` backend: "swtpmlin" backwards, and a table of 15 parts. */
const LINEAR_MAGIC = 'nilmptws';
const LINEAR_HEADER = 192;
/** The header of each part: two versions, its own length, flags, and the whole length. */
const BLOB_HEADER = 10;
const ENCRYPTED = 1;

/**
 * Returns the size in the header of a firmware volume. Returns undefined if the bytes are not a firmware volume, or are
 * truncated.
 */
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
 * Converts a TPM's permanent state to the format of swtpm's `file://` backend. The input is a file of that backend, or
 * a tpm2-00.permall. Returns undefined if it is neither, or is encrypted.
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
  // The table entry of the first part: offset, length and allocated size.
  state.writeUInt32LE(LINEAR_HEADER, 12);
  state.writeUInt32LE(blob.length, 16);
  state.writeUInt32LE(state.length - LINEAR_HEADER, 20);
  blob.copy(state, LINEAR_HEADER);
  return state;
}
