/** Another `wiki`. It keeps a SQLite database in a share below /persist, and the same records on an image beside it. */
import { join } from 'node:path';
import { Ended, until } from '../../../e2e/until.ts';
import type { Host } from '../../host.ts';
import { consoleOn, createMicrovm, DIRECTORY, FLAKE, filesOf, giveFlake, sh } from '../wiki.ts';

/** The share and the image on a host. */
export const SHARE = '/persist/wiki';
export const IMAGE = '/persist/wiki.img';
/** The share in the guest. */
export const MOUNT_POINT = '/var/lib/wiki';

const BOOT_LINE = /records: check=(\S+) database=(\d+) count=(\d+) image=(\d+) stopped=(\d+)\./g;

/** What the guest has found at its boot, before it wrote on. */
export interface Records {
  /** The result of `PRAGMA integrity_check`. */
  readonly check: string;
  /** The highest record in the share, and the number of records there. */
  readonly database: number;
  readonly count: number;
  /** The highest record on the image. */
  readonly image: number;
  /** The highest record at the shutdown that this data has seen last; 0 if it is from a running guest. */
  readonly stopped: number;
}

/** Gives a host the flake. Its runner puts the host's sqlite3 into the guest. */
export async function givePersistFlake(host: Host): Promise<void> {
  await giveFlake(host);
  await host.write(filesOf(join(import.meta.dirname, 'flake'), FLAKE));
  await sh(
    host,
    `command -v sqlite3 || { echo 'sqlite3 is missing: apt-get install sqlite3' >&2; exit 1; }
    cd ${FLAKE}
    mv guest-init.sh tiny
    sed -i '/^keys=/i add_program /usr/bin/sqlite3 sqlite3' tiny/microvm-run.sh
    grep -q sqlite3 tiny/microvm-run.sh`,
  );
}

/** Makes and starts the microVM without n3x. The folder of its share must exist. Only root may write to /persist. */
export async function createPersistMicrovm(host: Host): Promise<void> {
  await sh(host, `truncate -s 64M ${IMAGE}; mkfs.ext4 -q ${IMAGE}; chown microvm:kvm ${IMAGE}`);
  await createMicrovm(host);
  // The share of the other wiki.
  await sh(host, `rmdir ${DIRECTORY}/persist`);
}

/** The boot line of the guest that runs on a host now; undefined before it. Throws {@link Ended} if the guest has given up. */
export async function recordsOn(host: Host): Promise<Records | undefined> {
  const text = await consoleOn(host);
  if (/failed: .*\.\r?$/m.test(text)) throw new Ended(`the guest on ${host.name} says: ${text.slice(-2_000)}`);
  const found = [...text.matchAll(BOOT_LINE)].at(-1);
  if (found === undefined) return undefined;
  const [, check = '', database, count, image, stopped] = found;
  return { check, database: Number(database), count: Number(count), image: Number(image), stopped: Number(stopped) };
}

/**
 * Waits until the host sees in the share that the guest writes, and returns a record that is on the image too. The host must
 * not open the database: it does not see the guest's locks, and would roll its journal back.
 */
export async function advanceOn(host: Host, timeoutMs: number): Promise<number> {
  let first: number | undefined;
  return until(`the guest on ${host.name} writes`, timeoutMs, async () => {
    const [, digits] = /^(\d+)\.$/.exec(await sh(host, `cat ${SHARE}/progress`)) ?? [];
    if (digits === undefined) return undefined;
    first ??= Number(digits);
    return Number(digits) > first + 2 && Number(digits);
  });
}
