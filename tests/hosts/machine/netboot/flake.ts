/** The flake with the installer and the class `edge`, and the kernel that both boot. */
import { appendFile, cp, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { BASE_FILE, makeNixos, offered } from '../../../nixos/configuration.ts';
import type { Settings } from '../../../nixos/settings.ts';
import { CHECKOUT, type Files, makeRoot, NETWORK_FILE, PACKAGE, unitFiles } from '../../host-root.ts';
import type { Lab } from '../../lab.ts';
import { MICROVM_UNITS } from '../../microvm-units.ts';
import { NIX_UNITS, n3xdConfiguration, n3xdUnits } from '../../n3xd-unit.ts';
import { must } from '../../run-command.ts';
import { machineFiles } from '../machine.ts';
import { finishRoot } from '../make-disk.ts';

const DOUBLE = 'tests/nixos/provision';
const ON_HOST = `${PACKAGE}/lib/n3x/${DOUBLE}`;
/** Where hosts have the flake. */
export const FLAKE = 'path:/srv/infra';
/** For all hosts. An emulated n3xd spends most of its time on the usual heartbeats. */
export const SLOW_RAFT = '[raft]\ntick_ms = 500\n';

/** As nix/provision/installer.nix has it. */
const INSTALLER = `[Unit]
Wants=network-online.target
After=network-online.target systemd-networkd-wait-online.service
[Service]
Environment=HOME=/root PATH=${ON_HOST}:/usr/sbin:/usr/bin
ExecStart=${PACKAGE}/bin/n3xd installer
StandardOutput=journal+console
Restart=on-failure
RestartSec=10
[Install]
WantedBy=multi-user.target
`;
/** As nix/provision/netboot-host.nix has it. */
const REGISTER = `[Unit]
DefaultDependencies=no
ConditionPathExists=/nix/store/nix-path-registration
After=local-fs.target
Before=sysinit.target n3x-rollout-boot.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'nix-store --register-validity </nix/store/nix-path-registration'
ExecStart=/bin/sh -c 'cd /nix/var/nix/profiles; [ system-profiles/n3xtrial -ef /run/current-system ] || nix-env -p ./system --set /run/current-system'
[Install]
WantedBy=sysinit.target
`;

/** Gives the boot servers a kernel and an initrd. Returns the text of the flake's `base.json`. */
export async function prepareFlake({ place: { directory }, hosts }: Lab): Promise<string> {
  const root = join(directory, 'class');
  const units = {
    ...MICROVM_UNITS,
    ...NIX_UNITS,
    ...(await n3xdUnits(CHECKOUT)),
    'register-nix-paths.service': REGISTER,
    'microvm@.service.d/guest.conf': '[Service]\nEnvironment=N3X_GUEST_MODULES=/lib/modules/%v\n',
  };
  const nameless = Object.entries(n3xdConfiguration('', SLOW_RAFT)).map(([path, text]) => [
    path,
    text.replace(/^name.*/, ''),
  ]);
  const files = {
    ...unitFiles(units),
    ...(await machineFiles(directory)),
    ...Object.fromEntries(nameless),
    [NETWORK_FILE]:
      '[Match]\nName=host0\n[Network]\nDHCP=ipv4\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n[DHCPv4]\nUseHostname=no\n',
  };
  const enabled = ['microvms.target', 'nix-daemon.socket', 'systemd-networkd.service', 'lab-access.service'];
  await mkdir(root);
  await makeRoot(root, { name: 'nixos', address: '127.0.0.2', machineId: 'e'.repeat(32) }, files, enabled);
  await finishRoot(root);
  // Debian's Nix is too old for the option fsync-store-paths, on which the installer relies.
  await appendFile(join(root, 'etc/nix/nix.conf'), 'sync-before-registering = true\n');
  const kernelParams = ['console=ttyS0', 'loglevel=4', 'mitigations=off', 'no_timer_check', 'net.ifnames=0', 'panic=1'];
  // With fixed addresses, QEMU translates each library only once.
  kernelParams.push(
    'norandmaps',
    'init_on_alloc=0',
    'cryptomgr.notests',
    'systemd.show_status=error',
    'systemd.gpt_auto=no',
  );
  await makeNixos(root, 'nixos', { kernel: '/opt/kernel', initrd: '/opt/initrd', kernelParams });
  // A second archive in an initrd replaces files of the first.
  const append = 'tar -cf root.tar -C class .; cp "$0" init; ls init root.tar | busybox cpio -o -H newc >>initrd';
  await must(['env', `--chdir=${directory}`, 'sh', '-ec', append, join(CHECKOUT, DOUBLE, 'init.sh')]);
  for (const { name } of hosts) {
    for (const file of ['kernel', 'initrd']) await cp(join(directory, file), join(directory, name, 'opt', file));
  }
  return readFile(join(root, BASE_FILE), 'utf8');
}

/** The files of the flake, by their paths on a host. `N3X_DISKO` may name a folder with disko's own scripts. */
export async function flakeFiles(base: string, edge: Settings): Promise<Files> {
  const installer: Settings = { netboots: true, faults: ['no-daemon'], units: { 'n3x-installer.service': INSTALLER } };
  const files = await offered('infra', base, { installer, edge });
  files['srv/infra/flake.nix'] = await readFile(join(CHECKOUT, DOUBLE, 'flake.nix'), 'utf8');
  const disko = process.env['N3X_DISKO'];
  for (const name of ['xfs-wipe', 'xfs-mount', 'netboot-wipe', 'netboot-mount']) {
    files[`srv/infra/${name}`] = disko
      ? await readFile(join(disko, name), 'utf8')
      : `#!/bin/sh\nexec ${ON_HOST}/lay-out.sh ${name.replace('-', ' ')}\n`;
  }
  return files;
}
