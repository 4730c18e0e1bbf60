/** Schema for ssh public keys. Separate from `ssh-key.ts`, because n3xctl loads no schemas. */
import { z } from 'zod';
import { SSH_KEY } from './ssh-key.ts';

/** A public key on one line, without options. */
export const sshKeySchema = z
  .string()
  .max(4096)
  .regex(SSH_KEY, 'a public key is one line like "ssh-ed25519 AAAA... comment"');
