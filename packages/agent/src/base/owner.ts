/** Looks up the Unix user and group that VMs run as, and those of a process. */
import { readFile } from './disk.ts';

/** The user that VMs run as: microvm.nix's `microvm:kvm`, if that user and group exist. */
export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** The user and group of microvm.nix's host module, from the host's user database. Undefined when they do not exist. */
export async function findOwner(): Promise<Owner | undefined> {
  // Only root can give files away.
  if (process.getuid?.() !== 0) return undefined;
  const idIn = async (file: string, name: string) => {
    const text = await readFile(file, 'utf8');
    const line = text.split('\n').find((entry) => entry.startsWith(`${name}:`));
    return line === undefined ? undefined : Number(line.split(':')[2]);
  };
  const uid = await idIn('/etc/passwd', 'microvm');
  const gid = await idIn('/etc/group', 'kvm');
  return uid === undefined || gid === undefined ? undefined : { uid, gid };
}

/**
 * The real user and group of a process. The owner of `/proc/PID` is not reliable, because a process can make it appear
 * as root.
 */
export async function userOf(pid: number): Promise<Owner> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  return { uid: Number(/^Uid:\t(\d+)/m.exec(status)?.[1]), gid: Number(/^Gid:\t(\d+)/m.exec(status)?.[1]) };
}
