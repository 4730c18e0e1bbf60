/**
 * Stores the ssh host keys of guests by the VM's uid, so that ssh does not warn about a new VM with an old name. A
 * guest with its root in memory makes new keys at each boot, so the start time is part of the alias too. This is safe,
 * because n3xd finds the guest by its process and not by a name or address.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Maximum number of lines. Each guest has one line per kind of key. */
const LINES_MAX = 512;

/** Where ssh finds the keys of one guest. */
export interface KnownGuest {
  /** The value of `HostKeyAlias`. */
  readonly alias: string;
  /** The value of `UserKnownHostsFile`. */
  readonly file: string;
}

/** Where to store the keys of a guest. Removes the keys of its earlier boots. */
export function knownGuest(
  env: Readonly<Record<string, string | undefined>>,
  uid: string,
  startedAt: string,
): KnownGuest {
  const alias = `n3x-${uid}-${startedAt}`;
  const state = env['XDG_STATE_HOME'] || (env['HOME'] && join(env['HOME'], '.local/state'));
  if (!state) return { alias, file: '/dev/null' };
  const file = join(state, 'n3x/known_guests');
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    const lines = read(file).split('\n').filter(Boolean);
    const kept = lines.filter((line) => line.startsWith(`${alias} `) || !line.startsWith(`n3x-${uid}-`));
    if (kept.length < lines.length || kept.length > LINES_MAX) {
      writeFileSync(file, `${kept.slice(-LINES_MAX).join('\n')}\n`, { mode: 0o600 });
    }
    return { alias, file };
  } catch (error) {
    // The home directory is not writable.
    if (error instanceof Error && 'code' in error) return { alias, file: '/dev/null' };
    throw error;
  }
}

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return '';
    throw error;
  }
}
