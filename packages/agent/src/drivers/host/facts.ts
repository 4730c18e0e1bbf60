/** Collects what a host reports to the cluster about itself. */

import { availableParallelism, release, totalmem } from 'node:os';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type HostFacts, NETWORKS, NIXOS } from '@n3x/core/model/host/host';
import type { NixSystem } from '@n3x/core/model/names';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import type { PoolFacts } from '@n3x/core/model/volume/pool';
import { hasCapabilities } from '../../base/capabilities.ts';
import { type Exec, exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { isInMemory } from '../../base/in-memory.ts';
import { readPci } from './hardware.ts';
import { findBridgeHelper } from './io-support.ts';
import { onPath } from './qemu.ts';

const SYSTEMS: Readonly<Record<string, NixSystem>> = { x64: 'x86_64-linux', arm64: 'aarch64-linux' };
const MIB = 1_048_576;
/** Where the unit template of microvm.nix's host module is, on NixOS and elsewhere. */
const UNIT_FILES = ['/etc/systemd/system/microvm@.service', '/usr/lib/systemd/system/microvm@.service'];

/** The Nix name of this machine's system. Throws `N3X_CONFIG` on an unsupported one. */
export function nixSystem(): NixSystem {
  const system = process.platform === 'linux' ? SYSTEMS[process.arch] : undefined;
  if (system === undefined) {
    throw new N3xError(
      ERROR_CODES.config,
      `n3x needs x86_64 or aarch64 Linux; this is ${process.arch} ${process.platform}`,
    );
  }
  return system;
}

/** Whether all of these are on the daemon's PATH. */
async function hasPrograms(names: readonly string[]): Promise<boolean> {
  for (const name of names) if ((await onPath(name)) === undefined) return false;
  return true;
}

/** Facts that the daemon already has. */
export interface FactInput {
  readonly n3xVersion: string;
  /** The oldest and the newest command format that this n3xd reads. */
  readonly commandFormats: readonly [number, number];
  readonly nixBinary: string;
  /** Whether n3x can change the host's NixOS system. */
  readonly nixos: boolean;
  /** The directories whose files must survive a reboot, by their keys in the configuration. */
  readonly lasting?: ReadonlyMap<NonNullable<HostFacts['inMemory']>[number], string>;
  /** From `measurePools`. */
  readonly pools?: readonly PoolFacts[];
  readonly exec?: Exec;
  /** Features that the configuration declares, in addition to the detected ones. */
  readonly features?: readonly string[];
  /** The directory that contains `sys`. Default: `/`. */
  readonly root?: string;
}

/** Collects the facts that never change while n3xd runs. `HostProbes` adds the others. */
export async function collectFacts(input: FactInput): Promise<HostFacts> {
  const features: string[] = [];
  for (const file of UNIT_FILES) {
    if (!features.includes('microvm') && (await exists(file))) features.push('microvm');
  }
  const nix = await (input.exec ?? exec)([input.nixBinary, '--version'], { timeoutMs: 10_000 });
  // A timeout means that the machine is busy, not that Nix is missing.
  if (nix.code === 0 || nix.timedOut) features.push('nix');
  if ((await findBridgeHelper()) !== undefined) features.push('bridge-helper');
  if (await exists('/run/systemd/system')) features.push('systemd');
  if (input.nixos) features.push(NIXOS);
  const hasTools = await hasPrograms(['ip', 'bridge', 'nft', 'dnsmasq']);
  if (hasTools && (await hasCapabilities(['CAP_NET_ADMIN']))) features.push(NETWORKS);
  const pci = await readPci(input.root ?? '/');
  // PCI class 03 is a display controller.
  const gpus = pci
    .filter((one) => one.class.startsWith('03'))
    .map((one) => `${one.description} ${one.id} at ${one.address}`);
  if (gpus.length > 0) features.push('gpu');
  if (pci.some(({ group }) => group !== null)) features.push('iommu');
  const inMemory: NonNullable<HostFacts['inMemory']> = [];
  for (const [key, directory] of input.lasting ?? []) if (await isInMemory(directory)) inMemory.push(key);
  return {
    system: nixSystem(),
    vcpu: availableParallelism(),
    memoryMib: Math.floor(totalmem() / MIB),
    features: [...new Set([...features, ...(input.features ?? [])])],
    ...(gpus.length > 0 && { gpus: gpus.slice(0, 16) }),
    ...(inMemory.length > 0 && { inMemory }),
    kernel: release(),
    n3xVersion: input.n3xVersion,
    policyLanguage: POLICY_LANGUAGE,
    commandFormats: [...input.commandFormats],
    ...(input.pools === undefined ? {} : { pools: [...input.pools] }),
  };
}
