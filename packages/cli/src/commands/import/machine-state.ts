/** Parses the binary formats of a UEFI variable store and of a TPM's state. */

/**
 * The vendor GUID and name of the platform key, which switches Secure Boot on, as they follow each other in a store
 * (UEFI specification, 3.3).
 */
const PLATFORM_KEY = Buffer.from('61dfe48bca93d211aa0d00e098032b8c50004b000000', 'hex');
/**
 * The offset of a variable's state byte, backwards from its vendor GUID. The byte equals `VAR_ADDED` while the variable
 * exists.
 */
const STATE_BYTE_OFFSET = 42;
const VAR_ADDED = 0x3f;
/**
 * swtpm calls the format of its `file://` backend linear. The header has "swtpmlin" backwards, and a table of 15 blobs.
 */
const LINEAR_MAGIC = 'nilmptws';
const LINEAR_HEADER_BYTES = 192;
/** The size of each blob's header, which has two versions, its own length, flags, and the blob's whole length. */
const BLOB_HEADER_BYTES = 10;
const ENCRYPTED_FLAG = 1;

/**
 * Returns the size in bytes of a UEFI variable store, from its firmware volume header. Returns undefined if the bytes
 * are not a firmware volume, or are truncated.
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
    if (live[at - STATE_BYTE_OFFSET] === VAR_ADDED) return true;
  }
  return false;
}

/**
 * Converts a TPM's permanent state to the format of swtpm's `file://` backend. The input is a file of that backend, or
 * a tpm2-00.permall. Returns undefined if it is neither, or is encrypted.
 */
export function linearTpmState(bytes: Buffer): Buffer | undefined {
  const isLinear = bytes.length >= LINEAR_HEADER_BYTES && bytes.toString('latin1', 0, 8) === LINEAR_MAGIC;
  const blob = isLinear ? bytes.subarray(bytes.readUInt32LE(12)).subarray(0, bytes.readUInt32LE(16)) : bytes;
  const isBlob =
    blob.length > BLOB_HEADER_BYTES &&
    blob.readUInt16BE(2) === BLOB_HEADER_BYTES &&
    blob.readUInt32BE(6) === blob.length;
  if (!isBlob || (blob.readUInt16BE(4) & ENCRYPTED_FLAG) !== 0) return undefined;
  const state = Buffer.alloc(Math.ceil((LINEAR_HEADER_BYTES + blob.length) / 4096) * 4096);
  state.write(`${LINEAR_MAGIC}\x01`, 'latin1');
  state.writeUInt16LE(LINEAR_HEADER_BYTES, 10);
  // The table entry of the first blob: offset, length and allocated size.
  state.writeUInt32LE(LINEAR_HEADER_BYTES, 12);
  state.writeUInt32LE(blob.length, 16);
  state.writeUInt32LE(state.length - LINEAR_HEADER_BYTES, 20);
  blob.copy(state, LINEAR_HEADER_BYTES);
  return state;
}
