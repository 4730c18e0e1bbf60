/** OpenSSH's client and server, joined by a pipe. Nothing listens, and no account of the machine is involved. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { tool } from '../compliance/pools/loop-disk.ts';
import { serverProgram } from '../e2e/restic/programs.ts';

/** Returns the command for `rsync --rsh`. Every host name leads to this machine. Needs root. */
export async function sshPipe(directory: string): Promise<string> {
  const file = (name: string): string => join(directory, `ssh-${name}`);
  await tool('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', file('key'));
  await writeFile(file('passwd'), `bench:x:1000:1000::${directory}:/bin/sh\n`);
  // As root, sshd needs its own account and folder in the system.
  const server = `mount --bind ${file('passwd')} /etc/passwd
exec unshare --map-user=1000 --map-group=1000 ${serverProgram('sshd')} -i -f /dev/null -h ${file('key')} \\
  -oAuthorizedKeysFile=${file('key.pub')} -oStrictModes=no`;
  await writeFile(file('server'), server);
  const settings = [
    ...['User bench', `IdentityFile ${file('key')}`, 'IdentityAgent none', 'BatchMode yes'],
    ...[`UserKnownHostsFile ${file('known')}`, 'StrictHostKeyChecking accept-new'],
    `ProxyCommand unshare --mount sh -e ${file('server')}`,
  ];
  await writeFile(file('config'), settings.join('\n'));
  return `ssh -F ${file('config')}`;
}
