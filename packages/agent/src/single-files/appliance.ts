/**
 * Boots the appliance: the small VM of libguestfs, with the disks of one backup or snapshot. Only its kernel parses
 * their file systems. It has no network and no privileges, and its writes, such as the replay of a journal, go to a
 * temporary overlay.
 */
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { chmod, chown, mkdir, mkdtemp, rm, stat } from '../base/disk.ts';
import { commandPath } from '../base/exec.ts';
import { unlessMissing } from '../base/files.ts';
import type { Owner } from '../base/owner.ts';
import type { Disk } from './disks.ts';
import { bytesOf, CommandFailed, Guestfish } from './guestfish.ts';
import { serveDisk } from './nbd-server.ts';

/** The appliance's user id, which neither distributions nor systemd assign. Image conversion uses the next id. */
const APPLIANCE_UID = 65_532;
const MEMORY_MIB = 768;

/** What an appliance needs of its host. */
export interface ApplianceHost {
  readonly name: string;
  /** The start of the paths of temporary directories. Every user must be able to reach them. */
  readonly prefix: string;
  hasKvm(): boolean;
}

/** The unprivileged user and group that run the appliance. Undefined unless n3xd is root. */
async function applianceOwner(): Promise<Owner | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const kvm = await unlessMissing(stat('/dev/kvm'));
  return { uid: APPLIANCE_UID, gid: kvm?.gid || APPLIANCE_UID };
}

function environment(host: ApplianceHost, home: string): NodeJS.ProcessEnv {
  const overrides = Object.entries(process.env).filter(([name]) => /^(?:LIBGUESTFS|SUPERMIN)_/.test(name));
  return {
    // Debian builds the appliance at its first use, and keeps it in this directory.
    LIBGUESTFS_CACHEDIR: '/var/tmp',
    LIBGUESTFS_MEMSIZE: String(MEMORY_MIB),
    ...(!host.hasKvm() && { LIBGUESTFS_BACKEND_SETTINGS: 'force_tcg' }),
    ...Object.fromEntries(overrides),
    LIBGUESTFS_BACKEND: 'direct',
    PATH: commandPath(),
    LC_ALL: 'C',
    HOME: home,
    TMPDIR: home,
    XDG_RUNTIME_DIR: home,
  };
}

/**
 * Boots an appliance, which runs until its controller is aborted. Dispose the stack after that to clean up, even if
 * this function has rejected.
 */
export async function startAppliance(
  host: ApplianceHost,
  disks: readonly Disk[],
  lifetime: AbortController,
  cleanup: AsyncDisposableStack,
): Promise<Guestfish> {
  const directory = await mkdtemp(host.prefix);
  cleanup.defer(() => rm(directory, { recursive: true, force: true }));
  const home = join(directory, 'home');
  await mkdir(home);
  const sockets: string[] = [];
  for (const disk of disks) {
    const path = join(directory, `${sockets.length}.sock`);
    await serveDisk(path, disk, lifetime.signal);
    sockets.push(path);
  }
  const user = await applianceOwner();
  for (const path of [home, ...sockets]) {
    await chmod(path, 0o700);
    if (user !== undefined) await chown(path, user.uid, user.gid);
  }
  await chmod(directory, 0o711);
  const guestfish = new Guestfish(host.name, lifetime, {
    cwd: home,
    env: environment(host, home),
    ...(user && { user }),
  });
  cleanup.defer(() => guestfish.ended);
  try {
    for (const path of sockets)
      await guestfish.ask(['add', '', 'readonly:true', 'format:raw', 'protocol:nbd', `server:unix:${bytesOf(path)}`]);
    await guestfish.ask(['config', '-sandbox', 'on,obsolete=deny,elevateprivileges=deny,spawn=deny']);
    await guestfish.ask(['run']);
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    const message = `libguestfs does not start on host ${host.name} (${error.message}): see \`n3xctl manual single-files\``;
    throw new N3xError('N3X_DRIVER', message);
  }
  return guestfish;
}
