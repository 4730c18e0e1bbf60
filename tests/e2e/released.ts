/**
 * n3xd and n3xctl of a released build, from `tests/compatibility/COMMIT/programs.tgz`. They need neither a network nor
 * Git's history.
 */
import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { type Host, type Run, run } from './cluster.ts';
import { Session } from './session.ts';

const ROOT = join(import.meta.dirname, '../..');

/** A released build. Only the last three have their programs here: `make-programs.ts` makes those of the others. */
export type Release = '66b8f75' | 'b6bebde5' | 'e5356626' | 'bbaf659e' | '5c191af5' | 'b231e4ad';

/** The release whose clusters upgrade host by host to this build. */
export const PREVIOUS_RELEASE = '5c191af5';

/** Whether the data directory of a release opens only after `n3xd recover`. */
export function needsRecover(release: Release): boolean {
  return release !== PREVIOUS_RELEASE && release !== 'b231e4ad';
}

/** The programs of a released build. */
export class ReleasedBuild {
  /** Path of its n3xd, for {@link Host.program}. */
  readonly n3xd: string;
  readonly n3xctl: string;

  private constructor(directory: string) {
    this.n3xd = join(directory, 'n3xd.mjs');
    this.n3xctl = join(directory, 'n3xctl.mjs');
  }

  /** Unpacks it into a new folder of `parent`. */
  static async unpack(release: Release, parent: string): Promise<ReleasedBuild> {
    const directory = join(parent, 'released');
    await mkdir(directory, { recursive: true });
    const archive = join(ROOT, 'tests/compatibility', release, 'programs.tgz');
    const unpacked = await run('tar', ['-xzf', archive, '-C', directory]);
    if (unpacked.code !== 0) throw new Error(`tar: ${unpacked.stderr}`);
    // The archive lacks the database, which is native code.
    await symlink(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
    return new ReleasedBuild(directory);
  }

  /** Runs its n3xctl against a host. */
  ctl(host: Host, args: readonly string[], options: { timeoutMs?: number } = {}): Promise<Run> {
    return run(process.execPath, [this.n3xctl, '--socket', host.socket, ...args], options);
  }

  /** Starts a command of its n3xctl that runs until it is told to end. */
  session(host: Host, args: readonly string[]): Session {
    return new Session(process.execPath, [this.n3xctl, '--socket', host.socket, ...args]);
  }
}
