/** What n3x does differently for some versions of QEMU. No other file looks at a version. */
import type { Qmp } from './qmp.ts';

type Version = readonly [major: number, minor: number, micro: number];

/** For each flaw: the versions that have it, each range without its end. A micro version from 50 on is not a release. */
const FLAWS = {
  /** With an I/O thread, QEMU aborts when it adds the node of a view, or when a client of its NBD server disconnects. */
  locksIoThreads: [{ from: [0, 0, 0], before: [9, 0, 0] }],
  /** QEMU may crash if the guest writes while a mirror job starts. */
  startsMirrorsUnsafely: [{ from: [0, 0, 0], before: [9, 0, 0] }],
  /** It lacks `block-job-change`. */
  fixesCopyMode: [{ from: [0, 0, 0], before: [8, 2, 0] }],
  /**
   * A mirror job whose writes go to both files aborts on zeros that cover only part of its unit (`do_sync_target_write`
   * in block/mirror.c, from the commit 7e277545b9 until 4a7b1bd18d and its backports).
   */
  abortsOnShortZeros: [
    { from: [10, 0, 50], before: [10, 1, 5] },
    { from: [10, 1, 50], before: [10, 2, 2] },
    { from: [10, 2, 50], before: [11, 0, 0] },
  ],
} as const satisfies Record<string, readonly { from: Version; before: Version }[]>;

export type Flaw = keyof typeof FLAWS;

function rank([major, minor, micro]: Version): number {
  return (major * 1_000 + minor) * 1_000 + micro;
}

export function versionHas(version: Version, flaw: Flaw): boolean {
  return FLAWS[flaw].some(({ from, before }) => rank(from) <= rank(version) && rank(version) < rank(before));
}

/** The first major version whose NBD server is safe with I/O threads, for scripts that talk to QEMU without n3xd. */
export const SAFE_NBD_MAJOR = FLAWS.locksIoThreads[0].before[0];

/** Whether a running QEMU has a flaw. */
export async function hasFlaw(control: Qmp, flaw: Flaw): Promise<boolean> {
  const { major, minor, micro } = (await control.execute('query-version')).qemu;
  return versionHas([major, minor, micro], flaw);
}
