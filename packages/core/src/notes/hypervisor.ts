/** Notes about the limits of hypervisors and hosts that a user should know. */
import { HYPERVISOR_SUPPORT } from '../guest/hypervisor-support.ts';
import type { Host } from '../model/host/host.ts';
import type { Note } from '../model/note.ts';
import { emulatedOn, offersSystem } from '../model/placement/emulation.ts';
import { missingHyperV } from '../model/vm/hyper-v.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** Maximum number of hosts that one note names. */
const NAMED_HOSTS = 4;

/**
 * Returns notes on the limits that affect a VM but do not prevent it from running. `hosts` are all hosts of the
 * cluster.
 */
export function hypervisorNotes(spec: VmSpec, hosts: Iterable<Pick<Host, 'name' | 'facts'>>): Note[] {
  const { source, placement } = spec;
  if (source.kind !== 'inline') return [];
  const { hypervisor, interfaces, boot } = source;
  // `shutdown` lists the host systems on which this hypervisor can ask a guest to shut down.
  const { shutdown, scriptedInitrd } = HYPERVISOR_SUPPORT[hypervisor];
  const candidates = [...hosts].filter(
    ({ name, facts }) =>
      facts !== undefined &&
      (placement.host === undefined || placement.host === name) &&
      offersSystem(placement, facts),
  );
  const notes: Note[] = [];
  const withoutShutdown = candidates.filter(({ facts }) => facts !== undefined && !shutdown.includes(facts.system));
  if (shutdown.length === 0 || withoutShutdown.length > 0) {
    // The hosts are named only if some of the candidates are not affected.
    const where =
      shutdown.length === 0 || withoutShutdown.length === candidates.length
        ? ''
        : ` on ${hostNamesText(withoutShutdown)}`;
    notes.push({
      code: 'NoShutdown',
      message: `${hypervisor} cannot ask a guest to shut down${where}: a guest with data must be powered off from inside for each stop, update and move, or be stopped with --force`,
    });
  }
  if (scriptedInitrd === true) {
    notes.push({
      code: 'ScriptedInitrd',
      message: `guests on ${hypervisor} need NixOS's scripted initrd, which NixOS 26.11 plans to remove: a later --rebuild may need another hypervisor`,
    });
  }
  const unmounted = source.volumes.filter(({ mountPoint }) => mountPoint === undefined).map(({ name }) => name);
  if (unmounted.length > 0 && boot === undefined) {
    notes.push({
      code: 'NotMounted',
      message: `the guest gets ${unmounted.join(', ')} as a disk that is not mounted: a mount point changes that (NAME:SIZE:/PATH)`,
    });
  }
  const hostsWithout = (...features: string[]) =>
    candidates.filter(({ facts }) => !features.some((feature) => facts?.features.includes(feature)));
  const bridgeless = hostsWithout('bridge-helper');
  if (interfaces.some(({ type }) => type === 'bridge') && bridgeless.length > 0) {
    notes.push({
      code: 'HostFeatureMissing',
      message: `interfaces of type bridge need a setuid qemu-bridge-helper, which is missing on ${hostNamesText(bridgeless)}: a network from \`n3xctl network create NAME --bridge BRIDGE\` needs none`,
    });
  }
  const withoutKvm = boot === undefined ? [] : hostsWithout('kvm');
  if (withoutKvm.length > 0)
    notes.push({
      code: 'Emulated',
      message: `there is no KVM on ${hostNamesText(withoutKvm)}, so the guest is emulated there, and very slow`,
    });
  const withoutHyperV =
    boot?.os === 'windows' ? candidates.filter(({ facts }) => missingHyperV(facts?.processor).length > 0) : [];
  if (withoutHyperV.length > 0) {
    notes.push({
      code: 'HostFeatureMissing',
      message: `Windows runs without some enlightenments that are missing on ${hostNamesText(withoutHyperV)}: "n3xctl host show" names them`,
    });
  }
  const emulating = candidates.filter(({ facts }) => emulatedOn(placement, facts?.system) !== undefined);
  if (emulating.length > 0)
    notes.push({
      code: 'Emulated',
      message: `the guest is emulated on ${hostNamesText(emulating)}, so it builds and runs slowly there`,
    });
  const withoutHostModule = hostsWithout('microvm');
  if (spec.readiness.type === 'notify' && withoutHostModule.length > 0) {
    notes.push({
      code: 'HostFeatureMissing',
      message: `readiness by notify needs microvm.nix's host module, which is missing on ${hostNamesText(withoutHostModule)}`,
    });
  }
  return notes;
}

function hostNamesText(hosts: readonly Pick<Host, 'name'>[]): string {
  const names = hosts.slice(0, NAMED_HOSTS).map(({ name }) => name);
  if (hosts.length > NAMED_HOSTS) names.push(`${hosts.length - NAMED_HOSTS} more`);
  return names.join(', ');
}
