/**
 * A real Debian 13 with systemd, cloud-init, netplan, OpenSSH, the guest agent and PostgreSQL (`psql -U postgres`). It is a
 * raw disk of 1 GiB for virtio, boots with BIOS and UEFI, and grows its root. Making it needs root on Debian, with
 * debootstrap and a mirror. `node tests/debian/image.ts` prints its path.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { cpus, userInfo } from 'node:os';
import { join } from 'node:path';
import { withOutsideNetwork } from '../../scripts/reporting/network.ts';
import { must } from '../hosts/run-command.ts';

const SCRIPT = join(import.meta.dirname, 'image.sh');
const TINY = join(import.meta.dirname, '../../examples/tiny-image');
/** Not `XDG_CACHE_HOME`, which the runner of the tests deletes after each run. */
const CACHE = join(userInfo().homedir, '.cache/n3x-tests');

/** The processor counts, because the kernel is told its frequency. */
async function recipeDigest(): Promise<string> {
  const hash = createHash('sha256').update(cpus()[0]?.model ?? '');
  for (const file of [SCRIPT, join(TINY, 'boot-entry.sh'), join(TINY, 'modules.sh')]) hash.update(await readFile(file));
  return hash.digest('hex').slice(0, 12);
}

/** The path of the disk, which nobody may change. The first caller builds it, and others wait for that. */
export async function debianImage(): Promise<string> {
  const directory = join(CACHE, `debian-${await recipeDigest()}`);
  const disk = join(directory, 'disk.raw');
  if (existsSync(disk)) return disk;
  await mkdir(directory, { recursive: true });
  // No mount and no process outlives these namespaces.
  const apart = ['unshare', '--mount-proc', '--pid', '--uts', '--kill-child'];
  await must(withOutsideNetwork(['flock', '--no-fork', directory, ...apart, 'sh', SCRIPT, directory]), {
    timeoutMs: 3_600_000,
  });
  return disk;
}

if (import.meta.main) console.log(await debianImage());
