/**
 * Plans the import of another manager's VM: builds its spec, and records every difference from the original. It does no
 * I/O.
 */

import { macProblem, normaliseMac } from '@n3x/core/model/network/mac';
import type { NetworkSpec } from '@n3x/core/model/network/network';
import { type Boot, bootSchema } from '@n3x/core/model/vm/boot';
import {
  DISK_BUSES,
  EFI_VOLUME,
  IMAGE_VM_TIMEOUTS,
  MAX_DISKS_BY_BUS,
  NIC_MODELS,
  TPM_VOLUME,
} from '@n3x/core/model/vm/boot-limits';
import { INTERFACES_MAX, type VmSpecInput, VOLUMES_MAX, type Volume } from '@n3x/core/model/vm/vm';
import { type InterfaceInput, namesMac, parseInterface } from '../../sdk/requests/network.ts';
import type { Content } from './contents.ts';
import { annotationsOf, type Extras, labelsOf } from './extras.ts';
import { type Findings, type ForeignVm, MIB } from './foreign-vm.ts';

/** The values of `--net`, `--pool` and `--new-macs`. */
export interface Choices {
  readonly net?: readonly string[];
  readonly pool?: string;
  readonly newMacs?: true;
}

/** A VM to create. Its volumes name no images yet. */
export interface Plan extends Extras {
  readonly spec: VmSpecInput & {
    source: { kind: 'inline'; volumes: Volume[]; interfaces: InterfaceInput[]; boot: Boot };
  };
  /** The data to upload, keyed by volume name. */
  readonly contents: ReadonlyMap<string, Content>;
}

/**
 * Converts `text` to the closest name that n3x allows. `prefix` is prepended if the name would not start with a letter.
 */
export function toValidName(text: string, prefix: string): string {
  const plain = text
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-/, '');
  return (/^[a-z]/.test(plain) ? plain : `${prefix}-${plain}`).slice(0, 60).replace(/-$/, '');
}

/**
 * Plans a volume for each disk in `contentsByKey`, for the UEFI variables and for the TPM. A disk keeps its bus if n3x supports
 * that bus and it has a free port.
 */
function volumesOf(vm: ForeignVm, contentsByKey: ReadonlyMap<string, Content>, { pool }: Choices, findings: Findings) {
  const volumes: Volume[] = [];
  const contents: Map<string, Content> = new Map();
  const add = (volume: Volume, content: Content | undefined): void => {
    volumes.push({
      ...volume,
      sizeMib: Math.max(volume.sizeMib, Math.ceil((content?.bytes ?? 0) / MIB)),
      ...(pool !== undefined && { pool }),
    });
    if (content !== undefined) contents.set(volume.name, content);
  };
  const excluded: string[] = [];
  const freePorts: Record<Boot['diskBus'], number> = { virtio: VOLUMES_MAX, scsi: VOLUMES_MAX, ...MAX_DISKS_BY_BUS };
  for (const { key, bus: was, isExcluded } of vm.disks.filter((one) => contentsByKey.has(one.key))) {
    // The fallback is SATA, which every system supports except Linux cloud kernels. So Linux gets SCSI, unless the disk
    // was on IDE.
    const candidateBuses = [
      ...DISK_BUSES.filter((one) => one === was),
      vm.os === 'linux' && was !== 'ide' ? 'scsi' : 'sata',
    ] as const;
    const bus = candidateBuses.find((one) => freePorts[one] > 0) ?? 'scsi';
    freePorts[bus] -= 1;
    if (bus !== was)
      findings.changed.push(
        `${key} moves from ${was} to ${bus === 'scsi' ? 'virtio-scsi' : bus}: the guest needs that driver`,
      );
    // The prefix `n3x-` belongs to n3x's own volumes, like that for the UEFI variables.
    const name = toValidName(key, 'disk').replace(/^n3x-/, 'disk-');
    const unique = contents.has(name) ? `${name}-${volumes.length}` : name;
    add({ name: unique, sizeMib: 1, fsType: 'none', bus }, contentsByKey.get(key));
    if (isExcluded) excluded.push(unique);
  }
  if (vm.firmware !== 'bios') add(EFI_VOLUME, vm.variables && contentsByKey.get(vm.variables.key));
  if (vm.tpm !== undefined) add(TPM_VOLUME, contentsByKey.get(vm.tpm.key));
  if (vm.firmware !== 'bios' && !contents.has(EFI_VOLUME.name)) {
    findings.changed.push(
      'the UEFI variables are new: if the guest does not boot, choose its loader on the VNC console, `n3xctl vm screen`',
    );
  }
  if (vm.tpm !== undefined && !contents.has(TPM_VOLUME.name))
    findings.changed.push('the TPM is new, and has none of its keys');
  if (volumes.length > VOLUMES_MAX) {
    findings.problems.push(
      `it needs ${volumes.length} volumes, and a VM has at most ${VOLUMES_MAX}: leave disks out with --disk KEY=none`,
    );
  }
  return { volumes, contents, excluded };
}

/** Plans the interfaces from the original's cards and the `--net` flags, and chooses one NIC model for all of them. */
function networkOf({ nics }: ForeignVm, { net, newMacs }: Choices, { problems, changed, dropped, notes }: Findings) {
  // One `--net` value for each card. A single `none` applies to all cards, and the default is `user`.
  const netValues = net?.join() === 'none' ? nics.map(() => 'none') : (net ?? nics.map(() => 'user'));
  if (netValues.length < nics.length) {
    const all = nics.map(({ key, link, vlan }) => `${key} on ${link}${vlan ? ` with VLAN ${vlan}` : ''}`).join(', ');
    problems.push(`it has ${nics.length} interfaces (${all}): give one --net for each, in this order`);
  }
  // The `--net` flags match the cards in file order, but the VM keeps the order that its guest saw. Additional cards
  // come last. `was` is the original card, if there is one.
  const cards = netValues
    .map((text, at) => ({ text, was: nics[at], place: nics[at]?.place ?? Number.MAX_SAFE_INTEGER }))
    .filter(({ text }) => text !== 'none')
    .sort((a, b) => a.place - b.place);
  dropped.push(...nics.filter((_, at) => netValues[at] === 'none').map(({ key }) => `${key} (as asked)`));
  // Use the first card's model, or e1000 if n3x does not support that model.
  const nic = NIC_MODELS.find((one) => one === (cards[0]?.was?.model ?? 'virtio')) ?? 'e1000';
  const macs = new Set<string>();
  const interfaces = cards.map(({ text, was }, at): InterfaceInput => {
    const parsed = parseInterface(text);
    if (was === undefined) return parsed;
    notes.push(`${was.key} was on ${was.link}, and gets --net ${text}`);
    if (was.vlan) dropped.push(`VLAN ${was.vlan} of ${was.key} (its --net must lead to that VLAN)`);
    if (was.model !== nic) changed.push(`${was.key} is a NIC of the model ${nic}, and was ${was.model}`);
    if (was.place !== at)
      changed.push(
        `${was.key} was NIC ${was.place + 1}, and is NIC ${at + 1}: the guest may give it the name and the settings of another`,
      );
    if (was.mac === undefined || namesMac(text) || newMacs) return parsed;
    const mac = normaliseMac(was.mac);
    const problem = macs.has(mac) ? 'another of its NICs has it' : macProblem(mac);
    macs.add(mac);
    if (problem !== undefined) changed.push(`${was.key} cannot keep the MAC ${mac}: ${problem}`);
    return problem === undefined ? { ...parsed, mac } : parsed;
  });
  if (interfaces.length > INTERFACES_MAX)
    problems.push(`a VM has at most ${INTERFACES_MAX} interfaces: leave the others out with --net none`);
  return { interfaces, nic };
}

/**
 * Returns notes on what a guest with a fixed address needs on each of its networks. `networks` are those that the user
 * may see.
 */
export function addressNotes({ spec }: Plan, networks: readonly { name: string; spec: NetworkSpec }[]): string[] {
  const notes = spec.source.interfaces.flatMap((one) => {
    if (one.type === 'user') return 'with --net user, the guest must get its address by DHCP';
    // Only an interface on a visible network, and without an address in its `--net`, gets a note.
    const network = 'network' in one && one.ipv4 === undefined && networks.find(({ name }) => name === one.network);
    if (!network) return [];
    const { name } = network;
    return network.spec.link?.bridge === undefined
      ? `if the guest has a fixed address, name it with --net network=${name},address=IP: n3x gives out the addresses of ${name}`
      : `a fixed address of the guest keeps working on ${name}, but \`vm ssh\`, probes and published ports need one from DHCP: reserve it in your router`;
  });
  return [...new Set(notes)];
}

/**
 * Chooses the machine type, firmware and related boot settings. `hasKeys` says whether the imported UEFI variables
 * contain Secure Boot keys, if that is known.
 */
function machineOf(vm: ForeignVm, hasKeys: boolean | undefined, { changed, dropped, notes }: Findings) {
  const machine = vm.machine.includes('q35') ? 'q35' : 'i440fx';
  if (vm.machine !== 'pc' && vm.machine !== 'q35')
    changed.push(`the machine ${vm.machine} becomes the ${machine} of its new host`);
  let firmware = hasKeys && vm.obeysKeys && machine === 'q35' ? 'secure' : vm.firmware;
  if (firmware === 'secure' && machine !== 'q35') {
    changed.push('Secure Boot is off, because it needs the machine q35');
    firmware = 'uefi';
  }
  if (hasKeys === undefined && vm.obeysKeys && firmware === 'uefi' && machine === 'q35') {
    notes.push('Secure Boot is off: n3x cannot see whether the original had keys for it');
  }
  // n3x runs the hardware clock in local time for Windows, and in UTC for all other guests.
  if (vm.hasLocalTime !== (vm.os === 'windows'))
    changed.push(`the hardware clock has ${vm.hasLocalTime ? 'UTC' : 'local time'} now`);
  const { data: uuid, success } = bootSchema.shape.uuid.safeParse(vm.uuid?.toLowerCase());
  if (!success) dropped.push('uuid (invalid)');
  return { machine, firmware, os: vm.os, tpm: vm.tpm !== undefined, ...(uuid && { uuid }) };
}

/**
 * Plans the VM. `contentsByKey` has the data of each disk, the UEFI variables and the TPM, by key. Throws `UsageError` for a
 * wrong flag.
 */
export function planImport(
  vm: ForeignVm,
  contentsByKey: ReadonlyMap<string, Content>,
  choices: Choices,
  findings: Findings,
): Plan {
  const { dropped, changed, notes, problems } = findings;
  for (const [text, { length }] of Map.groupBy(vm.dropped, String))
    dropped.push(length > 1 ? `${length} times ${text}` : text);
  const { volumes, contents, excluded } = volumesOf(vm, contentsByKey, choices, findings);
  const { interfaces, nic } = networkOf(vm, choices, findings);
  const diskBus = volumes[0]?.bus;
  const bootsFromNet = vm.bootsFromNet && interfaces.length > 0;
  if (diskBus === undefined && !bootsFromNet && problems.length === 0) {
    problems.push('it has no disk, and does not boot from the network: use `n3xctl vm create --iso`');
  }
  if (vm.wasRunning)
    notes.push('the original was not shut down when this file was written: a copy of a disk in use is damaged');
  if (vm.tpm !== undefined)
    notes.push('the TPM will measure a different firmware: have the recovery key of BitLocker or LUKS at hand');
  if (vm.hadCloudInit)
    changed.push(
      'cloud-init gets no data: create /etc/cloud/cloud-init.disabled in the original, or it may reset host keys and network',
    );
  const boot = bootSchema.parse({
    ...machineOf(vm, contents.get(EFI_VOLUME.name)?.hasKeys, findings),
    diskBus,
    nic,
    order: bootsFromNet ? ['net', 'disk', 'cdrom'] : undefined,
    // If n3x gave cloud-init its data, cloud-init would see a new instance, and replace host keys, host name and
    // network.
    cloudInit: false,
  });
  // Users of Home Assistant OS switch Secure Boot off in the firmware's menu, and only the variables record that.
  if (boot.firmware === 'secure' && !contents.has(EFI_VOLUME.name))
    notes.push(
      'new variables enforce Secure Boot: for an unsigned system, use `n3xctl vm update --firmware uefi` before its first start',
    );
  const labels = labelsOf(vm, findings);
  const spec: Plan['spec'] = {
    source: { kind: 'inline', volumes, interfaces, boot },
    ...(Object.keys(labels).length > 0 && { labels }),
    vcpu: vm.vcpu,
    memoryMib: vm.memoryMib,
    ...IMAGE_VM_TIMEOUTS,
    ...(vm.cpu !== undefined && { cpu: vm.cpu }),
    // The guest may show no login prompt on its serial port, so it counts as ready once its process runs. A guest that
    // switches itself off stays off.
    readiness: { type: 'process' },
    restart: { policy: 'on-failure' },
  };
  return { spec, contents, excluded, annotations: annotationsOf(vm, findings), isProtected: vm.isProtected === true };
}
