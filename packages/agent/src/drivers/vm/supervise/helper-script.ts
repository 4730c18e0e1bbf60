/**
 * Adapts microvm.nix's helper scripts to this host. They give taps and devices to the user `microvm` and the group
 * `kvm`, which its host module creates. On a host without that user, VMs run as n3xd's user, so the scripts must name
 * that user instead.
 */
import { readFile } from '../../../base/disk.ts';
import type { Layout } from '../../microvm/layout.ts';

/** The command that runs a runner's helper script for the user that VMs run as. */
export async function helperCommand(script: string, owner: Layout['owner']): Promise<[string, ...string[]]> {
  const uid = process.getuid?.();
  const gid = process.getgid?.();
  if (owner !== undefined || uid === undefined || gid === undefined) return [script];
  const text = await readFile(script, 'utf8');
  const adapted = text
    .replaceAll(/\buser (['"]?)microvm\1(?=\s|$)/gm, `user ${uid}`)
    .replaceAll(/(['"]?)\bmicrovm:kvm\b\1/g, `${uid}:${gid}`);
  const interpreter = /^#! *(\S+)/.exec(text)?.[1];
  return adapted === text || interpreter === undefined ? [script] : [interpreter, '-c', adapted, script];
}
