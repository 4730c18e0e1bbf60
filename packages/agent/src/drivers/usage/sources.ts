/**
 * Finds out, for each VM, which files of the kernel have its counters: those of its control group, or else those of its
 * process. It reads what it needs for all VMs at once, through kernel-files.ts.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readRunner } from '../microvm/runner.ts';
import { findStorageDaemon } from '../microvm/storage-daemon.ts';
import type { Sources, VmProcess } from './counters.ts';
import { isListable, type KernelFiles, type Lines } from './kernel-files.ts';

/** VMs per turn of the event loop. */
export const VMS_PER_TURN = 50;

/** The files in which a runner lists its taps and its macvtaps. Empty if their paths cannot be passed to the shell. */
function linkFiles({ runner }: VmProcess): string[] {
  if (runner === undefined || !isListable(runner)) return [];
  return [`${runner}/share/microvm/tap-interfaces`, `${runner}/share/microvm/macvtap-interfaces`];
}

function hypervisorFiles({ runner }: VmProcess): string[] {
  return runner !== undefined && isListable(runner) ? [`${runner}/share/microvm/hypervisor`] : [];
}

/** Parses a VM's network links from its {@link linkFiles}, where each line begins with the name of a link. */
function listedLinks(vm: VmProcess, lines: Lines): Sources['links'] {
  const links: { name: string; isTap: boolean }[] = [];
  linkFiles(vm).forEach((file, at) => {
    for (const name of lines.get(file)?.match(/^\S+/gm) ?? []) links.push({ name, isTap: at === 0 });
  });
  return links;
}

/** Reads a VM's network links directly from its runner, for a runner whose path the shell cannot take. */
async function readLinks(runner: string): Promise<Sources['links']> {
  const { interfaces, macs } = await readRunner(runner);
  // A runner lists its macvtaps last, and has MACs only for those. So all earlier interfaces are taps.
  return interfaces.map((name, at) => ({ name, isTap: at < interfaces.length - macs.length }));
}

/**
 * The possible paths of the control group of a VM's own unit. Empty without a unit, because the VM is then in the group
 * of n3xd.
 */
function groupsOf(root: string, { name, pid }: VmProcess, lines: Lines): string[] {
  const group = /^0::(.*)$/m.exec(lines.get(`${root}/proc/${pid}/cgroup`) ?? '')?.[1] ?? '';
  if (!group.endsWith(`/microvm@${name}.service`) || !isListable(group)) return [];
  return [`${root}/sys/fs/cgroup${group}`, `${root}/sys/fs/cgroup/unified${group}`];
}

/**
 * Chooses the files for each process. `root` is the folder with `proc` and `sys`, without the last slash. Rejects like
 * {@link KernelFiles.read}.
 */
export async function findSources(root: string, vms: readonly VmProcess[], files: KernelFiles): Promise<Sources[]> {
  const paths: string[] = [];
  for (const vm of vms) paths.push(`${root}/proc/${vm.pid}/cgroup`, ...linkFiles(vm), ...hypervisorFiles(vm));
  // Starting the shell takes long, so give it its own turn of the event loop.
  await nextTurn();
  const lines = await files.read('.', paths);
  await nextTurn();
  const groupCandidates = vms.map((vm) => groupsOf(root, vm, lines));
  const statFiles: string[] = [];
  for (const group of groupCandidates.flat()) statFiles.push(`${group}/cpu.stat`, `${group}/memory.stat`);
  const existing = statFiles.length === 0 ? lines : await files.read('^(usage_usec|anon) ', statFiles);
  const all: Sources[] = [];
  for (const vm of vms) {
    if (all.length % VMS_PER_TURN === 0) await nextTurn();
    const { name, uid, pid, runner } = vm;
    const procDirectory = `${root}/proc/${pid}`;
    // The number of results so far is the index of this VM.
    const group = groupCandidates[all.length]?.find((place) => existing.has(`${place}/cpu.stat`));
    const hasMemory = group !== undefined && existing.has(`${group}/memory.stat`);
    const mayBeServed = hypervisorFiles(vm).some((file) => lines.get(file)?.startsWith('cloud-hypervisor'));
    const daemon = mayBeServed ? await findStorageDaemon(`${procDirectory}/cwd`) : undefined;
    all.push({
      name,
      uid,
      pid,
      runner,
      cpu: group === undefined ? `${procDirectory}/stat` : `${group}/cpu.stat`,
      memory: hasMemory ? `${group}/memory.stat` : `${procDirectory}/status`,
      // Not the group's `io.stat`. It is off by default, and lists the same bytes for each layer of LVM, LUKS or RAID.
      disk: `${root}/proc/${daemon ?? pid}/io`,
      links: runner === undefined || isListable(runner) ? listedLinks(vm, lines) : await readLinks(runner),
    });
  }
  return all;
}
