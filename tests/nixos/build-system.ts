/** Builds a system path: the program that Nix runs for `config.system.build.toplevel` of the double's flake. */
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Base, BuildSettings } from './settings.ts';
import { etcFiles, installLinks, maskedUnits, NO_NETWORK, unitFiles } from './system-units.ts';

/** A variable of the build. */
function variable(name: string): string {
  const value = process.env[name];
  if (value === undefined) throw new Error(`$${name} is missing: only Nix starts this program`);
  return value;
}

const out = variable('out');
const base = JSON.parse(readFileSync(variable('basePath'), 'utf8')) as Base;
const settings = JSON.parse(readFileSync(variable('settingsPath'), 'utf8')) as BuildSettings;
const { name, label, release, parts, faults = [] } = settings;

function put(path: string, text: string, isProgram = false): void {
  const file = join(out, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  if (isProgram) chmodSync(file, 0o755);
}

function link(path: string, target: string): void {
  const file = join(out, path);
  mkdirSync(dirname(file), { recursive: true });
  symlinkSync(target, file);
}

if (faults.includes('no-build')) {
  process.stderr.write(`error: the option "services.web.port" of ${name} is not a port\n`);
  process.exit(1);
}

for (const [part, path] of Object.entries(parts)) link(part, path);
for (const [one, path] of Object.entries(settings.specialisations ?? {})) link(`specialisation/${one}`, path);
put('nixos-version', label);
put('system', base.system);
put('configuration-name', '');
put('init-interface-version', settings.initInterface ?? 'systemd 2');
const kernelParams = ['loglevel=4', ...(base.machine?.kernelParams ?? []), ...(settings.kernelParams ?? [])];
put('kernel-params', kernelParams.join(' '));
if (release >= '26.05') put('switch-inhibitors', JSON.stringify(settings.inhibitors ?? {}));
if (settings.netboots === true) put('n3x-netboot', '');
put('lab.json', JSON.stringify({ ...settings, isMachine: base.machine !== undefined }));
put(
  'boot.json',
  JSON.stringify({
    'org.nixos.bootspec.v1': {
      init: `${out}/init`,
      initrd: parts['initrd'],
      kernel: parts['kernel'],
      kernelParams,
      label: `NixOS ${label} (Linux ${settings.kernel})`,
      system: base.system,
      toplevel: out,
    },
    'org.nixos.specialisation.v1': {},
  }),
);

const units = unitFiles(base, settings);
for (const [unit, text] of Object.entries(units)) put(`system-units/${unit}`, text);
const links = { ...base.links, ...installLinks(units), 'default.target': 'multi-user.target' };
for (const [path, target] of Object.entries(links)) {
  const isThere = !target.startsWith('../') || target.slice(3) in units;
  if (isThere && !(path in units)) link(`system-units/${path}`, target);
}
for (const unit of maskedUnits(settings)) link(`system-units/${unit}`, '/dev/null');
link('etc/systemd/system', `${out}/system-units`);
mkdirSync(join(out, 'user-units'));
for (const [unit, text] of Object.entries(settings.userUnits ?? {})) put(`user-units/${unit}`, text);
link('etc/systemd/user', `${out}/user-units`);
for (const [path, text] of Object.entries(etcFiles(base, settings))) put(`etc/${path}`, text);

const activation = [
  settings.activation ?? '',
  ...(faults.includes('hangs-before') ? ['sleep infinity'] : []),
  ...(faults.includes('activation-fails') ? ['false'] : []),
];
put(
  'activate',
  `#!/bin/bash
# Makes this the running configuration, as far as files go.
PATH=/usr/sbin:/usr/bin
status=0
trap 'status=1' ERR
umask 0022
mkdir -p /nix/var/nix/gcroots /run/nixos
ln -sfn /run/current-system /nix/var/nix/gcroots/current-system
touch /etc/NIXOS
${activation.join('\n')}
ln -sfn ${out}/etc /etc/static.new && mv -T /etc/static.new /etc/static
find /etc -lname '/etc/static/*' ! -exec test -e {} \\; -exec rm {} +
cd /etc/static/ && find . -mindepth 1 ! -type d -printf '%P\\n' | while read -r file; do
  mkdir -p "/etc/$(dirname "$file")" && ln -sfn "/etc/static/$file" "/etc/$file"
done
ln -sfn ${out} /run/current-system
exit $status
`,
  true,
);
put('dry-activate', '#!/bin/sh\n', true);

const panic = 'echo "Kernel panic - not syncing: no working init found"; sleep 2; systemctl reboot --force --force';
const beforeSystemd = {
  // The kernel of a machine panics when its first process ends.
  'no-boot': base.machine === undefined ? panic : 'exit 1',
  'hangs-at-boot': 'exec sleep infinity',
  'no-network-after-boot': `mkdir -p /run/systemd/network && echo '${NO_NETWORK}' >/run/systemd/network/05-host0.network`,
};
put(
  'init',
  `#!/bin/sh
# The first process that the kernel starts.
PATH=/usr/sbin:/usr/bin
${Object.entries(beforeSystemd)
  .filter(([fault]) => faults.some((one) => one === fault))
  .map(([, command]) => command)
  .join('\n')}
ln -sfn ${out} /run/booted-system
mkdir -p /nix/var/nix/gcroots
ln -sfn /run/booted-system /nix/var/nix/gcroots/booted-system
${out}/activate
exec /usr/lib/systemd/systemd "$@"
`,
  true,
);
put(
  'pre-switch-checks',
  `#!/bin/sh\n(\n${settings.check ?? 'true'}\n) >&2 && exit\necho "Pre-switch check 'said' failed" >&2\nexit 1\n`,
  true,
);
put(
  'bin/switch-to-configuration',
  `#!/bin/sh\nexport PRE_SWITCH_CHECK='${out}/pre-switch-checks'\nexport TOPLEVEL=${out} TOOLS=${base.tools} NODE=${base.node}\nexec ${base.tools}/switch-to-configuration.sh "$@"\n`,
  true,
);
