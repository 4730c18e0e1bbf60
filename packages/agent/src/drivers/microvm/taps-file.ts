/**
 * `taps.json`, in the state directory of a VM with a flake of the user's: the taps that its configuration has. With them,
 * n3x can connect the VM to networks. Not in `n3x.json`, which earlier versions must be able to read.
 */

import { parseJson } from '@n3x/core/base/json';
import { plainMac } from '@n3x/core/model/network/mac';
import { isConnected } from '@n3x/core/model/network/vm-address';
import { type EvaluatedTap, evaluatedTapSchema } from '@n3x/core/model/vm/revision';
import type { DriverVm } from '@n3x/core/ports/driver';
import { z } from 'zod';
import { DriverFailure } from '../../base/failure.ts';
import type { Layout } from './layout.ts';

const FILE = 'taps.json';
const fileSchema = z.array(evaluatedTapSchema);

/**
 * Records the taps of a VM's current build, if the VM is on a network. Rejects with a `DriverFailure` if a tap is
 * invalid, or a network has no tap.
 */
export async function writeTaps(
  layout: Layout,
  { name, spec, allocation }: Pick<DriverVm, 'name' | 'spec' | 'allocation'>,
  taps: readonly EvaluatedTap[] = [],
): Promise<void> {
  if (spec.source.kind !== 'flake' || (spec.source.networks ?? []).length === 0) return;
  const own = taps.slice(0, spec.source.networks?.length).map((tap) => ({ ...tap, mac: plainMac(tap.mac) }));
  const wrong = own.find((tap) => !evaluatedTapSchema.safeParse(tap).success);
  if (wrong !== undefined) {
    const message = `the flake has a tap "${wrong.name}" with the MAC "${wrong.mac}": n3x needs a name of up to 15 letters and digits that does not begin with n3-, and a MAC like 02:00:00:00:00:01`;
    throw new DriverFailure('Unsupported', message, false);
  }
  const withoutTap = allocation.addresses?.find((one) => isConnected(one) && own[one.position] === undefined);
  if (withoutTap !== undefined) {
    const message = `the flake has no tap for network ${withoutTap.network}: add an interface of type "tap" to its microvm.interfaces`;
    throw new DriverFailure('Unsupported', message, false);
  }
  await layout.writeFile(name, FILE, `${JSON.stringify(own)}\n`);
}

/** The taps of a VM. Undefined when it is on no network, or when they are not known. */
export async function readTaps(layout: Layout, name: string): Promise<EvaluatedTap[] | undefined> {
  // A later n3xd may write it differently. The next build writes it again.
  const taps = fileSchema.safeParse(parseJson((await layout.readFile(name, FILE)) ?? '')).data;
  return taps?.length === 0 ? undefined : taps;
}
