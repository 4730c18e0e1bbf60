/** The unit files of a system, as NixOS generates them from its configuration. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Base, BuildSettings, Fault } from './settings.ts';

const DEBIAN = '/usr/lib/systemd/system';
/** Units of packages that every NixOS has in /etc. It leaves their files as they are, and adds its settings as drop-ins. */
const FROM_PACKAGES = [
  ...['multi-user.target', 'timers.target', 'sockets.target', 'local-fs.target'],
  ...['systemd-networkd.service', 'systemd-logind.service', 'dbus.service', 'dbus.socket'],
];
const MISSING: { readonly [fault in Fault]?: readonly string[] } = {
  'no-bus': ['dbus.service', 'dbus.socket'],
  'no-logind': ['systemd-logind.service'],
};

/** A service that starts with the host. */
function service(what: string, lines: string): string {
  return `[Unit]\nDescription=${what}\n[Service]\n${lines}\n[Install]\nWantedBy=multi-user.target\n`;
}

const OF_FAULTS: { readonly [fault in Fault]?: readonly [string, string] } = {
  'hangs-after': [
    'slow-start.service',
    service('Never finishes starting', 'Type=oneshot\nTimeoutStartSec=infinity\nExecStart=/usr/bin/sleep infinity'),
  ],
  'unit-fails': ['broken.service', service('Fails', 'Type=oneshot\nExecStart=/usr/bin/false')],
  'unit-fails-later': ['leaky.service', service('Fails after a while', "ExecStart=/usr/bin/sh -c 'sleep 20; exit 1'")],
};

/** Settings that leave the host without a network. */
export const NO_NETWORK = '[Match]\nName=host0\n[Link]\nActivationPolicy=always-down\n';

/** Short text that changes with what it is made of. */
function digest(content: unknown): string {
  return createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 32);
}

/** Files below /etc that are not units. */
export function etcFiles({ etc }: Base, settings: BuildSettings): Record<string, string> {
  const { name, release, label, faults = [], fileSystems = {}, manager = {} } = settings;
  const mounts = Object.entries(fileSystems).map(
    ([path, { device, fsType, options }]) => `${device} ${path} ${fsType} ${options.join(',')} 0 0\n`,
  );
  const ofManager = Object.entries(manager).map(([key, value]) => `${key}=${value}\n`);
  const common = Object.entries(etc).map(([path, text]) => [path, text.replaceAll('@name@', name)]);
  return {
    ...Object.fromEntries(common),
    fstab: mounts.join(''),
    'systemd/system.conf': [etc['systemd/system.conf'], ...ofManager].join(''),
    'os-release': `NAME=NixOS\nID=nixos\nVERSION_ID="${release}"\nBUILD_ID="${label}"\nPRETTY_NAME="NixOS ${release}"\n`,
    ...(faults.includes('no-network') ? { 'systemd/network/05-host0.network': NO_NETWORK } : {}),
    ...settings.etc,
  };
}

/** Unit files by their path below /etc/systemd/system. */
export function unitFiles(base: Base, settings: BuildSettings): Record<string, string> {
  const { name, faults = [] } = settings;
  const etc = etcFiles(base, settings);
  const units: Record<string, string> = {
    'sysinit-reactivation.target': '[Unit]\nDescription=Starts again what comes before sysinit.target\n',
    'local-fs.target.d/overrides.conf': '[Unit]\nX-StopOnReconfiguration=true\n',
    'dbus.service.d/overrides.conf': '[Service]\nX-ReloadIfChanged=true\n',
    'systemd-logind.service.d/overrides.conf': '[Service]\nX-ReloadIfChanged=true\n',
    // It waits for somebody at the console, which containers lack.
    'emergency.service.d/overrides.conf':
      '[Service]\nExecStart=\nExecStart=/usr/bin/sleep infinity\nStandardInput=null\nStandardOutput=journal\n',
  };
  for (const unit of FROM_PACKAGES) units[unit] = readFileSync(`${DEBIAN}/${unit}`, 'utf8');
  for (const [unit, text] of Object.entries(base.units)) units[unit] = text.replaceAll('@name@', name);

  const network = Object.entries(etc).filter(([path]) => path.startsWith('systemd/network/'));
  units['systemd-networkd.service.d/overrides.conf'] =
    `[Unit]\nX-Restart-Triggers=${digest(network)}\n[Service]\nX-StopIfChanged=false\n`;
  // As nix/module.nix has it.
  units['n3xd.service'] +=
    `\n[Unit]\nX-Reload-Triggers=${digest(etc['n3x/n3xd.toml'])}\n[Service]\nX-StopIfChanged=false\n`;
  if (faults.includes('daemon-fails')) units['n3xd.service'] += 'ExecStart=\nExecStart=/usr/bin/false\n';

  for (const fault of faults) {
    const [unit, text] = OF_FAULTS[fault] ?? [];
    if (unit !== undefined && text !== undefined) units[unit] = text;
  }
  for (const [unit, text] of Object.entries(settings.units ?? {})) {
    if (text === null) delete units[unit];
    else units[unit] = text;
  }
  if (faults.includes('no-daemon')) delete units['n3xd.service'];
  for (const unit of maskedUnits(settings)) {
    delete units[unit];
    delete units[`${unit}.d/overrides.conf`];
  }
  return units;
}

/** Units that a system lacks. They are masked, or systemd would find them in Debian's directory. */
export function maskedUnits({ faults = [] }: BuildSettings): string[] {
  return faults.flatMap((fault) => MISSING[fault] ?? []);
}

/** What `[Install]` asks for, as links by their path below /etc/systemd/system. NixOS makes them when it builds the system. */
export function installLinks(units: Readonly<Record<string, string>>): Record<string, string> {
  const links: Record<string, string> = {};
  for (const [file, text] of Object.entries(units)) {
    const unit = file.replace(/\.d\/.*/, '');
    for (const [, key, targets] of text.matchAll(/^(WantedBy|RequiredBy)=(.*)$/gm)) {
      const folder = key === 'WantedBy' ? 'wants' : 'requires';
      for (const target of (targets ?? '').split(' ').filter((one) => one !== '')) {
        links[`${target}.${folder}/${unit}`] = `../${unit}`;
      }
    }
  }
  return links;
}
