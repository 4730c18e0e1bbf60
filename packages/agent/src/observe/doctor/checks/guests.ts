/** Checks of the built microVMs and their helpers. */

import { dirname, join, resolve } from 'node:path';
import { chipsetOf, pinnedMachine, qemuProblem, versionRank } from '@n3x/core/model/host/qemu';
import { bootOf } from '@n3x/core/model/vm/vm';
import { realpath } from '../../../base/disk.ts';
import { exists } from '../../../base/files.ts';
import { findMarkedProcess, HELPER_ID_VARIABLE } from '../../../base/process-identity.ts';
import { readSockets } from '../../../drivers/microvm/virtiofs.ts';
import { bad, ok, shellWord, some, warn } from '../survey/check-result.ts';
import type { Check, Survey } from '../survey/survey.ts';

/**
 * For each helper: the file by which a runner declares the need for it, the runner's script that does the work, and the
 * unit of microvm.nix's host module that calls the script.
 */
const HELPERS = [
  { declares: 'tap-interfaces', script: 'tap-up', unit: 'microvm-tap-interfaces' },
  { declares: 'macvtap-interfaces', script: 'macvtap-up', unit: 'microvm-macvtap-interfaces' },
  { declares: 'pci-devices', script: 'pci-setup', unit: 'microvm-pci-devices' },
  { declares: 'virtiofs', script: 'virtiofsd-run', unit: 'microvm-virtiofsd' },
] as const;
const UPDATE_HOST = 'nix flake update microvm --flake /etc/nixos && nixos-rebuild switch';

const vsockIds: Check = async (survey) => {
  const found = [ok('no two VMs have the same vsock id')];
  for (const [cid, guests] of Map.groupBy(await survey.guests(), ({ vsockCid }) => vsockCid)) {
    if (cid === undefined || guests.length < 2) continue;
    const names = guests.map(({ name }) => name);
    const isInline = (name: string) => survey.vms.some((vm) => vm.name === name && vm.spec.source.kind === 'inline');
    const message = `the VMs ${some(names)} have the vsock id ${cid}, so only one can run: change microvm.vsock.cid`;
    found.push(bad(message, survey.rebuild(names.findLast((name) => !isInline(name)) ?? ''), ...names));
  }
  return found;
};

/**
 * Checks that each runner and microvm.nix's host module agree on the helper scripts. They differ if one is much older.
 */
const helperScriptsMatch: Check = async (survey) => {
  const found = [ok('all runners fit this host')];
  const guests = await survey.guests();
  for (const { declares, script, unit } of guests.length === 0 ? [] : HELPERS) {
    const cat = ['systemctl', 'cat', '--no-pager', `${unit}@.service`] as const;
    // Without units, n3xd calls every script itself, so pretend that the unit names it.
    const unitText = (await survey.hasUnits())
      ? (await survey.subject.exec(cat, { timeoutMs: 10_000 })).stdout
      : script;
    for (const { name, runner } of guests) {
      const hasScript = await exists(join(runner, 'bin', script));
      // Older host modules do the work themselves, from the declaration.
      const isDeclared = await exists(join(runner, 'share/microvm', declares));
      if (isDeclared && !hasScript && unitText.includes(script)) {
        found.push(
          bad(`the runner of ${name} has no ${script}: update microvm.nix in its flake`, survey.rebuild(name), name),
        );
      } else if (hasScript && !unitText.includes(script)) {
        found.push(
          warn(
            `the host module is older than the runner of ${name}, and does not call its ${script}`,
            UPDATE_HOST,
            name,
          ),
        );
      }
    }
  }
  return found;
};

/**
 * Whether a VM runs without its virtiofsd. It does not connect to the socket, because that would make virtiofsd exit.
 */
async function lacksVirtiofsd(survey: Survey, name: string): Promise<boolean> {
  if (await survey.hasUnits()) {
    const [vm, daemon] = await survey.units(
      [`microvm@${name}.service`, `microvm-virtiofsd@${name}.service`],
      'ActiveState,ActiveEnterTimestampMonotonic',
    );
    const activeSince = (unit: typeof vm) => Number(unit?.get('ActiveEnterTimestampMonotonic'));
    // A hypervisor does not connect again to a restarted daemon.
    return (
      vm?.get('ActiveState') === 'active' &&
      (daemon?.get('ActiveState') !== 'active' || activeSince(daemon) > activeSince(vm))
    );
  }
  const claim = await survey.layout.claim(name);
  const run = claim.kind === 'managed' ? claim.marker.run : null;
  return run?.pid != null && !run.stopping && (await findMarkedProcess(run.id, HELPER_ID_VARIABLE)) === undefined;
}

const virtiofsd: Check = async (survey) => {
  const found = [ok('no running VM lacks its virtiofsd')];
  for (const { name, runner, isBooted } of await survey.guests()) {
    const [socket] = isBooted ? await readSockets(runner) : [];
    if (socket === undefined || !(await lacksVirtiofsd(survey, name))) continue;
    const stale = (await exists(resolve(survey.layout.directory(name), socket))) ? `, and ${socket} is stale` : '';
    const restart = survey.manages(name) ? `n3xctl vm restart ${name}` : `systemctl restart microvm@${name}`;
    found.push(bad(`the virtiofsd of ${name} has ended${stale}`, restart, name));
  }
  return found;
};

const tapUnits: Check = async (survey) => {
  const tapGuests = (await survey.guests()).filter(({ interfaces }) => interfaces.length > 0);
  if (!(await survey.hasUnits())) {
    const isRefused = tapGuests.length > 0 && survey.subject.running !== undefined && process.getuid?.() !== 0;
    return [
      isRefused
        ? bad('VMs need taps, and only root can create them', 'sudo systemctl start n3xd')
        : ok('n3xd creates taps itself'),
    ];
  }
  const found = [ok('the units for taps exist and run as root')];
  const severity = tapGuests.length > 0 ? bad : warn;
  // The instance `-` stands in for the template of each unit, so that the templates are checked even without VMs.
  const names = ['-', ...tapGuests.map(({ name }) => name)].flatMap((name) =>
    HELPERS.slice(0, 2).map(({ unit }) => `${unit}@${name}.service`),
  );
  for (const unit of await survey.units(names, 'LoadState,ActiveState,User')) {
    const id = unit.get('Id')?.replace('@-.', '@.') ?? '';
    const vms = /@(.+)\.service$/.exec(id)?.slice(1) ?? [];
    const state = unit.get('LoadState');
    const user = unit.get('User') ?? '';
    if (state !== 'loaded')
      found.push(severity(`${id} is ${state}`, state === 'masked' ? `systemctl unmask ${id}` : UPDATE_HOST, ...vms));
    else if (!['', 'root', '0'].includes(user))
      found.push(severity(`${id} runs as ${user}, but needs root`, `systemctl cat ${id}`, ...vms));
    else if (unit.get('ActiveState') === 'failed')
      found.push(bad(`${id} has failed`, `journalctl -e -u ${id}`, ...vms));
  }
  return found;
};

const gcRoots: Check = async (survey) => {
  const { layout } = survey;
  const found = [ok('all runners have a root for garbage collection')];
  const resolveLink = (path: string) => realpath(path).catch(() => undefined);
  for (const { name } of await survey.guests()) {
    // The system of the host protects the VMs in its own configuration.
    if ((await layout.claim(name)).kind !== 'managed') continue;
    for (const link of ['current', 'booted'] as const) {
      const path = layout.path(name, link);
      const root = layout.rootPath(name, link);
      const runner = await resolveLink(path);
      const rooted = await resolveLink(root);
      if (!(await exists(path))) continue;
      if (runner === undefined)
        found.push(bad(`the runner of ${name} is no longer in the Nix store`, survey.rebuild(name), name));
      else if (rooted !== runner) {
        const remedy = `mkdir -p ${shellWord(dirname(root))} && ln -sfn ${shellWord(path)} ${shellWord(root)}`;
        found.push(warn(`garbage collection may delete the runner of ${name}`, remedy, name));
      }
    }
  }
  const { gcrootsDir } = survey.subject.config.microvm;
  if ((await survey.hasUnits()) && !((await resolveLink(gcrootsDir)) ?? gcrootsDir).includes('/nix/gcroots')) {
    found.push(warn(`Nix does not look for roots in ${gcrootsDir}: remove microvm.gcroots_dir`, survey.edit));
  }
  return found;
};

/** Checks that this host's QEMU can run each image-based VM, and that no VM has a deprecated machine type. */
const qemu: Check = ({ host, vms, edit }) => {
  if (host?.facts === undefined) return [];
  const qemuFacts = host.facts.qemu;
  const parts = qemuFacts && [
    `QEMU ${qemuFacts.newest}`,
    `firmware ${qemuFacts.firmwares.join(', ')}`,
    qemuFacts.tpm ? 'swtpm' : 'no swtpm',
  ];
  const found = [ok(parts ? `for image-based VMs: ${parts.join('; ')}` : 'this host runs only guests that Nix builds')];
  for (const { name, spec, identity } of vms) {
    const boot = bootOf(spec.source);
    if (boot === undefined) continue;
    const problem = qemuProblem(qemuFacts, boot, identity);
    const type = pinnedMachine(boot, identity);
    if (problem !== undefined) found.push(bad(`${name} needs ${problem.lacks}: ${problem.wayOut}`, edit, name));
    else if (type && qemuFacts?.deprecated && versionRank(type) <= versionRank(qemuFacts.deprecated)) {
      const remedy = `n3xctl vm update ${name} --machine pc-${chipsetOf(type)}-${qemuFacts.newest}`;
      found.push(warn(`a later QEMU will remove ${type}, the machine type of ${name}`, remedy, name));
    }
  }
  return found;
};

/** The checks by id. */
export const GUEST_CHECKS = {
  'vsock-ids': vsockIds,
  'runner-age': helperScriptsMatch,
  virtiofsd,
  'tap-units': tapUnits,
  'gc-roots': gcRoots,
  qemu,
};
