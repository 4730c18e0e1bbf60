/**
 * The arguments that a runner gets at its start, after its own. If an option is given twice, QEMU takes the later
 * value.
 */

import type { BootState } from '../model/move/live.ts';

/**
 * A second control socket in the VM's state directory. A live migration occupies it, because the first socket serves
 * only one client.
 */
export const MOVE_SOCKET = 'move.sock';

/**
 * Returns the memory in KiB of an emulated guest: two pages more than requested. QEMU 7.2 without KVM misses writes
 * during a migration if the memory is a multiple of 64 pages, and the guest crashes on its new host.
 */
export function emulatedMemoryKib(memoryMib: number): number {
  return memoryMib * 1024 + 8;
}

/**
 * Returns the QEMU arguments for a process that can migrate live. None has a space or a special character of the shell.
 */
export function startArguments({ memoryKib }: BootState, isReceiver: boolean): string[] {
  return [
    ...['-qmp', `unix:${MOVE_SOCKET},server=on,wait=off`],
    ...(memoryKib === undefined ? [] : ['-m', `${memoryKib}K`]),
    // Without -S, a receiver runs the guest as soon as it has arrived, even if the sender has missed that and resumes
    // it too.
    ...(isReceiver ? ['-S', '-incoming', 'defer'] : []),
  ];
}
