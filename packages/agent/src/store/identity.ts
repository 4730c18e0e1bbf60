/** Who this host is: its key and its cluster. Both are in one file, so that joining and leaving are each one rename. */

import type { PrivateKey } from '@libp2p/interface';
import { N3xError } from '@n3x/core/base/errors';
import { z } from 'zod';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile } from '../base/disk.ts';
import { hasCode } from '../base/files.ts';
import { createIdentity as createKey, identityFromBytes, identityToBytes } from '../transport/identity.ts';
import { formerKeysSchema } from '../transport/succession.ts';

const IDENTITY_MODE = 0o600;

/** What a host knows of its cluster before its state machine has applied anything. */
export const clusterMembershipSchema = z.strictObject({
  clusterId: z.string().regex(/^[0-9a-f]{32}$/),
  /** This host's id, which is its Raft node id. */
  hostId: z.int().min(1),
  /** This host's name. */
  name: z.string().min(1).max(63),
  /** The other members, as last known. */
  peers: z.array(
    z.strictObject({
      id: z.int().min(1),
      peerId: z.string().max(128),
      addresses: z.array(z.string().max(256)).max(16),
    }),
  ),
  /** Public id of the token that it joined with. Joining again with the same token is not a second join. */
  joinedWith: z.string().max(64).optional(),
});
/** What a host knows of its cluster. `peers` matches the transport's `PeerAddress`. */
export type ClusterMembership = z.infer<typeof clusterMembershipSchema>;

/** The content of `identity.json`. */
export const identitySchema = z.strictObject({
  /** The Ed25519 private key in libp2p's protobuf form, base64. */
  privateKey: z.base64().min(1),
  /** The peer id, derived from the key. For people who read the file. */
  peerId: z.string(),
  /** Absent while the host has its first key. */
  formerKeys: formerKeysSchema.optional(),
  /** The peer id of its first key, once that is replaced. The host's network links keep it as their mark. */
  firstPeerId: z.string().optional(),
  /** Hash of the TLS keys from before a change of keys that is not complete yet. */
  formerTls: z.string().optional(),
  /** Name of the database directory; `db` when absent. A host that changes its cluster gets a new one. */
  database: z
    .string()
    .regex(/^db-[0-9a-z-]{1,64}$/)
    .optional(),
  /** Absent while the host belongs to no cluster. */
  cluster: clusterMembershipSchema.optional(),
});
/** Who this host is. */
export type Identity = z.infer<typeof identitySchema>;

/** A new identity with a fresh key, in no cluster. */
export async function createIdentity(): Promise<Identity> {
  const key = await createKey();
  return { privateKey: Buffer.from(identityToBytes(key)).toString('base64'), peerId: key.peerId };
}

/** The key of an identity. Throws N3X_CORRUPT when it is not an Ed25519 key or does not match the peer id. */
export function identityKey(identity: Identity, path: string): PrivateKey {
  let cause: unknown;
  try {
    const key = identityFromBytes(Buffer.from(identity.privateKey, 'base64'));
    if (key.peerId === identity.peerId) return key.privateKey;
  } catch (error) {
    cause = error;
  }
  throw corruptIdentity(path, 'its key does not match its peer id', cause);
}

/** Reads and checks an identity. Undefined when the file is missing. Throws N3X_CORRUPT or N3X_STORAGE. */
export async function readIdentity(path: string): Promise<Identity | undefined> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (cause) {
    if (hasCode(cause, 'ENOENT')) return undefined;
    throw new N3xError('N3X_STORAGE', `cannot read ${path}`, { details: { path }, cause });
  }
  let parsed: ReturnType<typeof identitySchema.safeParse>;
  try {
    parsed = identitySchema.safeParse(JSON.parse(text));
  } catch {
    // Drop the parser's message: it may quote the file, which contains the key.
    throw corruptIdentity(path, 'it is not valid JSON');
  }
  if (!parsed.success) {
    const fields = parsed.error.issues.map((issue) => issue.path.join('.') || 'the whole').join(', ');
    throw corruptIdentity(path, `wrong: ${fields}`);
  }
  identityKey(parsed.data, path);
  return parsed.data;
}

/** Replaces the file durably; only its owner can read it. Throws N3X_STORAGE. */
export async function writeIdentity(path: string, identity: Identity): Promise<void> {
  try {
    await writeFileAtomically(path, `${JSON.stringify(identitySchema.parse(identity), null, 2)}\n`, IDENTITY_MODE);
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `cannot write ${path}`, { details: { path }, cause });
  }
}

function corruptIdentity(path: string, what: string, cause?: unknown): N3xError {
  return new N3xError(
    'N3X_CORRUPT',
    `${path} is damaged (${what}); restore it from a backup, or delete the data directory and join as a new host`,
    { details: { path }, cause },
  );
}
