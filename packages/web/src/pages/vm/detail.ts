/** The page of one VM. */

import { formatSpan } from '@n3x/cli/sdk/texts/age';
import { failoverText } from '@n3x/cli/sdk/texts/failover-text';
import { cpuText, liveMigrationText, moveFields } from '@n3x/cli/sdk/texts/move-text';
import { standbyText } from '@n3x/cli/sdk/texts/standby-text';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { roughSizeMib } from '@n3x/core/model/quantity';
import {
  AFTER_TIMEOUT_SECONDS,
  predecessorNames,
  skippedText,
  WAITS_FOR_VM,
} from '@n3x/core/model/start-order/start-order';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { killedText } from '@n3x/core/model/vm/killed-text';
import { hasScreen } from '@n3x/core/model/vm/screen';
import { h } from 'preact';
import { useMemo } from 'preact/hooks';
import { LOCAL, send } from '../../api/client.ts';
import { go, useParameter } from '../../live/address.ts';
import { useIsBarred } from '../../live/caller.ts';
import { useRead } from '../../live/reading.ts';
import { ctl } from '../../parts/command.ts';
import {
  age,
  box,
  card,
  choice,
  code,
  dim,
  fields,
  link,
  meter,
  notice,
  prose,
  tags,
  type View,
} from '../../parts/elements.ts';
import { Log, TAIL } from '../../parts/log.ts';
import { objectLink, vmBadge } from '../../parts/objects.ts';
import { onDemand } from '../../parts/on-demand.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { Situations } from '../../parts/situations.ts';
import { useTabs } from '../../parts/tabs.ts';
import { count } from '../../parts/words.ts';
import { LastEvents } from '../events/table.ts';
import { type FormButtonProps, formButton } from '../form-button.ts';
import type { SummaryProps } from '../later/vm-summary.ts';
import { Prune } from '../prune.ts';
import { replicaState, Snapshots } from '../snapshots.ts';
import { Usage } from '../usage.ts';
import { VmActionBar } from './actions.ts';
import { Builds } from './builds.ts';
import { sourceFields } from './machine.ts';
import { Placement } from './placement.ts';

const Console = onDemand<{ name: string }>('terminal', async () => (await import('./terminal.ts')).Console);
const Screen = onDemand<{ vm: VmView; runs: boolean }>('screen', async () => (await import('./screen/view.ts')).Screen);
const Guest = onDemand<{ guest: GuestReport }>(null, async () => (await import('../later/guest.ts')).Guest);
const Summary = onDemand<SummaryProps>('summary', async () => (await import('../later/vm-summary.ts')).Summary);
const Hardware = onDemand<{ vm: VmView }>(null, async () => (await import('../later/hardware.ts')).Hardware);
const Pending = onDemand<{ vm: VmView }>(null, async () => (await import('../later/pending.ts')).Pending);
const Backups = onDemand<{ vm: string }>(null, async () => (await import('../later/pages.ts')).Backups);

/** Whether the VM's hypervisor runs. It does not yet while the VM waits for the VMs that it starts after. */
const hasProcess = ({ phase, status }: VmView) =>
  ['starting', 'running', 'unhealthy', 'stopping'].includes(phase) && status.reason !== WAITS_FOR_VM;
const usageCharts = (vm: VmView) => h(Usage, { kind: 'vm', name: vm.name, isOff: !hasProcess(vm) });

/** Shows the progress of a live migration, which copies the disks first and then the memory. */
function moveMeter({ moving }: VmView): View {
  const { doneMib = 0, totalMib = 0 } = (moving && 'step' in moving && moving.live?.progress) || {};
  return totalMib > 0 && meter(doneMib, totalMib, roughSizeMib, 'busy');
}

/** The VM's own work gets notices. That of its jobs and snapshots is too frequent for that, and is in its details. */
function activityNotices(vm: VmView): View {
  return vm.activities?.map(
    ({ work, message, progress }) =>
      work && notice('busy', `It ${message}`, progress, work === 'moving' && moveMeter(vm)),
  );
}

function notesCard(vm: VmView): View {
  const { name, annotations } = vm;
  return card(
    'Notes',
    formButton({ label: 'Edit notes', needs: 'vm.annotate', target: { name }, form: (forms) => forms.editNotes(vm) }),
    h('p', { class: 'notes' }, annotations?.notes ?? dim('No notes.')),
  );
}

/** Only an image-based guest that boots from a disk can become a template. */
function templateButton(vm: VmView): View {
  const { name, spec, volumes = [] } = vm;
  if (spec.source.kind !== 'inline' || spec.source.boot === undefined || volumes.every(isMachineVolume)) return null;
  const form: FormButtonProps['form'] = (forms) => forms.makeTemplate(vm);
  return formButton({ label: 'Make a template', needs: 'vm.export', target: { name }, form });
}

function settingButtons(vm: VmView): View {
  const { name, memberOf } = vm;
  const target = { name };
  return [
    !memberOf && formButton({ label: 'Edit', needs: 'vm.update', target, form: (forms) => forms.editVm(vm) }),
    formButton({ label: 'Clone', needs: 'vm.clone', target, form: (forms) => forms.cloneVm(vm) }),
    templateButton(vm),
    !memberOf && formButton({ label: 'Rename', needs: 'vm.rename', target, form: (forms) => forms.renameVm(vm) }),
  ];
}

/**
 * Links to the VMs that this VM starts after. Each link leads to the filtered VM list, because the name may be a set or
 * no longer exist.
 */
function startsAfter({ name, spec }: VmView): View {
  const limit = formatSpan(1000 * (spec.afterTimeoutSeconds ?? AFTER_TIMEOUT_SECONDS));
  const links = predecessorNames(name, spec).map((one, at) => [at > 0 && ', ', link(`/vms?q=${one}`, one)]);
  return links.length > 0 && [links, dim(` (waits at most ${limit})`)];
}

/**
 * The notices about the VM's state: pending changes, its work, and problems with quotas,
 * mirrors, backups and other regular copies.
 */
function stateNotices(vm: VmView): View {
  const { name, phase, moveFailure, overQuota, replaced, copies, mirrorProblem, standby } = vm;
  return [
    vm.pending && h(Pending, { vm }),
    activityNotices(vm),
    moveFailure && notice('warn', 'Its last move failed', moveFailure.message),
    overQuota && notice('warn', 'It exceeds a quota', overQuota),
    mirrorProblem && notice('warn', 'Its mirror is degraded', mirrorProblem),
    Object.entries(copies ?? {}).map(
      ([kind, copy]) => copy?.problem && notice('warn', `Its ${kind}s have a problem`, copy.problem.message),
    ),
    phase === 'running' &&
      standby?.warning &&
      notice('warn', 'No standby host is ready, so a failover would have to build it first', standby.warning),
    replaced &&
      notice(
        'quiet',
        `A restore or a failover has replaced ${count(replaced.length, 'volume')}`,
        `The later writes are kept in ${replaced.map(({ uid }) => uid).join(', ')}.`,
        box('actions', h(Prune, { vm: name }), link(`/volumes?q=${name}`, 'Show its volumes')),
      ),
  ];
}

function Overview({ vm }: { vm: VmView }): View {
  const { name, spec, status, memberOf } = vm;
  const guest = useRead('getVmGuest', hasProcess(vm) ? { params: { name } } : null, [`vm/${name}`, 'clock']).data
    ?.guest;
  const { vcpu, memoryMib } = status.evaluated ?? spec;
  // The notes have their own card. It is near the top if there are notes, and otherwise near the end.
  const { notes: _, ...annotations } = vm.annotations ?? {};
  return [
    stateNotices(vm),
    vm.phase === 'pending' && !vm.situation?.next && h(Placement, { vm }),
    h(Summary, { vm, guest }),
    vm.annotations?.notes !== undefined && notesCard(vm),
    usageCharts(vm),
    box(
      'columns',
      card(
        'Details',
        null,
        fields({
          Host: objectLink('host', vm.hostName) ?? 'none',
          Project: vm.project,
          Set: memberOf && link(`/vms?q=set=${memberOf.set}`, memberOf.set),
          Networks: vm.allocation.addresses?.map(({ network }) => network).join(', '),
          MACs: code(vm.allocation.macs.join(', ')),
          Replica: replicaState(vm.replicas),
          Standby: vm.standby && (vm.standby.warning === null ? standbyText(vm.standby) : 'no host is ready'),
          Busy: vm.activities?.map(({ message }) => `it ${message}`).join('; '),
          'Live migration': prose(liveMigrationText(vm)),
          ...Object.fromEntries(moveFields(vm)),
          'Recent restarts': status.startedAgain,
          'Last start': status.skipped && skippedText(status.skipped),
          'Last stop': status.killed === undefined ? undefined : killedText(vm, status.killed),
          Created: age(vm.createdAtMs, ' ago'),
          Annotations: tags(annotations),
        }),
      ),
      card(
        'Spec',
        link(`/vms/${vm.name}?tab=hardware`, 'All hardware'),
        fields({
          Size: `${count(vcpu, 'vCPU')}, ${roughSizeMib(memoryMib)} of memory`,
          'CPU model': cpuText(vm),
          ...sourceFields(vm),
          ...(spec.source.kind === 'inline' && {
            Devices: spec.source.devices?.join(', '),
            Folders: spec.source.shares?.map(({ name, mountPoint }) => `${name} at ${mountPoint}`).join(', '),
          }),
          'Starts after': startsAfter(vm),
          'If its host dies': prose(failoverText(vm)),
          Labels: tags(spec.labels),
        }),
        h(
          'details',
          null,
          h('summary', null, 'The whole spec'),
          h('pre', { class: 'json' }, JSON.stringify(spec, null, 2)),
        ),
      ),
    ),
    vm.annotations?.notes === undefined && notesCard(vm),
    guest && h(Guest, { guest }),
    h(LastEvents, { about: { kind: 'vm', name: vm.name } }),
  ];
}

function consoleTab(vm: VmView): View {
  const placeholder = empty('The guest does not run', `${vm.name} is ${vm.phase}. The console opens when it starts.`);
  const remark = box(
    'remark',
    'The serial console is a text terminal on the serial port of the guest. It needs no network.',
  );
  return [
    box('card', hasProcess(vm) ? h(Console, { name: vm.name, key: vm.status.pid }) : placeholder, remark),
    usageCharts(vm),
  ];
}

function screenTab(vm: VmView): View {
  const placeholder = empty('This VM has no VNC console', 'Nix builds its guest. Use its serial console.');
  const remark = box('remark', 'The VNC console is the monitor, keyboard and mouse of the guest. It needs no network.');
  return box('card', hasScreen(vm.spec) ? [h(Screen, { vm, runs: hasProcess(vm) }), remark] : placeholder);
}

export function VmPage({ name }: { name: string }): View {
  const reading = useRead('getVm', { params: { name }, query: LOCAL }, [`vm/${name}`, 'host', 'clock']);
  const { data } = reading;
  const items = useMemo(() => [data?.situation ?? []].flat(), [data]);
  const [log, setLog] = useParameter('log');
  const isBarred = useIsBarred('vm.console', { name });
  const kind = log === 'build' || isBarred ? 'build' : 'console';
  const logView = ({ hostName, phase }: VmView) => {
    if (hostName === null) return empty('No logs yet', 'A VM has logs once it has a host.');
    const controls =
      !isBarred &&
      choice(
        'Kind of log',
        [
          ['console', 'Console'],
          ['build', 'Build'],
        ],
        kind,
        setLog,
      );
    const open = (signal: AbortSignal) => send('getVmLogs', { params: { name }, query: { ...TAIL, kind } }, signal);
    return h(Log, { source: `${kind} ${hostName} ${phase}`, controls, open });
  };
  const [tab, tabs] = useTabs<VmView>([
    { title: 'Overview', command: ctl('vm show', name), draw: (vm) => h(Overview, { vm }) },
    { title: 'Hardware', command: ctl('vm show', name), draw: (vm) => [stateNotices(vm), h(Hardware, { vm })] },
    {
      title: 'VNC console',
      name: 'screen',
      command: ctl('vm screen', name),
      draw: screenTab,
      hidden: !(data && hasScreen(data.spec)),
    },
    { title: 'Serial console', name: 'console', command: ctl('vm console', name), draw: consoleTab },
    {
      title: 'Logs',
      command: ctl(kind === 'build' ? 'vm logs --build' : 'vm logs -f', name),
      draw: (vm) => box('card', logView(vm)),
    },
    {
      title: 'Snapshots',
      command: ctl('snapshot list', name),
      draw: () => h(Snapshots, { vm: name }),
      hidden: !data?.volumes,
    },
    { title: 'Backups', command: ctl('backup list', name), draw: () => h(Backups, { vm: name }) },
    { title: 'Placement', command: ctl('vm explain', name), draw: (vm) => h(Placement, { vm }) },
    { title: 'Builds', command: ctl('vm history', name), draw: (vm) => h(Builds, { vm }) },
  ]);
  return page(
    {
      title: name,
      parent: ['/vms', 'VMs'],
      command: tab.command,
      state: data && [vmBadge(data), dim('for ', age(data.status.sinceMs))],
    },
    loaded(reading, (vm) => [
      // An outage comes first, and on every tab.
      vm.situation?.next && h(Situations, { items }),
      box('bar', tabs, h(VmActionBar, { vm, more: settingButtons(vm), deleted: () => go('/vms') })),
      !vm.situation?.next && ['Overview', 'Hardware'].includes(tab.title) && h(Situations, { items }),
      tab.draw(vm),
    ]),
  );
}
