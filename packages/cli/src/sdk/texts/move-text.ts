/**
 * Describes the migrations of a VM. The web UI uses these texts too, so they are not sanitised: apply `printable`
 * before showing them on a terminal.
 */

import type { VmView } from '@n3x/core/api/schemas';
import { liveText } from '@n3x/core/model/move/live-text';

/** Describes the progress of the VM's current live migration, if there is one. */
export function moveText({ moving }: VmView): string | undefined {
  return moving !== undefined && 'step' in moving ? liveText(moving) : undefined;
}

/** The live migration that brought the VM to its current host, if any. */
export function arrivalOf({ arrival, assignment }: VmView): VmView['arrival'] {
  return arrival?.epoch === assignment?.epoch ? arrival : undefined;
}

/** Describes the outcome of the live migration that brought the VM to its current host. */
export function arrivalText(vm: VmView): string | undefined {
  const { state, pauseMs } = arrivalOf(vm) ?? {};
  if (state === 'paused') return 'live; the guest is paused until its new host resumes it';
  if (state === 'lost') return 'live, but its process ended on the new host';
  return state && `live${pauseMs === undefined ? '' : `, with a pause of ${pauseMs} ms`}`;
}

/** The CPU that its user has chosen, and whether it is emulated. Undefined if there is nothing to say. */
export function cpuText({ spec, status }: VmView): string | undefined {
  return status.emulated === true ? `${spec.cpu ?? 'default'}, emulated without KVM` : spec.cpu;
}

/** Whether the VM can migrate live. Undefined if that is unknown, or during a move. */
export function liveMigrationText({ liveObstacle, notLiveTo, moving, status }: VmView): string | undefined {
  if (moving !== undefined) return undefined;
  const cpuLimit = status.bootState?.cpu === undefined ? '' : `, to hosts with the CPU model ${status.bootState.cpu}`;
  const limit = notLiveTo === undefined ? cpuLimit : `, but not to ${notLiveTo}`;
  // `liveObstacle` is empty if a live migration is possible.
  return liveObstacle === '' ? `possible${limit}` : liveObstacle && `no, because ${liveObstacle}`;
}

/** The lines of `vm show` about its present and its last move. */
export function moveFields(vm: VmView): (readonly [string, string | undefined])[] {
  const { moveFailure } = vm;
  return [
    ['Move', moveText(vm)],
    ['Last move', moveFailure === undefined ? arrivalText(vm) : `failed: ${moveFailure.message}`],
  ];
}
