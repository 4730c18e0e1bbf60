/** Settings that make rare situations frequent. They are not defects themselves. */
import type { LoopOptions } from '@n3x/core/loop/options';
import type { Tampering } from '../world/tampering.ts';
import type { Rewrite } from './rewrite.ts';

/** One entry per message. Updating a follower takes several messages, as with entries of megabytes. */
export const ONE_ENTRY_PER_MESSAGE: Rewrite = {
  find: 'maxSizePerMsg: 1024 * 1024',
  replace: 'maxSizePerMsg: 1',
};

/** Small pieces, so that snapshots work like large ones. */
export const SMALL_PIECES: Rewrite = {
  find: 'CHUNK_BYTES = 256 * 1024',
  replace: 'CHUNK_BYTES = 2 * 1024',
};

/** Leases without slack, which would hide bugs. Clocks must be accurate to a thousandth. */
export const TIGHT_LEASES: Rewrite = {
  find: 'clockError: 0.05, fenceMarginMs: 500 }',
  replace: 'clockError: 0.001, fenceMarginMs: 0 }',
};

/** Short logs, so that a host needs a snapshot after a short absence. */
export function shortLogs(): Tampering & { options(options: LoopOptions): LoopOptions } {
  return { options: (options) => ({ ...options, compactAfterEntries: 40, keepEntries: 25 }) };
}

/** Like {@link shortLogs}, on links that deliver each piece of a snapshot twice. */
export function doubledPieces(): Tampering {
  return {
    ...shortLogs(),
    input: (_host, input) =>
      input.type === 'received' && input.message.type === 'snapshotChunk' ? [input, input] : [input],
  };
}

/** Some builds take longer than a host may leave a guest's network wrong. */
export function slowBuilds(): Tampering {
  return {
    ports: (host, ports) => {
      host.driver.setBuildMs([200, 9_000]);
      return ports;
    },
  };
}
