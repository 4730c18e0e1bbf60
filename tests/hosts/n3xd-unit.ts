/** n3xd's unit as users get it: `nix/service.nix`, evaluated with Nix alone. */
import { join } from 'node:path';
import { type Files, PACKAGE } from './host-root.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';
import { run } from './run-command.ts';

/** As the NixOS module calls it for a host with microvm.nix's host module. */
const ARGUMENTS = `n3x = "${PACKAGE}"; separateUnits = true; environment.NIX_REMOTE = "daemon"; mounts = [ "${STATE_DIRECTORY}" ]; path = [ "/run/current-system/sw" "/usr" ]; rolloutBoot = "${PACKAGE}/lib/n3x/nix/rollout-boot.sh";`;

/** The daemon of Nix, through which users build who may not write to the store. */
export const NIX_UNITS: Files = {
  'nix-daemon.socket': '[Socket]\nListenStream=/nix/var/nix/daemon-socket/socket\n',
  'nix-daemon.service': '[Service]\nExecStart=/usr/bin/nix-daemon --daemon\nKillMode=process\n',
};

/** The unit files by their names, including those for NixOS. `more` has further arguments of service.nix. */
export async function n3xdUnits(checkout: string, more = ''): Promise<Files> {
  const expression = `with import ${join(checkout, 'nix/service.nix')} { ${ARGUMENTS} ${more} }; files // nixosFiles`;
  const evaluated = await run(['nix-instantiate', '--eval', '--strict', '--json', '-E', expression]);
  if (evaluated.code !== 0) throw new Error(`nix/service.nix cannot be evaluated: ${evaluated.stderr}`);
  return JSON.parse(evaluated.stdout) as Files;
}

/** n3xd's configuration on a host. It builds VMs from a stand-in for nixpkgs and microvm.nix, which are far away. */
export function n3xdConfiguration(name: string, extra: string): Files {
  const guest = `path:${PACKAGE}/lib/n3x/examples/tiny-guest`;
  return {
    'etc/n3x/n3xd.toml': `name = "${name}"
${extra}
[nix]
user = "n3x-nix"
nixpkgs = "${guest}"
microvm = "${guest}"
`,
  };
}
