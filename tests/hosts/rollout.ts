/** Rollouts in a lab of hosts with NixOS, for tests: starts them, waits for their end, and asks the hosts how it went. */
import { until } from '../e2e/until.ts';
import type { Settings } from '../nixos/settings.ts';
import type { Host } from './host.ts';
import type { Lab } from './lab.ts';

/** Longest time for a rollout on a busy machine, in ms. */
export const ROLLOUT_MS = 900_000;
/** For rollouts that only the deadline can end. */
export const SHORT = ['--host-timeout', '30s'];

/** What hears how a rollout went and compares results: a test of tap, or a suite that is run by hand. */
export interface Judge {
  comment(text: string): void;
  same(found: unknown, wanted: unknown): unknown;
}

/** The part of a rollout that tests read. */
interface Rollout {
  readonly state: string;
  readonly message: string;
  readonly hosts: readonly { readonly host: string; readonly step: string; readonly message: string }[];
}

/** Versions of the systems that a host runs, has in its profile, and boots next; and the state of its n3xd. */
export interface HostState {
  readonly running: string;
  readonly profile: string;
  readonly boots: string;
  readonly daemon: string;
}

/** The version in the name of a system. */
export function versionOf(system: string): string {
  return system.trim().replace(/^.*-nixos-system-\w+-/, '');
}

/** The kernel options of the boot loader's default entry. */
async function bootOptions(host: Host): Promise<string> {
  const grub = await host.run(['grep', '--max-count=1', 'init=', '/boot/grub/grub.cfg']);
  if (grub.code === 0) return grub.stdout;
  const entries = JSON.parse(await host.must(['bootctl', 'list', '--json=short'])) as {
    readonly options: string;
    readonly isDefault: boolean;
  }[];
  return entries.find(({ isDefault }) => isDefault)?.options ?? '';
}

/** Asks a host itself. */
export async function stateOf(host: Host): Promise<HostState> {
  return {
    running: versionOf(await host.must(['readlink', '/run/current-system'])),
    profile: versionOf(await host.must(['readlink', '-f', '/nix/var/nix/profiles/system'])),
    boots: versionOf(/init=(\S+)\/init/.exec(await bootOptions(host))?.[1] ?? ''),
    daemon: (await host.unit('n3xd.service', ['ActiveState']))['ActiveState'] ?? '',
  };
}

/** The state of a host that has wholly taken a version. */
export function at(version: string): HostState {
  return { running: version, profile: version, boots: version, daemon: 'active' };
}

/** The rollouts of a lab. The first host starts them. */
export class Rollouts {
  readonly #lab: Lab;
  readonly #first: Host;

  constructor(lab: Lab) {
    this.#lab = lab;
    this.#first = lab.host('n1');
  }

  /** Starts a rollout with the name of the new version. Without hosts it is for all of them. */
  async start(
    version: string,
    settings: Settings,
    hosts: readonly Host[],
    options: readonly string[] = [],
  ): Promise<void> {
    const flake = await this.#lab.configuration(version, { label: version, ...settings });
    const rules = ['--name', version, '--flake', flake, '--soak', '1s', '--timeout', '120s', ...options];
    const command = ['n3xctl', 'rollout', 'start', ...rules, ...hosts.map(({ name }) => name)] as const;
    await this.#first.must(command, { timeoutMs: ROLLOUT_MS });
  }

  /** Waits until a rollout is over or paused, and gives the steps of its hosts. Aborts it when it is paused. */
  async ended(t: Judge, name: string): Promise<Record<string, string>> {
    const { state, message, hosts } = await until(`rollout ${name} is over`, ROLLOUT_MS, async () => {
      // Looks take the processor of emulated machines from what they wait for.
      if (this.#lab.place.kind === 'machine') await new Promise((resolve) => setTimeout(resolve, 15_000));
      const now = await this.#first.ask<Rollout>(`/v1/rollouts/${name}`);
      return now.state !== 'running' && now;
    });
    t.comment(`${name}: ${state}: ${message}`);
    for (const one of hosts) t.comment(`${one.host} ${one.step}: ${one.message}`);
    if (state === 'paused') await this.#first.must(['n3xctl', 'rollout', 'abort', name]);
    return Object.fromEntries(hosts.map(({ host, step }) => [host, step]));
  }

  /** Why a host has its step in a rollout. */
  async reason(name: string, host: Host): Promise<string> {
    const { hosts } = await this.#first.ask<Rollout>(`/v1/rollouts/${name}`);
    return hosts.find((one) => one.host === host.name)?.message ?? '';
  }

  /** A host takes a new system, and must return to its previous one. `meanwhile` happens after the start. */
  async mustReturn(
    t: Judge,
    host: Host,
    version: string,
    settings: Settings,
    options: readonly string[] = [],
    meanwhile: () => Promise<void> = async () => undefined,
  ): Promise<void> {
    const before = await stateOf(host);
    await this.start(version, settings, [host], options);
    await meanwhile();
    t.same(await this.ended(t, version), { [host.name]: 'returned' });
    await host.answers();
    t.same(await stateOf(host), before);
  }
}

/** Waits until a file is on a host, which a configuration makes there. */
export async function madeOn(host: Host, path: string): Promise<void> {
  await until(`${path} is on ${host.name}`, ROLLOUT_MS, async () => (await host.run(['test', '-e', path])).code === 0);
}
