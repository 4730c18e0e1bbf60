/**
 * Reads the MACs and taps that a runner gives its guest. They come from the runner and not from an evaluation, so they are also
 * known for builds of earlier versions, after `microvm -u`, and for microVMs that n3x does not manage.
 */
import { join } from 'node:path';
import { normaliseMac } from '@n3x/core/model/network/mac';
import { MACS_MAX } from '@n3x/core/model/vm/claim';
import { type EvaluatedTap, evaluatedTapSchema, TAPS_MAX } from '@n3x/core/model/vm/revision';
import { readStored } from '../../base/guarded-files.ts';

/** `mac=` of most hypervisors, `guest_mac=` of kvmtool, and `"guest_mac":` of firecracker (microvm.nix, lib/runners). */
const MAC = /mac(?:=|": *")((?:[0-9a-f]{2}[:-]){5}[0-9a-f]{2})\b/gi;
/** How each hypervisor names the tap beside its MAC. */
const NAMED_TAP = /(?:netdev=|tap=|tap-name=|tapif=|if_name=|"host_dev_name": *")([\w.-]+)/;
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

/** The taps with these names. Each shares an argument of the hypervisor, or an object of firecracker's JSON, with its MAC. */
export function tapsIn(text: string, names: readonly string[]): EvaluatedTap[] {
  const interfaces = text.split(text.startsWith('{') ? '}' : /\s/).filter((one) => macsIn(one).length > 0);
  return names.flatMap((name) => {
    const own = interfaces.find((one) => one.split(',').some((field) => NAMED_TAP.exec(field)?.[1] === name));
    return evaluatedTapSchema.safeParse({ name, mac: macsIn(own ?? '')[0] }).data ?? [];
  });
}

interface Interfaces {
  readonly macs: string[];
  readonly taps: EvaluatedTap[];
}

/** By the store path of a runner, whose files never change. */
const known = new Map<string, Interfaces>();

/** The MACs and taps of a runner. Empty if it is missing. */
export async function readInterfaces(runner: string): Promise<Interfaces> {
  const remembered = known.get(runner);
  if (remembered !== undefined) return remembered;
  const script = await readStored(join(runner, 'bin/microvm-run'));
  const configuration = /--config-file'? '?(\/nix\/store\/[^\s']+)/.exec(script)?.[1];
  const text = configuration === undefined ? script : await readStored(configuration);
  const names = (await readStored(join(runner, 'share/microvm/tap-interfaces'))).split('\n');
  const found = { macs: macsIn(text), taps: tapsIn(text, names).slice(0, TAPS_MAX) };
  if (known.size >= KNOWN_MAX) known.clear();
  if (script !== '') known.set(runner, found);
  return found;
}
