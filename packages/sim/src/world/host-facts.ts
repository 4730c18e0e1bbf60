/** Facts and settings that simulated hosts report. */
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { FormatRange } from '@n3x/core/machine/format-range';
import { type HostFacts, type HostSettings, NETWORKS, NIXOS } from '@n3x/core/model/host/host';
import type { PoolAbilities } from '@n3x/core/model/volume/pool';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';

/** Facts that every simulated host reports. */
export const SIMULATED_FACTS: HostFacts = {
  system: 'x86_64-linux',
  vcpu: 16,
  memoryMib: 32_768,
  features: [NIXOS, NETWORKS],
  kernel: '6.12.0',
  n3xVersion: '0.1.0',
  commandFormats: [...COMMAND_FORMATS],
  fence: { works: true, message: 'the simulated switch' },
};

/**
 * The facts of a host whose build reads the command formats `formats`. With `snapshots`, it reports its pool.
 * With views, a pool that copies can replicate running guests.
 */
export function factsOf(formats: FormatRange, snapshots?: PoolAbilities['snapshots'], hasViews = false): HostFacts {
  const facts: HostFacts = { ...SIMULATED_FACTS, n3xVersion: `0.${formats[1]}.0`, commandFormats: [...formats] };
  if (snapshots === undefined) return facts;
  // `changes`: the pool knows what has changed since a snapshot without reading the data.
  const replicates = snapshots === 'copy' && hasViews && formats[1] >= 9 && { replicates: true as const };
  const can = { backend: 'simulated', snapshots, changes: snapshots === 'instant', ...replicates };
  return { ...facts, pools: [{ name: DEFAULT_POOL, sizeMib: 1_048_576, can }] };
}

/** Settings that every simulated host reports. */
export const SIMULATED_SETTINGS: HostSettings = {
  role: 'server',
  labels: {},
  capacity: {},
  reserve: { vcpu: 0, memoryMib: 0 },
};
