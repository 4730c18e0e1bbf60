/** What people look for first on the page of a VM. */
import { formatSpan } from '@n3x/cli/sdk/texts/age';
import { portText } from '@n3x/cli/sdk/texts/attachment-text';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { addressTexts } from '@n3x/core/model/network/allocated-texts';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { hasScreen } from '@n3x/core/model/vm/screen';
import { h } from 'preact';
import { LOCAL } from '../../api/client.ts';
import { useRead } from '../../live/reading.ts';
import { age, badge, box, dim, link, meter, type View } from '../../parts/elements.ts';
import { bytes } from '../../parts/words.ts';
import { formButton } from '../form-button.ts';
import { isShown, replicaProblems, snapshotButton } from '../snapshots.ts';
import { ifHostDies, isHighlyAvailable } from '../vm/if-host-dies.ts';

/** The VM, and what its guest has said. */
export interface SummaryProps {
  readonly vm: VmView;
  readonly guest: GuestReport | null | undefined;
}

/** QEMU gives these to every guest with user networking. Nobody outside reaches them. */
const BEHIND_NAT = /^(?:10\.0\.2\.|fec0:)/;
/** Addresses that are taken from the guest. One that runs containers has many. */
const SAID_MAX = 2;

const tab = ({ name }: VmView, which: string, text: View) => link(`/vms/${name}?tab=${which}`, text);
const unbroken = (port: VmView['ports'][number]) => portText(port).replaceAll(' ', '\u00a0');
const remark = (...children: View[]) => box('dim', ...children);

function addresses({ vm, guest }: SummaryProps): View {
  const { spec, ports, hostName } = vm;
  const cards = spec.source.kind === 'inline' ? spec.source.interfaces : undefined;
  const hasOnlyNat = cards?.every(({ type }) => type === 'user') === true;
  const known = addressTexts(vm);
  const said = (hasOnlyNat ? [] : (guest?.addresses ?? [])).flatMap(({ address }) =>
    BEHIND_NAT.test(address) ? [] : address,
  );
  const shown = known.length > 0 ? known : said.slice(0, SAID_MAX);
  const none = cards?.length === 0 ? 'no network' : hasOnlyNat ? 'none, behind NAT' : 'not known yet';
  return [
    shown.length === 0 ? box('', none) : shown.map((address) => box('', h('code', null, address))),
    known.length === 0 && shown.length > 0 && remark('reported by the guest'),
    ports.length > 0 && remark(`Ports${hostName ? ` of ${hostName}` : ''}: ${ports.map(unbroken).join(', ')}`),
    hasOnlyNat && ports.length === 0 && box('', tab(vm, 'hardware', 'Add a network or a port')),
  ];
}

function lastBackup(vm: VmView): View {
  const { good = [], failure } = vm.backups ?? {};
  const [newest] = good.toSorted((a, b) => b.atMs - a.atMs);
  const state = vm.copies?.backup?.state;
  const trouble = failure ? 'the last one failed' : state === 'late' && 'late';
  return [
    box('', tab(vm, 'backups', newest ? age(newest.atMs, ' ago') : 'never'), ' ', trouble && badge('warn', trouble)),
    remark(
      [newest && `in ${newest.target}`, (state ?? 'unplanned') === 'unplanned' && 'no schedule']
        .filter(Boolean)
        .join(', '),
    ),
  ];
}

function SnapshotCount({ vm }: { vm: VmView }): View {
  const { data } = useRead('listSnapshots', { query: { ...LOCAL, vm: vm.name } }, ['snapshot']);
  const all = data?.items.filter((one) => isShown(one) && one.state === 'ready') ?? [];
  const newest = all.at(-1);
  const text = newest ? [`${all.length}, the newest `, age(newest.atMs, ' ago')] : 'none';
  return box('between', data && tab(vm, 'snapshots', text), snapshotButton(vm.name));
}

/** The setting alone protects nothing: a failover needs a replica. */
function outlook(vm: VmView): View {
  const { maxLossSeconds } = vm.spec;
  if (maxLossSeconds === undefined) return ifHostDies(vm);
  if (!vm.replicas?.newest) return 'it has no replica yet, so it cannot fail over';
  if (replicaProblems(vm.replicas)) return badge('warn', 'replica problem');
  return `a failover may lose ${formatSpan(maxLossSeconds * 1000)} of writes`;
}

function availability(vm: VmView): View {
  const { name, pending } = vm;
  // The host of a running guest first has to arm its fence.
  const isArming = pending?.fields.includes('failover') === true && pending.spec.failover === 'restart';
  const isOn = isArming || isHighlyAvailable(vm);
  const state = isOn ? outlook(vm) : 'if its host dies, it waits for that host';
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
      isArming ? 'turning on' : isOn ? 'on' : 'off',
    ),
    remark(isArming ? 'its host has not confirmed this yet' : state),
  ];
}

function memory({ vm, guest }: SummaryProps): View {
  const { memoryMib } = vm.status.evaluated ?? vm.spec;
  if (!guest?.memory) return roughSizeMib(vm.power === 'stopped' ? vm.spec.memoryMib : memoryMib);
  const { totalBytes, freeBytes } = guest.memory;
  return [
    meter(totalBytes - freeBytes, memoryMib * 2 ** 20, bytes),
    remark(`${bytes(freeBytes)} free, as reported by the guest`),
  ];
}

/** The card. */
export function Summary(props: SummaryProps): View {
  const { vm } = props;
  const parts = {
    Addresses: addresses(props),
    Console: [hasScreen(vm.spec) && box('', tab(vm, 'screen', 'Open VNC')), box('', tab(vm, 'console', 'Open serial'))],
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
