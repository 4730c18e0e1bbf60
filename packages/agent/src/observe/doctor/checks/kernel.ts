/** Checks of the kernel's devices and limits. */

import { join } from 'node:path';
import { hasKvm } from '@n3x/core/model/host/host';
import { access, constants, readdir, stat } from '../../../base/disk.ts';
import { exists } from '../../../base/files.ts';
import { bad, type CheckResult, ok, warn } from '../survey/check-result.ts';
import { groupName, groupsOf } from '../survey/groups.ts';
import { textOf } from '../survey/subject.ts';
import type { Check, Guest, Survey } from '../survey/survey.ts';

/** Share of a limit from which a check warns. */
const WARN_SHARE = 0.8;

/** Whether the user of the VMs may open a device. When VMs run in systemd units, that user differs from n3xd's. */
async function mayOpen(survey: Survey, device: string): Promise<boolean> {
  const { root } = survey.subject;
  const path = join(root, device);
  if (!(await survey.hasUnits()))
    return await access(path, constants.R_OK | constants.W_OK).then(
      () => true,
      () => false,
    );
  const { mode, gid } = await stat(path);
  const isInGroup = (await groupName(root, gid)) === 'kvm' || (await groupsOf(root, 'microvm')).has(gid);
  // Needs read and write permission (6), in the bits of the group or else of others.
  return ((isInGroup ? mode >> 3 : mode) & 6) === 6;
}

/** The message and the remedy for a device that the user of the VMs may not open. */
async function noAccessAdvice(survey: Survey, device: string): Promise<[message: string, remedy: string]> {
  const remedy = (await survey.hasUnits())
    ? `chgrp kvm ${device} && chmod g+rw ${device}`
    : 'sudo usermod -aG kvm "$USER"';
  return [`the user of the VMs may not open ${device}`, remedy];
}

function needsKvm({ hypervisor = 'qemu', script }: Guest): boolean {
  return hypervisor !== 'qemu' || script.includes('-enable-kvm');
}

const kvm: Check = async (survey) => {
  const { root } = survey.subject;
  const severity = (await survey.guests()).some(needsKvm) ? bad : warn;
  const log = 'journalctl -k --grep kvm';
  if (await exists(join(root, 'dev/kvm'))) {
    if (!(await mayOpen(survey, '/dev/kvm'))) return [severity(...(await noAccessAdvice(survey, '/dev/kvm')))];
    if (survey.host?.facts === undefined || hasKvm(survey.host)) return [ok('VMs can open /dev/kvm')];
    return [
      severity(
        '/dev/kvm has not run a guest yet, so only emulated VMs run. n3xd tests it again, unless N3X_KVM is set',
        'journalctl -u n3xd --grep daemon.kvm',
      ),
    ];
  }
  const flag = /\b(vmx|svm)\b/.exec((await textOf(root, 'proc/cpuinfo')) ?? '')?.[1];
  const missing = '/dev/kvm is missing, so only emulated VMs run';
  if (flag !== undefined) return [severity(missing, `modprobe ${flag === 'vmx' ? 'kvm_intel' : 'kvm_amd'}`)];
  return [severity(`${missing}: enable virtualization in the firmware, or in the hypervisor below this host`, log)];
};

const vsock: Check = async (survey) => {
  const { root } = survey.subject;
  const isNeeded = (await survey.guests()).some(
    ({ vsockCid, hypervisor = '', script }) =>
      // A runner that looks for the device also starts without it.
      (script.includes('vhost-vsock') && !script.includes('/dev/vhost-vsock')) ||
      (vsockCid !== undefined && ['crosvm', 'kvmtool', 'alioth'].includes(hypervisor)),
  );
  const modules = (await textOf(root, 'proc/modules')) ?? '';
  const vmwareModule = 'vmw_vsock_vmci_transport';
  if (modules.includes(vmwareModule) && !/^vhost_vsock /m.test(modules)) {
    return [
      (isNeeded ? bad : warn)(
        `the module ${vmwareModule} may hold vsock`,
        `modprobe -r ${vmwareModule} && modprobe vhost_vsock`,
      ),
    ];
  }
  const isThere = await exists(join(root, 'dev/vhost-vsock'));
  if (isThere && (await mayOpen(survey, '/dev/vhost-vsock'))) return [ok('VMs can open /dev/vhost-vsock')];
  if (!isNeeded) return [ok('/dev/vhost-vsock is not usable, but no VM here needs it')];
  return [
    isThere
      ? bad(...(await noAccessAdvice(survey, '/dev/vhost-vsock')))
      : bad('/dev/vhost-vsock is missing, and VMs need it', 'modprobe vhost_vsock'),
  ];
};

const memoryCgroup: Check = async (survey) => {
  const { root } = survey.subject;
  if (!(await survey.hasUnits())) return [ok('VMs run without units, so they need no control group')];
  const controllers = await textOf(root, 'sys/fs/cgroup/cgroup.controllers');
  // Look at cgroup v2, and fall back on the list of cgroup v1.
  const isOn =
    controllers?.split(' ').includes('memory') ?? /^memory\s.*\s1$/m.test((await textOf(root, 'proc/cgroups')) ?? '');
  if (isOn) return [ok('the memory controller is on')];
  const message = 'systemd cannot measure the memory of VMs: add cgroup_enable=memory to boot.kernelParams, and reboot';
  return [warn(message, 'nixos-rebuild boot')];
};

function nearLimit(what: string, used: number, limit: number, remedy: string): CheckResult[] {
  return used >= limit * WARN_SHARE
    ? [(used >= limit * 0.98 ? bad : warn)(`${what} ${used} of ${limit} files open`, remedy)]
    : [];
}

const limits: Check = async (survey) => {
  const { root, running } = survey.subject;
  const found = [ok('the limits for open files and inotify are high enough')];
  const [used = 0, , maximum = Number.NaN] = ((await textOf(root, 'proc/sys/fs/file-nr')) ?? '')
    .split(/\s+/)
    .map(Number);
  found.push(...nearLimit('the host has', used, maximum, `sysctl -w fs.file-max=${maximum * 4}`));
  if (running !== undefined) {
    const limit = Number(/^Max open files +(\d+)/m.exec((await textOf(root, 'proc/self/limits')) ?? '')?.[1]);
    const open = (await readdir(join(root, 'proc/self/fd'))).length;
    found.push(...nearLimit('n3xd has', open, limit, `prlimit --pid ${process.pid} --nofile=1048576`));
  }
  const guests = (await survey.guests()).length;
  for (const [name, minimum] of [
    ['max_user_instances', 64 + guests],
    ['max_user_watches', 4096 + 16 * guests],
  ] as const) {
    const limit = Number(await textOf(root, 'proc/sys/fs/inotify', name));
    if (limit < minimum)
      found.push(warn(`fs.inotify.${name} is only ${limit}`, `sysctl -w fs.inotify.${name}=${minimum * 16}`));
  }
  return found;
};

/** The checks by id. */
export const KERNEL_CHECKS = { kvm, vsock, 'memory-cgroup': memoryCgroup, limits };
