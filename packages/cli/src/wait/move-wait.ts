/** Polls the move of a VM until it runs on its new host. */

import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { moveTargetId } from '@n3x/core/model/move/move';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { arrivalOf, arrivalText, moveText } from '../sdk/texts/move-text.ts';
import { reportKills } from './kills.ts';
import { pollWithProgress } from './poll.ts';
import { stateText } from './vm-goal.ts';

/** How far the move is. `before` is the VM when the move began. */
function moveState(before: VmView, vm: VmView): 'arrived' | 'moving' | 'stayed' {
  const hasLeft = vm.assignment?.epoch !== before.assignment?.epoch;
  if (!hasLeft) return vm.moving === undefined ? 'stayed' : 'moving';
  if (vm.power === 'stopped') return 'arrived';
  // A live migration has arrived once the guest has resumed. After an offline one, or if the live one lost its process,
  // the VM must boot.
  const { state } = arrivalOf(vm) ?? {};
  if (state !== undefined && state !== 'lost') return state === 'resumed' ? 'arrived' : 'moving';
  return vm.phase === 'running' ? 'arrived' : 'moving';
}

function moveLine(before: VmView, vm: VmView): string {
  const target = vm.movingTo === undefined ? '' : ` -> ${vm.movingTo}`;
  const how = moveText(vm);
  // The caller has already printed the reason for a migration that began offline, so show only a changed text.
  const isNews = how !== undefined && how !== moveText(before);
  return `${before.name}: ${stateText(vm)}${target}${isNews ? `: ${how}` : ''}`;
}

/**
 * Waits until the VM runs on another host, and returns its last state. Rejects with `CommandFailure` if it stays on its
 * host.
 */
export async function waitForMove(context: Context, before: VmView, deadline: Deadline): Promise<VmView> {
  const { name, moving } = before;
  const isLiveOnly = moving !== undefined && 'step' in moving && moving.live?.only === true;
  let last = before;
  const check = async (): Promise<VmView | undefined> => {
    const vm = await context.call('getVm', { deadline, signal: context.terminal.interrupted, params: { name } });
    last = vm;
    if (vm.uid !== before.uid || vm.deleting) {
      throw new CommandFailure(ERROR_CODES.conflict, `vm ${name} was deleted by someone else`);
    }
    if (isLiveOnly && arrivalOf(vm)?.state === 'lost' && vm.assignment?.epoch !== before.assignment?.epoch) {
      throw new CommandFailure(ERROR_CODES.driver, `vm ${name} has moved ${arrivalText(vm)}`, {
        hint: `n3xctl vm logs ${name}`,
      });
    }
    const failedOn = vm.failedOn?.generation === vm.generation ? vm.failedOn.hostIds : [];
    if (vm.assignment?.epoch !== before.assignment?.epoch && failedOn.includes(moveTargetId(before) ?? 0)) {
      const how = vm.hostName === before.movingTo ? `: ${stateText(vm)}` : '';
      const message = `vm ${name} goes back to ${before.hostName}, because it did not come up on ${before.movingTo}${how}`;
      throw new CommandFailure(ERROR_CODES.driver, message, { hint: `n3xctl events --kind vm --name ${name}` });
    }
    switch (moveState(before, vm)) {
      case 'arrived':
        return vm;
      case 'moving':
        // A failure on the old host does not end the move, and may be the reason for it.
        if (vm.phase !== 'failed' || vm.assignment?.epoch === before.assignment?.epoch) return undefined;
        throw new CommandFailure(ERROR_CODES.driver, `vm ${name} failed: ${stateText(vm)}`, {
          hint: `n3xctl vm logs ${name}`,
        });
      case 'stayed': {
        const why = vm.moveFailure?.message ?? 'its move was cancelled, or the other host cannot run it any more';
        throw new CommandFailure(ERROR_CODES.refused, `vm ${name} stays on ${vm.hostName ?? 'no host'}: ${why}`, {
          hint: `n3xctl events --kind vm --name ${name}`,
        });
      }
    }
  };
  const waitStatus = () => ({ what: `vm ${name} to move (${stateText(last)})`, show: `n3xctl vm show ${name}` });
  const vm = await pollWithProgress(context, deadline, waitStatus, check, {
    label: name,
    line: () => moveLine(before, last),
  });
  await reportKills(context, new Set([name]), before.modifiedIndex);
  return vm;
}
