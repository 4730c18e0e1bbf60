/**
 * Keeps microvm.nix's units from starting a guest of the host's configuration that only n3xd may start: its data is in
 * volumes, or it may run on another host by now. `nix/deploy-units.nix` has the units' side, which also holds in generations
 * without n3x.
 */
import { isPrebuilt } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { discard } from '../../base/guarded-files.ts';
import { N3X_ONLY_FILE, n3xOnlyText } from './host-units.ts';
import type { Layout } from './layout.ts';

/** Writes or removes the file. Call it before the guest runs with its present volumes, or is fenced. */
export async function markN3xOnly(layout: Layout, { name, spec, volumes = [], fenced }: DriverVm): Promise<void> {
  const { source } = spec;
  const isAtRisk = source.kind === 'flake' && (fenced || volumes.length > 0);
  const isNeeded = isAtRisk && (isPrebuilt(source) || (await layout.hasDeclared(name, source.attribute)));
  if (isNeeded === (await layout.has(name, N3X_ONLY_FILE))) return;
  if (isNeeded) await layout.writeFile(name, N3X_ONLY_FILE, n3xOnlyText(name));
  else await discard(layout.path(name, N3X_ONLY_FILE));
}
