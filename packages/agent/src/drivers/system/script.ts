/**
 * Runs `change.sh`, the script that switches the host to another NixOS system and rolls it back. Each such change has a
 * copy of it in its record on the disk.
 */
import { childEnvironment, type Exec } from '../../base/exec.ts';
import type { SystemPlaces } from './places.ts';
import type { ChangeRecord } from './record.ts';
import { whatWentWrong } from './units.ts';

const TIMEOUT_MS = 60_000;

/** Runs one of the script's short subcommands. Rejects when it fails. */
export async function runScript(
  { places, exec }: { readonly places: SystemPlaces; readonly exec: Exec },
  record: ChangeRecord,
  subcommand: 'arm' | 'start' | 'boot',
  ...args: string[]
): Promise<void> {
  const env = childEnvironment({ PATH: places.path });
  const result = await exec(['/bin/sh', record.script, subcommand, ...args], { timeoutMs: TIMEOUT_MS, env });
  if (result.code !== 0) throw new Error(`change.sh ${subcommand}: ${whatWentWrong(result)}`);
}
