/** The ssh keys inside a simulated image-based guest. */
import { keysWithout, setsKeysAtBoot, type WantedKeys, wantedKeys } from '@n3x/core/model/vm/guest-keys';
import type { DriverOutcome, DriverVm } from '@n3x/core/ports/driver';
import type { MicroVm } from './micro-vm.ts';

/** Whether a guest runs the guest agent. Those whose name ends with 1 or 3 do not. */
export function hasAgent(name: string): boolean {
  return !/[13]$/.test(name);
}

/**
 * Simulates the script that sets the keys: it drops the `removed` keys, adds the wanted ones, and keeps all others. The
 * guest's disk has no record of the keys that n3x added, as if an older n3x had booted it.
 */
function writeKeys(vm: MicroVm, { keys, removed }: WantedKeys): void {
  vm.authorizedKeys = [...keysWithout(vm.authorizedKeys ?? [], [...removed, ...keys]), ...keys];
}

/** Simulates the boot hook of a new process, which sets the keys if the spec asks for that. */
export function bootWithKeys(vm: MicroVm, wanted: DriverVm): void {
  vm.keys = undefined;
  if (setsKeysAtBoot(wanted.spec)) writeKeys(vm, wantedKeys(wanted));
}

/** Performs the driver action `keys`. The guest agent fails at its first attempt in each process. */
export function askForKeys(vm: MicroVm | undefined, wanted: WantedKeys): DriverOutcome {
  if (vm?.process === undefined) return { ok: true };
  const stateWithAgent = vm.keys === undefined ? 'failed' : 'confirmed';
  vm.keys = { generation: wanted.generation, state: hasAgent(vm.name) ? stateWithAgent : 'noAgent' };
  if (vm.keys.state === 'confirmed') writeKeys(vm, wanted);
  return { ok: true };
}
