/**
 * Keeps microvm.nix's units from starting a guest of the host's configuration that only n3xd may start: its data is in
 * volumes, or it may run on another host by now. `nix/deploy-units.nix` has the units' side, which also holds in generations
 * without n3x.
 */
import { isPrebuilt } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { discard } from '../../base/guarded-files.ts';
import type { Layout } from './layout.ts';

/** The file in the VM's directory. */
export const N3X_ONLY_FILE = 'n3x-only';

/** Writes or removes the file. Call it before the guest runs with its present volumes, or is fenced. */
export async function markN3xOnly(layout: Layout, { name, spec, volumes = [], fenced }: DriverVm): Promise<void> {
  const isNeeded = isPrebuilt(spec.source) && (fenced || volumes.length > 0);
  if (isNeeded === (await layout.has(name, N3X_ONLY_FILE))) return;
  if (!isNeeded) return await discard(layout.path(name, N3X_ONLY_FILE));
  const text = `Only n3xd starts ${name}, because its data here may be old or incomplete.\n\`n3xctl vm release ${name}\` gives it back to microvm.nix.\n`;
  await layout.writeFile(name, N3X_ONLY_FILE, text);
}
