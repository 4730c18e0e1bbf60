/** The Hardware tab of a VM: each part with its value, and the buttons that open the forms to change it. */

import { nicAddresses, nicConnectionText, portText } from '@n3x/cli/sdk/texts/attachment-text';
import { filesText } from '@n3x/cli/sdk/texts/guest-text';
import { bootOrderText, FIRMWARE_NAMES } from '@n3x/cli/sdk/texts/machine-text';
import { cpuText } from '@n3x/cli/sdk/texts/move-text';
import type { VmView } from '@n3x/core/api/schemas';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { hardwareOf } from '@n3x/core/model/vm/hardware-revision';
import type { InlineSource } from '@n3x/core/model/vm/vm';
import { h } from 'preact';
import { LOCAL } from '../../api/client.ts';
import type { List, Part } from '../../forms/catalogue.ts';
import { asWanted, wantedPorts } from '../../forms/vm/wanted.ts';
import { useRead } from '../../live/reading.ts';
import { copyable } from '../../parts/command.ts';
import { box, card, code, dim, link, notice, prose, type View } from '../../parts/elements.ts';
import { objectLink } from '../../parts/objects.ts';
import { actionColumn, table } from '../../parts/table.ts';
import { count } from '../../parts/words.ts';
import { type FormButtonProps, formButton } from '../form-button.ts';
import { detachedButtons, volumeSize } from '../volumes.ts';

/** A part, its value, and its buttons. */
type Row = readonly [name: string, value: View, buttons?: View];

/** A button for `vm update`. For a VM of a set, it changes the set. */
function updateButton({ name, memberOf }: VmView, label: string, about: string, form: FormButtonProps['form']): View {
  const needs = memberOf ? 'vmset.update' : 'vm.update';
  return formButton({ label, about, needs, target: { name: memberOf?.set ?? name }, form });
}

const removeButton = (vm: VmView, list: List, position: number, what: string): View =>
  updateButton(vm, 'Remove', what, (forms) => forms.removeItem(vm, list, position, what));

/** Shows a main value, followed by dimmed details. Empty details are left out. */
function withDetails(first: View, ...others: readonly View[]): View {
  return box('details', h('span', null, first), ...others.filter(Boolean).map((one) => dim(one)));
}

function section(title: string, buttons: View, rows: readonly Row[], emptyText = 'None.'): View {
  return card(
    title,
    box('actions', buttons),
    table({
      label: title,
      rows,
      id: ([name]) => name,
      empty: h('p', null, dim(emptyText)),
      columns: [
        { head: 'Part', classes: 'part', cell: ([name]) => name },
        { head: 'Value', classes: 'prose', cell: ([, value]) => value },
        actionColumn<Row>(([, , buttons]) => buttons),
      ],
    }),
  );
}

/** The spec fields that each row shows, by the last segment of their path. */
const PART_FIELDS: Readonly<Record<Part, readonly string[]>> = {
  Processors: ['vcpu', 'cpu'],
  Memory: ['memoryMib'],
  Firmware: ['firmware', 'tpm'],
  'Boot order': ['order'],
  Machine: ['hypervisor', 'machine', 'os', 'hardware'],
  'Disk settings': ['diskBus', 'diskCache', 'diskMibPerSecond', 'diskIops'],
  'Card model': ['nic', 'netQueues'],
};

/** Returns the remark "from the next start" if one of `fields` has a pending change. */
const pendingMark = ({ pending }: VmView, fields: readonly string[]): View =>
  pending?.fields.some((field) => fields.includes(field.split('.').at(-1) ?? '')) && 'from the next start';

function systemRows(vm: VmView, source: InlineSource): Row[] {
  const { boot, hypervisor, diskCache, diskMibPerSecond, diskIops } = source;
  const row = (part: Part, first: View, ...others: View[]): Row => [
    part,
    withDetails(first, ...others, pendingMark(vm, PART_FIELDS[part])),
    updateButton(vm, 'Edit', part, (forms) => forms.editPart(vm, part)),
  ];
  const isQemu = hypervisor === 'qemu';
  // An empty drive has `null` as its image.
  const images = (boot?.cdroms ?? []).flatMap((image) => (image === null ? [] : [objectLink('image', image)]));
  const rows: (Row | false | undefined)[] = [
    row('Processors', count(vm.spec.vcpu, 'vCPU'), cpuText(vm)),
    row('Memory', roughSizeMib(vm.spec.memoryMib)),
    boot && row('Firmware', FIRMWARE_NAMES[boot.firmware], boot.tpm && 'TPM 2.0'),
    boot && row('Boot order', bootOrderText(boot.order)),
    boot && [
      'CD-ROM',
      images.length > 0 ? box('details', images) : 'Empty',
      updateButton(vm, 'Edit', 'CD-ROM', (forms) => forms.changeCdroms(vm)),
    ],
    row(
      'Machine',
      boot ? (vm.identity?.machineType ?? boot.machine) : hypervisor,
      boot && `for ${boot.os}`,
      isQemu && `hardware revision ${hardwareOf(vm)}`,
    ),
    isQemu &&
      row(
        'Disk settings',
        diskCache === 'writeback' ? 'Host cache' : 'No cache',
        boot && `${boot.diskBus} bus`,
        diskMibPerSecond && `at most ${diskMibPerSecond} MiB/s`,
        diskIops && `at most ${diskIops} IOPS`,
      ),
    boot && row('Card model', boot.nic, boot.netQueues && count(boot.netQueues, 'queue')),
  ];
  return rows.filter((one) => one !== false && one !== undefined);
}

/** The Disks section. The volumes for UEFI variables and the TPM can only be moved. */
function disksSection(vm: VmView, { volumes, boot, ...source }: InlineSource): View {
  const target = { project: vm.project };
  const isOutsideSet = vm.memberOf === undefined;
  const rows = (vm.volumes ?? []).map((disk): Row => {
    const { name, fsType, pool, place } = disk;
    const about = `disk ${name}`;
    const poolTexts = [
      `pool ${pool}${place ? ` on ${place.host}` : ''}`,
      disk.poolMove && `moves to the pool ${disk.poolMove.pool}`,
      disk.poolMoveFailure && `its last move failed: ${disk.poolMoveFailure.message}`,
    ];
    const move = formButton({
      label: 'Move',
      about,
      needs: 'volume.move',
      target,
      form: (forms) => forms.moveDisk(disk),
    });
    if (isMachineVolume(disk))
      return [
        name,
        withDetails(name.endsWith('tpm') ? 'The state of its TPM' : 'Its UEFI variables', ...poolTexts),
        move,
      ];
    const { mountPoint, bus = boot?.diskBus, keep } = volumes.find((one) => one.name === name) ?? {};
    return [
      name,
      withDetails(
        volumeSize(disk),
        mountPoint ? `${fsType} at ${mountPoint}` : !boot && 'not mounted',
        bus,
        ...poolTexts,
        keep && 'kept when the VM is deleted',
        disk.protection?.backup === false && 'excluded from backups',
      ),
      [
        updateButton(vm, 'Edit', about, (forms) => forms.editDisk(vm, name)),
        formButton({ label: 'Grow', about, needs: 'volume.grow', target, form: (forms) => forms.growVolume(disk) }),
        move,
        formButton({
          label: 'Backups',
          about: `of ${about}`,
          needs: 'volume.set',
          target,
          form: (forms) => forms.diskBackups(disk),
        }),
        isOutsideSet &&
          formButton({
            label: 'Detach',
            about,
            needs: 'volume.detach',
            target,
            form: (forms) => forms.detachDisk(vm, disk),
          }),
      ],
    ];
  });
  const add =
    isOutsideSet &&
    formButton({ label: 'Add disk', needs: 'volume.create', target, form: (forms) => forms.addDisk(vm) });
  return section('Disks', add, rows, `The guest ${filesText({ ...source, volumes, boot }, [], 'a disk at /')}.`);
}

/** The VM's former disks. They take space until somebody deletes them. */
function DetachedDisks({ vm }: { vm: VmView }): View {
  const { data } = useRead('listVolumes', { query: LOCAL }, ['volume']);
  const rowOf = (disk: VolumeView): Row => [
    `${disk.name} (${disk.uid})`,
    withDetails(
      volumeSize(disk),
      `pool ${disk.pool} on ${disk.host}`,
      disk.replaced && `replaced by a ${disk.replaced.by}`,
    ),
    detachedButtons(disk, vm),
  ];
  const formerDisks =
    data?.items.filter(
      (one) => one.state === 'kept' && one.formerVm === vm.name && !one.standalone && !one.vmDeleted,
    ) ?? [];
  return formerDisks.length > 0 && section('Detached disks', null, formerDisks.map(rowOf));
}

function networksSection(vm: VmView, { interfaces }: InlineSource): View {
  const rows = interfaces.map((one, at): Row => {
    const about = `card ${at + 1}`;
    return [
      `Card ${at + 1}`,
      withDetails(
        nicConnectionText(one),
        code(nicAddresses(vm, at).join(', ')),
        vm.allocation.macs[at] ? code(vm.allocation.macs[at]) : 'from the next start',
      ),
      [updateButton(vm, 'Edit', about, (forms) => forms.editCard(vm, at)), removeButton(vm, 'net', at, about)],
    ];
  });
  const add = updateButton(vm, 'Add network', '', (forms) => forms.editCard(vm));
  return section('Networks', add, rows, 'The guest has no network card.');
}

function portsSection(vm: VmView, { forwards }: InlineSource): View {
  const rows = wantedPorts(vm).map((one, at): Row => {
    const { hostPort, clusterPort, guestPort, protocol } = one;
    const about = `port ${portText(one)}`;
    const kind = `${protocol.toUpperCase()} port`;
    // The port that clients connect to: on the virtual IP, or else on the VM's host.
    const outerPortText = clusterPort
      ? `${kind} ${clusterPort} of the virtual IP`
      : `${hostPort === undefined ? `A free ${kind}` : `${kind} ${hostPort}`} of ${vm.hostName ?? 'its host'}`;
    const isAutomatic = !clusterPort && forwards[at]?.hostPort === undefined;
    const present = vm.ports.find((old) => portText(old) === portText(one));
    return [
      portText(one),
      withDetails(
        `${outerPortText} leads to port ${guestPort} of the guest`,
        present?.address && copyable(present.address),
        isAutomatic && 'chosen by n3x',
        present === undefined && 'from the next start',
      ),
      [updateButton(vm, 'Edit', about, (forms) => forms.editPort(vm, at)), removeButton(vm, 'forward', at, about)],
    ];
  });
  return section(
    'Forwarded ports',
    updateButton(vm, 'Add port', '', (forms) => forms.editPort(vm)),
    rows,
  );
}

function devices(vm: VmView, { devices = [], shares = [] }: InlineSource): View {
  const rows = [
    ...devices.map((name, at): Row => [name, 'Passed through', removeButton(vm, 'device', at, `device ${name}`)]),
    ...shares.map(({ name, mountPoint }, at): Row => {
      const about = `folder ${name}`;
      const edit = updateButton(vm, 'Edit', about, (forms) => forms.editShare(vm, at));
      return [name, `A folder of the host, at ${mountPoint}`, [edit, removeButton(vm, 'share', at, about)]];
    }),
  ];
  const buttons = [
    updateButton(vm, 'Add device', '', (forms) => forms.passDevice(vm)),
    updateButton(vm, 'Add folder', '', (forms) => forms.editShare(vm)),
  ];
  return section('Devices and shared folders', buttons, rows);
}

/**
 * The tab's content for a VM that its own flake defines. n3x knows only the hardware that evaluating the flake
 * reported.
 */
function flakeHardware(
  vm: VmView,
  { ref, attribute, networks = [] }: Exclude<VmView['spec']['source'], InlineSource>,
): View {
  const { evaluated } = vm.status;
  const { vcpu, memoryMib } = evaluated ?? vm.spec;
  const remark = evaluated === undefined && 'reserved until its first build';
  const addressRows = networks.map(({ network }, at): Row => {
    const addresses = nicAddresses(vm, at).join(', ');
    return [`${at + 1}: ${network}`, code(addresses), removeButton(vm, 'network', at, `the address in ${network}`)];
  });
  return [
    notice(
      'quiet',
      'Its flake defines its hardware',
      prose(
        `Change processors, memory, disks and network cards in \`${ref}#${attribute}\`. Then build it again under Edit.`,
      ),
    ),
    section('System', null, [
      ['Processors', withDetails(count(vcpu, 'vCPU'), remark)],
      ['Memory', withDetails(roughSizeMib(memoryMib), remark)],
    ]),
    section(
      'Reserved addresses',
      updateButton(vm, 'Reserve address', '', (forms) => forms.reserveAddress(vm)),
      addressRows,
    ),
  ];
}

/** Shows the hardware as it will be once the pending changes take effect. */
export function Hardware({ vm: present }: { vm: VmView }): View {
  // Replace the VM's spec with its pending one.
  const vm = asWanted(present);
  const { memberOf, collection, spec } = vm;
  const { source } = spec;
  return box(
    'stack hardware',
    vm.revision?.restores !== undefined &&
      notice('quiet', 'Its last change was rolled back', link(`/vms/${vm.name}?tab=builds`, 'The tab Builds says why')),
    memberOf &&
      notice(
        'quiet',
        `${vm.name} belongs to the set ${memberOf.set}`,
        'A change here changes all VMs of the set, except that Grow enlarges only this disk. A set cannot gain or lose disks.',
      ),
    collection &&
      notice(
        'quiet',
        `The files of the collection ${collection.name} describe ${vm.name}`,
        'Make each change there too, because their next apply restores what they say.',
      ),
    source.kind === 'flake'
      ? flakeHardware(vm, source)
      : [
          section('System', null, systemRows(vm, source)),
          disksSection(vm, source),
          h(DetachedDisks, { vm }),
          networksSection(vm, source),
          portsSection(vm, source),
          source.hypervisor === 'qemu' && devices(vm, source),
        ],
  );
}
