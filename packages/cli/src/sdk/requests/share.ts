/** Parses `--share NAME:/PATH`, which mounts a named folder of the host in the guest. */
import { UsageError } from '../errors/usage-error.ts';

/** Reads one share. Throws `UsageError`. */
export function parseShare(flag: string, text: string): { name: string; mountPoint: string } {
  if (/,|:(?:ro|rw|read-?only)$/.test(text)) {
    throw new UsageError(
      `${flag} ${JSON.stringify(text)}: a share takes no options, and each needs its own ${flag}`,
      'for a read-only share, give "n3xctl device create --folder" a read-only bind mount',
    );
  }
  const [, name, mountPoint] = /^([^:/]+):(\/[^:]*?)\/*$/.exec(text) ?? [];
  if (name !== undefined && mountPoint !== undefined) return { name, mountPoint };
  throw new UsageError(
    `${flag} ${JSON.stringify(text)}: write NAME:/PATH, like films:/media`,
    'a folder gets its name from "n3xctl device create NAME --host HOST --folder PATH"',
  );
}
