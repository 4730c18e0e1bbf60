/** Deploys hosts of the lab that have the double of NixOS, and guests in their `microvm.vms`. */
import type { Settings } from '../../nixos/settings.ts';
import type { Host } from '../host.ts';
import { PACKAGE } from '../host-root.ts';
import type { Lab } from '../lab.ts';
import { lines } from '../microvm-source.ts';
import { MICROVM_UNITS, STATE_DIRECTORY } from '../microvm-units.ts';
import { n3xdConfiguration } from '../n3xd-unit.ts';
import { STEP_MS } from '../own-data/wiki.ts';
import type { Run } from '../run-command.ts';

/** An entry of `microvm.vms`. */
interface Block {
  readonly version: number;
  readonly size?: number;
  readonly restartIfChanged?: boolean;
  /** Whether its runner ends at once. */
  readonly fails?: boolean;
  /** Options of `microvm` that replace the usual ones. */
  readonly microvm?: object;
}

/** A host's configuration. */
export interface Deployed {
  /** `none`: it lacks n3x's module. `enable` and `manageMicrovms` are the options that it has. */
  readonly n3x: 'none' | 'enable' | 'manageMicrovms';
  readonly blocks: Readonly<Record<string, Block>>;
  readonly collection?: object;
  /** Whether it forms its own cluster. */
  readonly init?: boolean;
}

type Lines = Parameters<typeof lines>[0];
interface Made {
  readonly file: string;
  readonly deploy: { wants: string[]; after: string[]; unitConfig: Lines; serviceConfig: Lines };
  readonly guarded: readonly string[];
  readonly startGuard: Lines;
  readonly guests: Readonly<Record<string, { runner: string; unitConfig: Lines; preStart: string }>>;
}

const HELPERS = ['microvm-tap-interfaces', 'microvm-pci-devices', 'microvm-virtiofsd'];

const asNixos = (settings: Lines) =>
  Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, String(value)]));

/** The units that microvm.nix gives a block, and with `guard` what n3x's module adds. */
function microvmUnits(name: string, runner: string, guard?: Lines): Record<string, string> {
  const before = ['microvm', 'microvm-set-booted', ...HELPERS].map((unit) => `${unit}@${name}.service`);
  const directory = `${STATE_DIRECTORY}/${name}`;
  const install = `mkdir -p ${directory}; cd ${directory}; ln -sTf ${runner} current; chown -h microvm:kvm . current`;
  return {
    [`install-microvm-${name}.service`]: `[Unit]
${lines({ Before: before, PartOf: `microvm@${name}.service`, ...guard })}[Service]
Type=oneshot
${guard ? `ExecStartPre=/bin/sh -e /etc/n3x/guard-${name}\n` : ''}ExecStart=/bin/sh -ec '${install}'
[Install]
WantedBy=microvms.target
`,
    [`microvm@${name}.service.d/overrides.conf`]: `[Unit]\nX-Restart-Triggers=${runner}\n[Service]\nX-RestartIfChanged=true\n`,
    ...Object.fromEntries(HELPERS.map((unit) => [`${unit}@${name}.service.d/overrides.conf`, '[Service]\n'])),
  };
}

/** What nix/adopted-vms.nix leaves of them. */
function handedOverUnits(name: string): Record<string, string> {
  const text = '[Unit]\nX-StopOnRemoval=false\n[Service]\nX-RestartIfChanged=false\n';
  return {
    [`install-microvm-${name}.service`]: '[Unit]\nX-LeftToN3x=true\n[Service]\nType=oneshot\nExecStart=/bin/true\n',
    ...Object.fromEntries(['microvm', ...HELPERS].map((unit) => [`${unit}@${name}.service.d/overrides.conf`, text])),
  };
}

function settingsOf(
  host: Host,
  { n3x, init }: Deployed,
  { file, deploy, guarded, startGuard, guests }: Made,
): Settings {
  const entries = Object.entries(guests);
  const hasModule = n3x !== 'none';
  const hands = n3x === 'manageMicrovms';
  const units: Record<string, string> = {};
  for (const [name, { runner, unitConfig }] of entries)
    Object.assign(
      units,
      hands ? handedOverUnits(name) : microvmUnits(name, runner, hasModule ? asNixos(unitConfig) : undefined),
    );
  for (const unit of hasModule ? guarded : []) units[`${unit}.service.d/guard.conf`] = `[Unit]\n${lines(startGuard)}`;
  if (hands) {
    const { wants, after, unitConfig, serviceConfig } = deploy;
    units['n3x-deploy.service'] =
      `[Unit]\n${lines({ Wants: wants, After: after, ...unitConfig })}[Service]\n${lines(serviceConfig)}[Install]\nWantedBy=multi-user.target\n`;
  } else {
    const wants = lines({ Wants: entries.map(([name]) => `microvm@${name}.service`) });
    units['microvms.target'] = `${MICROVM_UNITS['microvms.target']}[Unit]\n${wants}`;
  }
  const etc = {
    'n3x/n3xd.toml': Object.values(n3xdConfiguration(host.name, init ? '[cluster]\ninit = true' : '')).join(''),
    ...Object.fromEntries(entries.map(([name, { preStart }]) => [`n3x/guard-${name}`, preStart])),
    ...(hands && { 'n3x/deploy.json': file }),
  };
  return { units, etc, faults: hasModule ? [] : ['no-daemon'] };
}

/** Builds the guests of a configuration on a host. Returns the configuration in the terms of the double. */
export async function prepare(host: Host, deployed: Deployed): Promise<Settings> {
  const settings = JSON.stringify({ collection: {}, ...deployed, n3x: PACKAGE });
  const nix = [`${PACKAGE}/lib/n3x/tests/hosts/deploys/host.nix`, '--argstr', 'settings', settings];
  const limit = { timeoutMs: STEP_MS };
  await host.must(['nix-build', '--no-out-link', ...nix, '-A', 'runners'], limit);
  const evaluate = ['nix-instantiate', '--eval', '--strict', '--json', '--read-write-mode'] as const;
  const made: Made = JSON.parse(await host.must([...evaluate, ...nix, '-A', 'made'], limit));
  // microvm.nix makes the folders of shares with tmpfiles.
  for (const name of Object.keys(deployed.blocks))
    await host.must([
      'install',
      '-d',
      '-o',
      'microvm',
      '-g',
      'kvm',
      '-m',
      '775',
      ...['', '/persist'].map((below) => `${STATE_DIRECTORY}/${name}${below}`),
    ]);
  return settingsOf(host, deployed, made);
}

/** Builds a configuration on a host, and switches to it. */
export async function deploy(lab: Lab, host: Host, deployed: Deployed): Promise<Run> {
  const flake = await lab.configuration('deployed', await prepare(host, deployed));
  return await host.run(['nixos-rebuild', 'switch', '--flake', flake], { timeoutMs: 2 * STEP_MS });
}
