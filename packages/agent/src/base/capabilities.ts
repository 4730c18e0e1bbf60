/** The capabilities of this process, as in capabilities(7). */
import { join } from 'node:path';
import { readIfThere } from './files.ts';

const BITS = { CAP_NET_ADMIN: 12, CAP_SYS_RAWIO: 17, CAP_SYS_ADMIN: 21 } as const;

/** Whether all of these are in effect. `root` is the directory with `proc`. */
export async function hasCapabilities(names: readonly (keyof typeof BITS)[], root = '/'): Promise<boolean> {
  const status = (await readIfThere(join(root, 'proc/self/status'))) ?? '';
  const held = Number.parseInt(/^CapEff:\s*\w{8}(\w{8})$/m.exec(status)?.[1] ?? '0', 16);
  return names.every((name) => (held & (1 << BITS[name])) !== 0);
}
