/**
 * Gives a running guest its changed ssh keys through the guest agent, or reports that it still has the earlier keys.
 */
import { CHANGING_KEYS, KEYS_PENDING, setsKeysAtBoot, wantedKeys } from '../../model/vm/guest-keys.ts';
import { requestedGeneration, type Vm } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import type { Step } from './step.ts';

interface Turn {
  readonly backoff: BackoffView;
  readonly nowMs: number;
}

/**
 * Whether the guest has booted since its keys changed. Undefined if that is unknown: the guest arrived by a live
 * migration, which starts a new process without a boot.
 */
function hasBootedSince(
  vm: Vm,
  { generation, restarts }: NonNullable<Vm['keyChange']>,
  { managed }: ObservedVm,
): boolean | undefined {
  if (managed === undefined || (managed.startedGeneration ?? 0) < generation) return false;
  if (vm.arrival?.epoch !== managed.epoch) return true;
  return managed.restarts > restarts || requestedGeneration(vm) >= generation ? true : undefined;
}

/**
 * Adds the action and the status for changed ssh keys to a VM's step. Every new process gets the action, because it may
 * boot from a disk with older keys, on which cloud-init is disabled.
 */
export function withKeys({ backoff, nowMs }: Turn, vm: Vm, found: ObservedVm | undefined, step: Step): Step {
  if (vm.keyChange === undefined || found?.process === undefined || !setsKeysAtBoot(vm.spec)) return step;
  if (step.action !== undefined || found.frozen || !['running', 'unhealthy'].includes(step.seen.phase)) return step;
  const wanted = wantedKeys(vm);
  const keysState = found.keys?.generation === wanted.generation ? found.keys.state : undefined;
  if (keysState === 'confirmed') return step;
  const action: DriverAction = { type: 'keys', name: vm.name, uid: vm.uid, wanted };
  const isDue = nowMs >= (backoff.attempt(vm.name, 'keys', purposeOf(action))?.notBeforeMs ?? nowMs);
  const next = isDue && (keysState === undefined || keysState === 'failed') ? { ...step, action } : step;
  const hasBooted = hasBootedSince(vm, vm.keyChange, found);
  // If the guest has booted since the change, its cloud-init seed had these keys. Any other reason in the status
  // matters more.
  if (hasBooted || step.seen.reason !== '') return next;
  if (keysState === undefined || keysState === 'asked')
    return { ...next, seen: { ...step.seen, reason: CHANGING_KEYS, message: 'gives the guest its ssh keys' } };
  const message = `its earlier ssh keys ${hasBooted === false ? 'still' : 'may still'} allow a login, because no guest agent has changed them: ${keysState === 'noAgent' ? 'start qemu-guest-agent in the guest, or ' : ''}run \`n3xctl vm restart ${vm.name}\``;
  return { ...next, seen: { ...step.seen, reason: KEYS_PENDING, message } };
}
