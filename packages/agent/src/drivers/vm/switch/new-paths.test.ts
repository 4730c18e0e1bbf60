import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { findClosure, removeUnpacked, sendPaths, sizeOf } from './new-paths.ts';

const NIX = { binary: 'nix', extraConfig: '', buildTimeoutMs: 60_000 };
const SYSTEM = `${'a'.repeat(32)}-nixos-system`;
const LARGE = `${'b'.repeat(32)}-large`;
const OTHER = `${'c'.repeat(32)}-other`;
const { signal } = new AbortController();

const directory = await mkdtemp(join(tmpdir(), 'n3x-paths-'));
t.teardown(() => rm(directory, { recursive: true }));
const store = join(directory, 'store');
await mkdir(join(store, SYSTEM), { recursive: true });
await writeFile(join(store, SYSTEM, 'activate'), '', { mode: 0o555 });
await symlink(`/nix/store/${LARGE}`, join(store, SYSTEM, 'large'));
await writeFile(join(store, LARGE), randomBytes(600_000), { mode: 0o444 });
await writeFile(join(store, OTHER), '');

const IMAGES: Readonly<Record<string, (image: string) => readonly string[]>> = {
  erofs: (image) => ['mkfs.erofs', '-zlz4', '--all-root', image, store],
  squashfs: (image) => ['mksquashfs', store, image, '-all-root'],
};

for (const [type, command] of Object.entries(IMAGES)) {
  await t.test(`a system that the host's store lacks comes from its ${type} image`, async (t) => {
    const storeDisk = join(directory, `disk.${type}`);
    const [program = '', ...args] = command(storeDisk);
    execFileSync(program, args);
    const closure = await findClosure(NIX, directory, { system: `/nix/store/${SYSTEM}`, storeDisk }, signal);
    t.same([...closure.names].sort(), [SYSTEM, LARGE, OTHER]);
    const missing = { ...closure, names: [SYSTEM, LARGE] };
    t.ok((await sizeOf(missing, signal)) >= 600_000);
    const parts: Buffer[] = [];
    await sendPaths(missing, async (part) => void parts.push(part), signal);
    t.equal(parts.length, 3);
    const listing = execFileSync('tar', ['-tzvf', '-'], { input: Buffer.concat(parts), encoding: 'utf8' });
    t.match(listing, /^-r-xr-xr-x 0\/0 .*\/activate$/m);
    t.match(listing, `/large -> /nix/store/${LARGE}`);
    t.notMatch(listing, OTHER);
    await t.rejects(
      sendPaths(missing, () => Promise.reject(new Error('the guest is gone')), signal),
      /the guest is gone/,
    );
    await removeUnpacked(directory);
    t.notOk((await readdir(directory)).includes('.unpacked'));
  });
}

await t.test('a path that the garbage collector has taken ends the archive with an error', async (t) => {
  const gone = { directory: store, names: [SYSTEM, 'gone'] };
  await t.rejects(
    sendPaths(gone, async () => undefined, signal),
    /cannot read the new store paths: tar: /,
  );
});
