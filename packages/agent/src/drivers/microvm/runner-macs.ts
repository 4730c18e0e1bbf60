/**
 * Reads the MACs that a runner gives its guest. They come from the runner and not from an evaluation, so they are also
 * known for builds of earlier versions, after `microvm -u`, and for microVMs that n3x does not manage.
 */
import { join } from 'node:path';
import { normaliseMac } from '@n3x/core/model/network/mac';
import { MACS_MAX } from '@n3x/core/model/vm/claim';
import { readStored } from '../../base/guarded-files.ts';

/** `mac=` of most hypervisors, `guest_mac=` of kvmtool, and `"guest_mac":` of firecracker (microvm.nix, lib/runners). */
const MAC = /mac(?:=|": *")((?:[0-9a-f]{2}[:-]){5}[0-9a-f]{2})\b/gi;
/** Maximum number of runners whose MACs are remembered. */
const KNOWN_MAX = 4096;

/** The MACs in the arguments of a hypervisor, without those on user networking. */
export function macsIn(text: string): string[] {
  const userIds = [...text.matchAll(/\buser,id=([^,'"\s]+)/g)].map(([, id]) => id);
  const isOnUserNetwork = (word: string) =>
    word.includes('mode=user,') || userIds.includes(/\bnetdev=([^,'"]+)/.exec(word)?.[1]);
  const connected = text.split(' ').filter((word) => !isOnUserNetwork(word));
  const macs = [...connected.join(' ').matchAll(MAC)].map(([, mac = '']) => normaliseMac(mac));
  return [...new Set(macs)].slice(0, MACS_MAX);
}

/** By the store path of a runner, whose files never change. */
const known = new Map<string, string[]>();

/** The MACs of a runner. Empty if it is missing. */
export async function readMacs(runner: string): Promise<string[]> {
  const remembered = known.get(runner);
  if (remembered !== undefined) return remembered;
  const script = await readStored(join(runner, 'bin/microvm-run'));
  const configuration = /--config-file'? '?(\/nix\/store\/[^\s']+)/.exec(script)?.[1];
  const macs = macsIn(configuration === undefined ? script : await readStored(configuration));
  if (known.size >= KNOWN_MAX) known.clear();
  if (script !== '') known.set(runner, macs);
  return macs;
}
