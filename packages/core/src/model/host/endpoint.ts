/** The remote API of one host. */
import { z } from 'zod';

/**
 * A pin: the SHA-256 of a TLS public key (SubjectPublicKeyInfo in DER), in base64. curl's `--pinnedpubkey` uses the
 * same.
 */
export const pinSchema = z.string().regex(/^[A-Za-z0-9+/]{43}=$/, 'a pin is a SHA-256 in base64');

/** Where a host answers over TLS, and how clients recognise it. */
export const endpointSchema = z.strictObject({
  /** Like `https://192.0.2.1:7443`, the best one first. */
  urls: z.array(z.string().max(300)).max(16),
  /** Its URL at the cluster's virtual IP, if it would answer there as the leader. */
  clusterUrl: z.string().max(300).optional(),
  /** The key in use, then the key that will replace it. Empty if clients must check the certificate against their CAs. */
  pins: z.array(pinSchema).max(2),
  /** The certificates of these keys, in PEM. */
  certificates: z.string().max(8192),
});
/** Where a host answers over TLS. */
export type Endpoint = z.infer<typeof endpointSchema>;
