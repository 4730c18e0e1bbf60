/** Finds the VMs and sets that use a device, and checks whether they may. */
import { ERROR_CODES } from '../../base/errors.ts';
import { type Device, VM_PCI_MAX } from '../../model/device/device.ts';
import { claimedDevices, deviceType, sharesOf, usedDevices } from '../../model/device/device-uses.ts';
import { moveTargetId } from '../../model/move/move.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { Misfit } from '../placement/fit.ts';
import { describeMisfit, remedy } from '../placement/fit-text.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** A VM that uses a device on a host, or waits for one. */
export interface DeviceUser {
  /** The name of the VM. */
  readonly usedBy: string;
  readonly host: string | null;
  /**
   * `holds`: it is assigned to the host. `waits`: it has no host. `arrives`: it is moving to the host. `leaves`: it has
   * lost the device, but its process may still hold it.
   */
  readonly state: 'holds' | 'waits' | 'arrives' | 'leaves';
}

/** The users of a device. A VM that moves counts on both hosts. */
export function deviceUsers(state: ClusterState, { name, formerClaims }: Device): DeviceUser[] {
  const hostName = (id = 0) => state.host(id)?.name ?? null;
  const users = formerClaims.map(
    ({ vm, hostId }): DeviceUser => ({ usedBy: vm, host: hostName(hostId), state: 'leaves' }),
  );
  for (const vm of state.vms()) {
    if (!usedDevices(vm.spec).includes(name)) continue;
    users.push({
      usedBy: vm.name,
      host: hostName(vm.assignment?.hostId),
      state: vm.assignment === null ? 'waits' : 'holds',
    });
    if (moveTargetId(vm) !== undefined)
      users.push({ usedBy: vm.name, host: hostName(moveTargetId(vm)), state: 'arrives' });
  }
  return users;
}

/** Names of the sets whose new or updated VMs can get a device. */
export function deviceSets(state: ClusterState, name: string): string[] {
  return (
    [...state.table('vmset').all()]
      // `good` is the revision that new members get, and that a failed update returns to.
      .filter(({ revisions, current, good }) =>
        revisions.some(
          ({ number, template }) => [current, good].includes(number) && usedDevices(template).includes(name),
        ),
      )
      .map((set) => set.name)
  );
}

/** Why a VM or set cannot have a device on any host, with advice for the user. Undefined if it can. */
export function whyUnusable(
  state: ClusterState,
  owner: string,
  spec: VmSpec,
  name: string,
): readonly [why: string, wayOut: string] | undefined {
  const device = state.table('device').get(name);
  const project = projectOf(owner);
  if (device === undefined)
    return [
      `device ${name} does not exist`,
      '`n3xctl device create` names hardware or a folder, and `n3xctl device list` shows all',
    ];
  if (!device.projects.includes(project))
    return [
      `device ${name} is not granted to project ${project}`,
      `an admin runs \`n3xctl device set ${name} --grant ${project}\``,
    ];
  const isFolder = deviceType(device) === 'folder';
  // A folder must be used as a share, and hardware must not.
  if (isFolder === sharesOf(spec).some((one) => one.name === name)) return undefined;
  return isFolder
    ? [`device ${name} is a folder`, `use --share ${name}:/PATH`]
    : [`device ${name} is not a folder`, `use --device ${name}`];
}

/** Why a VM or set cannot have the devices of this spec. */
export function deviceRefusal(state: ClusterState, owner: string, spec: VmSpec): Verdict | undefined {
  const devices = state.table('device');
  for (const name of usedDevices(spec)) {
    const message = whyUnusable(state, owner, spec, name)?.join(': ');
    if (message !== undefined)
      return no(devices.get(name) ? ERROR_CODES.refused : ERROR_CODES.notFound, message, { kind: 'device', name });
  }
  const pci = claimedDevices(spec).filter((name) => devices.get(name)?.mappings[0]?.type === 'pci');
  if (pci.length <= VM_PCI_MAX) return undefined;
  return no(ERROR_CODES.refused, `a VM has at most ${VM_PCI_MAX} PCI devices, and ${owner} asks for ${pci.length}`);
}

/** The refusal of an update that asks for a device which the VM cannot have on its host. */
export function deviceMisfitRefusal(
  state: ClusterState,
  { name }: Pick<Vm, 'name'>,
  host: string,
  misfit: Extract<Misfit, { device: string }>,
): Verdict {
  const other = state
    .table('device')
    .get(misfit.device)
    ?.mappings.find((one) => one.host !== host)?.host;
  const wayOut = misfit.rule === 'device' ? `run \`n3xctl vm migrate ${name} --to ${other}\`` : remedy(misfit, host);
  return no(ERROR_CODES.refused, `VM ${name} is on ${host}, which ${describeMisfit(misfit)}: first ${wayOut}`, {
    name,
    host,
    rules: [misfit.rule],
  });
}
