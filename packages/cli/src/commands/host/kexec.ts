/** Starts the installer on a machine that runs another Linux, with the user's own ssh and its checks of host keys. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Discovery } from '@n3x/core/api/netboot-routes';
import { describeError } from '@n3x/core/base/errors';
import { type ImageHolder, storeHashOf } from '@n3x/core/model/netboot/boot-image';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';

/**
 * Runs as root on that machine: downloads the installer, checks it, and starts it with kexec. The checksums come over
 * ssh, so nobody on the network can replace the files. {@link bootIntoInstaller} sets its variables.
 */
const SCRIPT = `
set -eu
PATH=$PATH:/usr/sbin:/sbin
fail() { echo "$1" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail 'this needs root: write ssh://root@MACHINE'
[ "$(uname -m)-linux" = "$system" ] || fail "the installer is for $system: name another with --installer"
[ ! -S /run/n3x/n3xd.sock ] || fail 'n3xd runs there: let it leave its cluster, and stop it first'
command -v kexec >/dev/null || fail 'kexec is missing there: install kexec-tools'
command -v systemd-run >/dev/null || fail 'it has no systemd to shut it down: boot it from the network or from a USB stick'
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
for file in kernel initrd; do
  if command -v curl >/dev/null; then curl -fsS --noproxy '*' -o $file "$url/$file"; else wget -q -O $file "$url/$file"; fi ||
    fail "it cannot download $url/$file"
done
printf '%s  kernel\\n%s  initrd\\n' "$kernel" "$initrd" | sha256sum -c >/dev/null || fail 'the download has a wrong checksum'
load() { kexec "$1" --load kernel --initrd=initrd --command-line="$params" 2>>said; }
load --kexec-syscall || load --kexec-file-syscall || fail "$(head -n 1 said): turn Secure Boot off, or boot it from the network"
systemd-run --quiet --on-active=2 --timer-property=AccuracySec=1 systemctl kexec
`;

/** A machine, with the arguments for ssh. */
export interface SshTarget {
  readonly host: string;
  readonly words: readonly string[];
}

/** Reads `ssh://[USER@]HOST[:PORT]`. */
export function sshTarget(text: string): SshTarget {
  const [, user, name, address, port] =
    /^ssh:\/\/(?:(\w[\w.-]*)@)?(?:(\w[\w.-]*)|\[([\da-f:]+)\])(?::(\d{1,5}))?\/?$/i.exec(text) ?? [];
  const host = name ?? address;
  if (host === undefined) throw new UsageError(`"${text}" is not an ssh URL: write it like ssh://root@oldbox`);
  return { host, words: [...(user ? ['-l', user] : []), ...(port ? ['-p', port] : []), '--', host] };
}

/** Resolves when the machine has loaded the installer, and is about to shut down. */
export async function bootIntoInstaller(
  { terminal }: Context,
  { host, words }: SshTarget,
  { built, url }: ImageHolder,
  servers: Discovery['servers'],
): Promise<void> {
  const kernelParams = [
    built?.params,
    ...servers.slice(0, 3).flatMap(({ addresses }) => addresses.map((one) => `n3x.server=${one}`)),
  ];
  const scriptVariables = {
    system: built?.system,
    ...built?.sha256,
    url: `${url}/images/${storeHashOf(built?.path ?? '')}`,
    params: kernelParams.join(' '),
  };
  const assignments = Object.entries(scriptVariables).map(
    ([name, value = '']) => `${name}='${value.replaceAll("'", "'\\''")}'\n`,
  );
  const ssh = spawn('ssh', ['-T', ...words, 'sh'], {
    env: terminal.env,
    signal: terminal.interrupted,
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  let stderr = '';
  ssh.stderr.on('data', (chunk) => (stderr = `${stderr}${chunk}`.slice(-2_048)));
  // The braces make the shell read the whole script before it runs any of it. Write errors are ignored: if ssh ends
  // early, its exit code shows that.
  ssh.stdin.on('error', () => undefined).end(`${assignments.join('')}{${SCRIPT}} </dev/null\n`);
  const [code] = await once(ssh, 'close').catch((error: unknown) => {
    stderr = describeError(error);
    return [];
  });
  if (code !== 0)
    throw new CommandFailure(
      'N3X_DRIVER',
      `${host} did not start the installer: ${printable(stderr.trim().split('\n').at(-1) ?? '')}`,
    );
}
