/** The summary card on the page of a VM: addresses, consoles, last backup, snapshots, high availability and memory. */

import { formatSpan } from '@n3x/cli/sdk/texts/age';
import { portText } from '@n3x/cli/sdk/texts/attachment-text';
import { isHighlyAvailable } from '@n3x/cli/sdk/texts/failover-text';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { addressTexts } from '@n3x/core/model/network/allocated-texts';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { hasScreen } from '@n3x/core/model/vm/screen';
import { h } from 'preact';
import { LOCAL } from '../../api/client.ts';
import { useRead } from '../../live/reading.ts';
import { copyable } from '../../parts/command.ts';
import { age, badge, box, dim, link, meter, type View } from '../../parts/elements.ts';
import { bytes } from '../../parts/words.ts';
import { formButton } from '../form-button.ts';
import { isShown, replicaProblems, snapshotButton } from '../snapshots.ts';

/** The VM, and its guest's report. */
export interface SummaryProps {
  readonly vm: VmView;
  readonly guest: GuestReport | null | undefined;
}

/** QEMU gives these addresses to every guest with user networking. They are unreachable from outside. */
const BEHIND_NAT = /^(?:10\.0\.2\.|fec0:)/;
/** Maximum number of guest-reported addresses to show. A guest that runs containers has many. */
const REPORTED_MAX = 2;

const tabLink = ({ name }: VmView, which: string, text: View) => link(`/vms/${name}?tab=${which}`, text);
const dimLine = (...children: View[]) => box('dim', ...children);

function portLine(port: VmView['ports'][number]): View {
  const inner = ` →\u00a0${port.guestPort}${port.protocol === 'udp' ? '/udp' : ''} `;
  return dimLine(port.address ? copyable(port.address, inner) : portText(port));
}

/** Shows the addresses that the cluster knows, or else those that the guest reports, and then the forwarded ports. */
function addresses({ vm, guest }: SummaryProps): View {
  const { spec, ports } = vm;
  const networkCards = spec.source.kind === 'inline' ? spec.source.interfaces : undefined;
  const hasOnlyNat = networkCards?.every(({ type }) => type === 'user') === true;
  const known = addressTexts(vm);
  const reported = (hasOnlyNat ? [] : (guest?.addresses ?? [])).flatMap(({ address }) =>
    BEHIND_NAT.test(address) ? [] : address,
  );
  const shown = known.length > 0 ? known : reported.slice(0, REPORTED_MAX);
  const noAddressText = networkCards?.length === 0 ? 'no network' : hasOnlyNat ? 'none, behind NAT' : 'not known yet';
  return [
    shown.length === 0 ? box('', noAddressText) : shown.map((address) => box('', h('code', null, address))),
    known.length === 0 && shown.length > 0 && dimLine('reported by the guest'),
    ports.map(portLine),
    hasOnlyNat && ports.length === 0 && box('', tabLink(vm, 'hardware', 'Add a network or a port')),
  ];
}

function lastBackup(vm: VmView): View {
  const { atMs, target, state, isUnknown, isPartial } = vm.copies?.backup ?? {};
  const warningText = vm.backups?.failure ? 'the last one failed' : state === 'late' ? 'late' : isPartial && 'partial';
  return [
    box(
      '',
      tabLink(vm, 'backups', atMs ? age(atMs, ' ago') : isUnknown ? 'not known' : 'never'),
      ' ',
      warningText && badge('warn', warningText),
    ),
    dimLine(
      // The state `unplanned` means that no schedule backs up the VM.
      [target && `in ${target}`, (state ?? 'unplanned') === 'unplanned' && 'no schedule'].filter(Boolean).join(', '),
    ),
  ];
}

function SnapshotCount({ vm }: { vm: VmView }): View {
  const { data } = useRead('listSnapshots', { query: { ...LOCAL, vm: vm.name } }, ['snapshot', 'volume', 'host']);
  const all = data?.items.filter(isShown) ?? [];
  const { ready = [], ...others } = Object.groupBy(all, ({ state }) => state);
  const newest = ready.at(-1);
  const parts = [
    ...(newest ? [[`${ready.length}, the newest `, age(newest.atMs, ' ago')]] : []),
    ...Object.entries(others).map(([state, { length }]) => `${length} ${state}`),
  ];
  const text = parts.length === 0 ? 'none' : parts.map((part, at) => [at > 0 && '; ', part]);
  return box('between', data && tabLink(vm, 'snapshots', text), snapshotButton(vm.name));
}

/**
 * Describes what happens if the VM's host dies. The failover setting alone protects nothing: a failover needs a
 * replica.
 */
function failoverOutlook(vm: VmView): View {
  const { maxLossSeconds } = vm.spec;
  if (maxLossSeconds === undefined) return 'it restarts on another host';
  const problems = replicaProblems(vm.replicas);
  if (problems) return [badge('warn', vm.replicas?.newest ? 'replica problem' : 'cannot fail over'), ' ', problems];
  if (!vm.replicas?.newest) return 'it has no replica yet, so it cannot fail over';
  return `a failover may lose ${formatSpan(maxLossSeconds * 1000)} of writes`;
}

function availability(vm: VmView): View {
  const { name, pending } = vm;
  // For a running guest, failover takes effect only once the host confirms its fencing watchdog.
  const isTurningOn = pending?.fields.includes('failover') === true && pending.spec.failover === 'restart';
  const isOn = isTurningOn || isHighlyAvailable(vm);
  const state = isOn ? failoverOutlook(vm) : 'if its host dies, it waits for that host';
  return [
    box(
      'actions',
      formButton({
        label: 'High availability',
        isOn,
        needs: 'vm.update',
        target: { name },
        form: (forms) => forms.switchAvailability(vm, !isOn),
      }),
      isTurningOn ? 'turning on' : isOn ? 'on' : 'off',
    ),
    dimLine(isTurningOn ? 'its host has not confirmed this yet' : state),
  ];
}

/** Shows the memory in use if the guest reports it, and otherwise only the size. */
function memory({ vm, guest }: SummaryProps): View {
  const { memoryMib } = vm.status.evaluated ?? vm.spec;
  if (!guest?.memory) return roughSizeMib(vm.power === 'stopped' ? vm.spec.memoryMib : memoryMib);
  const { totalBytes, freeBytes } = guest.memory;
  return [
    meter(totalBytes - freeBytes, memoryMib * 2 ** 20, bytes),
    dimLine(`${bytes(freeBytes)} free, as reported by the guest`),
  ];
}

export function Summary(props: SummaryProps): View {
  const { vm } = props;
  const parts = {
    Addresses: addresses(props),
    Console: [
      hasScreen(vm.spec) && box('', tabLink(vm, 'screen', 'Open VNC')),
      box('', tabLink(vm, 'console', 'Open serial')),
    ],
    'Last backup': lastBackup(vm),
    Snapshots: vm.volumes ? h(SnapshotCount, { vm }) : dim('it has no disk'),
    'High availability': availability(vm),
    Memory: memory(props),
  };
  return h(
    'dl',
    { class: 'card summary' },
    Object.entries(parts).map(([name, value]) => h('div', null, h('dt', null, name), h('dd', null, value))),
  );
}
