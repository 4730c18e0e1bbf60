/** Evaluates `nix/host-network` with Nix alone, and writes the result as the files that NixOS would make of it. */
import { join } from 'node:path';
import { CHECKOUT, type Files } from '../host-root.ts';
import { run } from '../run-command.ts';

type Value = string | number | boolean | readonly string[];

/** The options of one interface. */
export type Interface = Readonly<Record<string, Value>>;

/** A value of `services.n3x.hostNetwork`. */
export interface HostNetwork {
  readonly profile: string;
  readonly links: readonly string[];
  readonly bond?: { readonly mode: string };
  readonly interfaces: Readonly<Record<string, Interface>>;
}

type Unit = Readonly<Record<string, Readonly<Record<string, Value>>>>;

/** The result for one host. With problems it has nothing else. */
export interface Plan {
  readonly problems: readonly string[];
  readonly networkd?: Readonly<Record<'links' | 'netdevs' | 'networks', Readonly<Record<string, Unit>>>>;
  readonly settings?: Readonly<Record<string, string>>;
}

/** The sections of networkd's files, by their options in NixOS. */
const SECTIONS: Readonly<Record<string, string>> = {
  matchConfig: 'Match',
  linkConfig: 'Link',
  networkConfig: 'Network',
  dhcpV4Config: 'DHCPv4',
  netdevConfig: 'NetDev',
  bondConfig: 'Bond',
  bridgeConfig: 'Bridge',
  vlanConfig: 'VLAN',
};

/** A plan for each host, from one run of Nix. */
export async function planned(hosts: readonly HostNetwork[]): Promise<Plan[]> {
  const expression = `{ hosts }: map (import ${join(CHECKOUT, 'nix/host-network')}) (builtins.fromJSON hosts)`;
  const args = ['--eval', '--strict', '--json', '-E', expression, '--argstr', 'hosts', JSON.stringify(hosts)];
  const { code, stdout, stderr } = await run(['nix-instantiate', ...args]);
  if (code !== 0) throw new Error(`nix/host-network cannot be evaluated: ${stderr}`);
  return JSON.parse(stdout) as Plan[];
}

/** The files for systemd-networkd. Throws the problems of the plan, if it has any. */
export function filesOf({ networkd, problems }: Plan): Files {
  if (networkd === undefined) throw new Error(problems.join('\n'));
  const files = (['link', 'netdev', 'network'] as const).flatMap((kind) =>
    Object.entries(networkd[`${kind}s`]).map(([name, unit]) => [`etc/systemd/network/${name}.${kind}`, textOf(unit)]),
  );
  return Object.fromEntries(files);
}

/** The table `[network]` for n3xd's configuration. */
export function tableOf({ settings = {} }: Plan): string {
  return ['[network]', ...Object.entries(settings).map(([key, value]) => `${key} = "${value}"`)].join('\n');
}

function textOf(unit: Unit): string {
  let text = '';
  for (const [option, settings] of Object.entries(unit)) {
    if (SECTIONS[option] === undefined) throw new Error(`the section of ${option} is unknown`);
    text += `[${SECTIONS[option]}]\n`;
    for (const [key, values] of Object.entries(settings)) {
      for (const value of [values].flat()) text += `${key}=${value}\n`;
    }
  }
  return text;
}
