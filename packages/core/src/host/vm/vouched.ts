/**
 * Keeps a host from running a runner that only a confined host has named. Every build and every hold of a runner passes
 * through here.
 */

import type { ClusterState } from '../../machine/state/state.ts';
import { isVouched } from '../../machine/vm/vouching.ts';
import type { Pin } from '../../model/vm/built.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import type { DriverVm } from '../../ports/driver.ts';

/**
 * Returns `given` without the runners that are not vouched. An unvouched `made` becomes `claimed`, which this host must
 * build itself. Only the pins that this host must check keep their `agentId`.
 */
export function vouchedVm(state: ClusterState, hostId: number, vm: Vm, given: DriverVm): DriverVm {
  const { made, restore, pins, booted, ...rest } = given;
  const wanted = wantedBuild(vm);
  const { revision } = vm;
  const mayRun = ({ runner }: { readonly runner: string }, ...records: readonly (typeof wanted | typeof revision)[]) =>
    records.some((one) => one?.runner === runner && isVouched(state, hostId, one));
  const judged = (pin: Pin): Pin => {
    const { agentId: _, ...plain } = pin;
    return isVouched(state, hostId, pin) ? plain : pin;
  };
  const checked = made && { ...made, pins: made.pins.map(judged) };
  return {
    ...rest,
    ...(restore && mayRun(restore, wanted, revision?.built, revision) && { restore }),
    ...(booted !== undefined && isVouched(state, hostId, vm.status) && { booted }),
    ...(pins && { pins: pins.map(judged) }),
    ...(checked &&
      (mayRun(checked, wanted) ? { made: checked } : { claimed: { runner: checked.runner, pins: checked.pins } })),
  };
}
