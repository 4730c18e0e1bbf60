/** Finds out whether this host can build the guests that it would emulate. */

import { EMULATED_SYSTEM, EMULATES } from '@n3x/core/model/emulation';
import type { NixSystem } from '@n3x/core/model/names';
import { childEnvironment, exec } from '../../base/exec.ts';
import { type NixOptions, nixConfig } from '../../nix/nix-calls.ts';

/** The features of a host of `system`. NixOS adds `boot.binfmt.emulatedSystems` to Nix's `extra-platforms`. */
export async function emulationFeatures(
  system: NixSystem,
  nix: Pick<NixOptions, 'binary' | 'extraConfig'>,
): Promise<string[]> {
  if (system === EMULATED_SYSTEM) return [];
  const env = childEnvironment({ NIX_CONFIG: nixConfig(process.env['NIX_CONFIG'], nix.extraConfig) });
  // Older versions of Nix lack `config show`, and newer ones keep this name as an alias.
  const { stdout } = await exec([nix.binary, 'show-config'], { env, timeoutMs: 30_000 });
  const platforms = /^extra-platforms = (.*)$/m.exec(stdout)?.[1]?.split(' ') ?? [];
  return platforms.includes(EMULATED_SYSTEM) ? [EMULATES] : [];
}
