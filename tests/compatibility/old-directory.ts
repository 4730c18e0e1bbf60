/** Checks that n3xd leaves a data directory alone whose command format it has no rules for. */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { type Host, n3xd } from '../e2e/cluster.ts';

/** By path: the hash of each file below a directory, and an empty text for everything else. */
export async function hashesOf(directory: string): Promise<Record<string, string>> {
  const hashes: Record<string, string> = {};
  if (!existsSync(directory)) return hashes;
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    hashes[path] = entry.isFile() ? hash('sha256', await readFile(path)) : '';
  }
  return hashes;
}

/** This build must name the step in one line, change no byte, and end with the code that systemd does not restart. */
export async function isRefused(t: Test, host: Host): Promise<void> {
  const before = await hashesOf(host.dataDirectory);
  const { code, stderr } = await n3xd(['--config', host.config]);
  t.equal(code, 2);
  t.match(stderr, /^n3xd: \S+ is in the old command format \d: run "n3xd recover" on this host.*\n$/);
  t.same(await hashesOf(host.dataDirectory), before, 'no byte has changed');
}
