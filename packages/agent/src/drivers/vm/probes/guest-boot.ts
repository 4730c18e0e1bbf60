/**
 * Tells the boots of a guest apart within one process. cloud-hypervisor does not exit when its guest reboots, and has no
 * option for that. It makes a new machine instead, with new threads for the vCPUs (`vm_reboot` in its vmm/src/lib.rs).
 */
import { readdir, readFile } from '../../../base/disk.ts';
import { unlessGone } from '../../../base/files.ts';
import { readProcess, ticksMs } from '../../../base/process-identity.ts';

/** The start of the current boot in ms on the boot clock. Undefined for other hypervisors, and between two boots. */
export async function bootStartMs(hypervisor: string | undefined, pid: number): Promise<number | undefined> {
  if (hypervisor !== 'cloud-hypervisor') return undefined;
  for (const id of (await unlessGone(readdir(`/proc/${pid}/task`))) ?? []) {
    if ((await unlessGone(readFile(`/proc/${pid}/task/${id}/comm`, 'utf8'))) !== 'vcpu0\n') continue;
    const thread = await readProcess(Number(id));
    return thread && ticksMs(thread.startTicks);
  }
  return undefined;
}
