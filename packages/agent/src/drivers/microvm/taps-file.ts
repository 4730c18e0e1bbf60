/**
 * Reads and writes `taps.json`, in the state directory of a VM with a user's flake. It lists the taps (virtual network
 * interfaces) that the flake declares, so that n3x can connect them. They are not in `n3x.json`, because
 * earlier versions of n3x must be able to read that.
 */

import { parseJson } from '@n3x/core/base/json';
import { normaliseMac } from '@n3x/core/model/network/mac';
import { isConnected } from '@n3x/core/model/network/vm-address';
import { type EvaluatedTap, evaluatedTapSchema, TAPS_MAX } from '@n3x/core/model/vm/revision';
import type { DriverVm } from '@n3x/core/ports/driver';
import { z } from 'zod';
import { DriverFailure } from '../../base/failure.ts';
import type { Layout } from './layout.ts';

const FILE = 'taps.json';
const fileSchema = z.array(evaluatedTapSchema);

/**
 * Records the taps of a VM's current build, up to the first one that n3x cannot handle. Rejects with a `DriverFailure` if a
 * network of the VM has no such tap.
 */
export async function writeTaps(
  layout: Layout,
  { name, spec, allocation }: Pick<DriverVm, 'name' | 'spec' | 'allocation'>,
  taps: readonly EvaluatedTap[] = [],
): Promise<void> {
  if (spec.source.kind !== 'flake') return;
  const first = taps.slice(0, TAPS_MAX).map((tap) => ({ ...tap, mac: normaliseMac(tap.mac) }));
  const invalidTap = first.find((tap) => !evaluatedTapSchema.safeParse(tap).success);
  const usedTaps = invalidTap === undefined ? first : first.slice(0, first.indexOf(invalidTap));
  // The VM's networks use the flake's first taps, in order.
  if (invalidTap !== undefined && usedTaps.length < (spec.source.networks?.length ?? 0)) {
    const message = `the flake has a tap "${invalidTap.name}" with the MAC "${invalidTap.mac}": n3x needs a name of up to 15 letters and digits that does not begin with n3-, and a MAC like 02:00:00:00:00:01`;
    throw new DriverFailure('Unsupported', message, false);
  }
  const withoutTap = allocation.addresses?.find((one) => isConnected(one) && usedTaps[one.position] === undefined);
  if (withoutTap !== undefined) {
    const message = `the flake has no tap for network ${withoutTap.network}: add an interface of type "tap" to its microvm.interfaces`;
    throw new DriverFailure('Unsupported', message, false);
  }
  if (usedTaps.length === 0 && (await readTaps(layout, name)) === undefined) return;
  await layout.writeFile(name, FILE, `${JSON.stringify(usedTaps)}\n`);
}

/** The taps of a VM, or undefined if it has none. A build by an earlier n3x may have no record, but its runner has `inRunner`. */
export async function readTaps(
  layout: Layout,
  name: string,
  inRunner: EvaluatedTap[] = [],
): Promise<EvaluatedTap[] | undefined> {
  const text = await layout.readFile(name, FILE);
  // Ignore a file that a later n3xd has written in another format. The next build writes it again.
  const taps = text === undefined ? inRunner : fileSchema.safeParse(parseJson(text)).data;
  return taps?.length === 0 ? undefined : taps;
}
