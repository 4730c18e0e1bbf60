/**
 * The files of libraries on whose internals n3x's own streams rely: see docs/internals/decisions/own-streams.md. No version
 * number promises that they stay as they are.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { findPackageJSON } from 'node:module';
import { dirname, join } from 'node:path';

/** For each library, the start of the SHA-256 of its files in `dist/src`. */
export type Digests = Readonly<Record<string, Readonly<Record<string, string>>>>;

const REVIEWED: Digests = {
  '@chainsafe/libp2p-noise': {
    'noise.js': '31babd8194e7',
    'performHandshake.js': '7aeb3fed34d8',
    'utils.js': '8f07c6f84ee8',
  },
  '@libp2p/tcp': { 'socket-to-conn.js': '59243626b85b' },
  '@libp2p/utils': {
    'abstract-message-stream.js': 'b4c95e6e7a2f',
    'abstract-stream.js': '4e6d07cc76f6',
    'abstract-stream-muxer.js': '5a70ec1c370d',
  },
};

const AGENT = new URL('../packages/agent/package.json', import.meta.url);

/** Throws if an installed file differs from its reviewed version. */
export function checkLibraryInternals(reviewed = REVIEWED): void {
  for (const [library, files] of Object.entries(reviewed)) {
    const folder = join(dirname(findPackageJSON(library, AGENT) ?? ''), 'dist/src');
    for (const [file, expected] of Object.entries(files)) {
      const content = readFileSync(join(folder, file));
      const digest = createHash('sha256').update(content).digest('hex').slice(0, 12);
      if (digest === expected) continue;
      throw new Error(
        `${file} of ${library} has changed: compare it with noise.ts, secure-stream.ts and yamux*.ts in packages/agent/src/transport, run their tests, and put ${digest} into scripts/library-internals.ts`,
      );
    }
  }
}
