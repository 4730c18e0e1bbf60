/**
 * Keeps a host from running a runner that only a confined host has named. Every build and every advance copy of a
 * runner passes through here.
 */

import type { ClusterState } from '../../machine/state/state.ts';
import { isVouched } from '../../machine/vm/vouching.ts';
import type { Pin } from '../../model/vm/built.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import type { DriverVm } from '../../ports/driver.ts';

/**
 * Returns `original` without the runners that are not vouched. `made` is the result of an earlier build. If it is not
 * vouched, it becomes `claimed`, which this host must build itself.
 *
 * A pin is a source at a fixed version, and its `agentId` names the confined host that reported it. Only the pins that
 * this host must check keep that field.
 */
export function vouchedVm(state: ClusterState, hostId: number, vm: Vm, original: DriverVm): DriverVm {
  const { made, restore, pins, booted, ...rest } = original;
  const wanted = wantedBuild(vm);
  const { revision } = vm;
  // Whether one of the log's records names this runner and is vouched.
  const mayRun = ({ runner }: { readonly runner: string }, ...records: readonly (typeof wanted | typeof revision)[]) =>
    records.some((one) => one?.runner === runner && isVouched(state, hostId, one));
  const withoutVouchedAgentId = (pin: Pin): Pin => {
    const { agentId: _, ...plain } = pin;
    return isVouched(state, hostId, pin) ? plain : pin;
  };
  const earlierBuild = made && { ...made, pins: made.pins.map(withoutVouchedAgentId) };
  return {
    ...rest,
    // `restore` is the runner of a rollback. `booted` is the runner that a guest booted before it switched systems.
    ...(restore && mayRun(restore, wanted, revision?.built, revision) && { restore }),
    ...(booted !== undefined && isVouched(state, hostId, vm.status) && { booted }),
    ...(pins && { pins: pins.map(withoutVouchedAgentId) }),
    ...(earlierBuild &&
      (mayRun(earlierBuild, wanted)
        ? { made: earlierBuild }
        : { claimed: { runner: earlierBuild.runner, pins: earlierBuild.pins } })),
  };
}
