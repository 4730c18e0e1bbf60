/** Finds out whether this host can build guests for the processor architecture that it would have to emulate. */

import type { NixSystem } from '@n3x/core/model/names';
import { EMULATED_SYSTEM, EMULATES } from '@n3x/core/model/placement/emulation';
import { childEnvironment, type Exec, exec } from '../../base/exec.ts';
import { type NixOptions, nixConfig } from '../../nix/nix-calls.ts';

/**
 * Returns `[EMULATES]` if Nix on this host, whose own system is `system`, can also build for {@link EMULATED_SYSTEM}.
 * Otherwise the list is empty. NixOS adds `boot.binfmt.emulatedSystems` to Nix's `extra-platforms`. Rejects if Nix
 * gives no answer.
 */
export async function emulationFeatures(
  system: NixSystem,
  nix: Pick<NixOptions, 'binary' | 'extraConfig'>,
  run: Exec = exec,
): Promise<string[]> {
  if (system === EMULATED_SYSTEM) return [];
  const env = childEnvironment({ NIX_CONFIG: nixConfig(process.env['NIX_CONFIG'], nix.extraConfig) });
  // Older versions of Nix lack `config show`, and newer ones keep this name as an alias.
  const { stdout, signal } = await run([nix.binary, 'show-config'], { env, timeoutMs: 30_000 });
  if (signal !== null) throw new Error('Nix does not show its settings');
  const platforms = /^extra-platforms = (.*)$/m.exec(stdout)?.[1]?.split(' ') ?? [];
  return platforms.includes(EMULATED_SYSTEM) ? [EMULATES] : [];
}
