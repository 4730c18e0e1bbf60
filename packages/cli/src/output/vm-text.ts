/** Formats VMs for people: the table of `vm list`, the details of `vm show`, and the line after a change. */

import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { revisionText, SOURCE_NAMES } from '@n3x/core/model/cluster/source-text';
import { claimedDevices, DEVICE_MISSING, sharesOf } from '@n3x/core/model/device/device-uses';
import { attachmentText } from '@n3x/core/model/needs/setup-text';
import { addressTexts } from '@n3x/core/model/network/allocated-texts';
import type { AllocatedAddress } from '@n3x/core/model/network/vm-address';
import { keysText } from '@n3x/core/model/user/ssh-key';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { failedUnitsNow } from '@n3x/core/model/vm/failed-units';
import { foreignRunnerText } from '@n3x/core/model/vm/foreign-runner-text';
import { KEYS_PENDING } from '@n3x/core/model/vm/guest-keys';
import { STOP_IGNORED } from '@n3x/core/model/vm/ignored-stop';
import { COPY_KINDS } from '@n3x/core/model/volume/copies';
import { VOLUMES_DIFFER } from '@n3x/core/model/volume/found-volumes-text';
import { RESTART_NEEDED, VOLUME_FAILED } from '@n3x/core/model/volume/hot-plug';
import { DEFAULT_PROJECT } from '../sdk/requests/project-name.ts';
import { formatAge, formatTime } from '../sdk/texts/age.ts';
import { failoverText } from '../sdk/texts/failover-text.ts';
import type { Followed } from '../sdk/texts/follow-changes.ts';
import { reportFields } from '../sdk/texts/guest-report-text.ts';
import { filesText, sourceText } from '../sdk/texts/guest-text.ts';
import { hardwareFields, machineFields } from '../sdk/texts/machine-text.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import { cpuText, liveMigrationText, moveFields } from '../sdk/texts/move-text.ts';
import { printable } from '../sdk/texts/printable.ts';
import { standbyText } from '../sdk/texts/standby-text.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { annotationFields } from './annotation-fields.ts';
import { backupFields } from './backup-text.ts';
import { followedText } from './follow-brief.ts';
import { lifecycleFields } from './health-text.ts';
import { dataFields, exactSpan } from './replica-text.ts';
import { shapeText } from './shape-text.ts';
import { situationFields } from './situation-text.ts';
import { type Column, renderFields, renderTable } from './table.ts';
import { copyCell, copyFields, copyProblems } from './warning-text.ts';

/** A VM with the extra facts that `vm show` gathers. */
type ShownVm = VmView & {
  readonly guest?: GuestReport;
  /** The VM's status in the follow that manages it. */
  readonly follow?: Followed;
  /** One line for each pending change of its spec. */
  readonly waiting?: readonly string[];
};

/** How a phase is painted. */
export const PHASE_TONES: Readonly<Record<VmView['phase'], Tone>> = {
  pending: 'busy',
  building: 'busy',
  starting: 'busy',
  running: 'good',
  unhealthy: 'bad',
  stopping: 'busy',
  stopped: 'faint',
  failed: 'bad',
  lost: 'bad',
};

/** Maximum length of a reason in the table. `vm show` and `-o wide` show all of it. */
const REASON_WIDTH = 72;
/** The names in `vm show` that are aligned. Longer ones have a path. */
const NAME_WIDTH = 20;
/** The limit with `-o wide`, which is longer than any reason. */
const WIDE_REASON_WIDTH = 2048;

function shorten(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length - 1)}…`;
}

/** The VM's vCPUs and memory: from the evaluation of its configuration if there is one, or else from its spec. */
function resources(vm: VmView): { vcpu: number; memoryMib: number } {
  return vm.status.evaluated ?? { vcpu: vm.spec.vcpu, memoryMib: vm.spec.memoryMib };
}

function portsText(vm: VmView): string {
  return vm.ports
    .map(
      ({ hostPort, clusterPort, guestPort, protocol }) =>
        `${clusterPort === undefined ? hostPort : `cluster:${clusterPort}`}->${guestPort}/${protocol}`,
    )
    .join(', ');
}

function labelsText(labels: Readonly<Record<string, string>>): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(', ');
}

/** Says why a VM is in its phase. Empty if there is nothing to explain. */
export function reasonText(status: Pick<VmView['status'], 'reason' | 'message'>): string {
  const message = printable(status.message);
  if (status.reason === '') return message;
  return message === '' ? status.reason : `${status.reason}: ${message}`;
}

/** The line to print after a change: what was done, such as "stopped", and the VM's present state. */
export function vmLine(vm: VmView, pastAction: string): string {
  const where = vm.hostName === null ? '' : ` on ${vm.hostName}`;
  const ports = vm.ports.length === 0 || vm.hostName === null ? '' : `, ports ${portsText(vm)}`;
  // Omit the phase if it would repeat `pastAction`, as in "stopped (stopped)".
  const phase = vm.deleting ? 'being deleted' : vm.phase === pastAction ? '' : vm.phase;
  const state = `${phase}${where}${ports}`.trim();
  const reason = vm.status.reason.toLowerCase() === pastAction ? '' : vm.status.reason;
  const why = vm.phase === 'running' || vm.phase === 'stopped' ? '' : reasonText({ ...vm.status, reason });
  return `vm ${vm.name}: ${pastAction}${state === '' ? '' : ` (${state})`}${why === '' ? '' : `: ${why}`}\n`;
}

/** The VM's host. During a move, also the host that it moves to. */
function hostText(vm: VmView): string {
  const host = vm.hostName ?? '-';
  return vm.movingTo === undefined ? host : `${host} -> ${vm.movingTo}`;
}

/** Says why a VM does not run properly, or else why its data is not protected. Empty if all is well. */
function troubleText(vm: VmView): string {
  const { phase, status } = vm;
  if (status.reason === STOP_IGNORED) return reasonText(status);
  const problem = phase === 'running' || phase === 'stopped' ? copyProblems(vm)[0] : undefined;
  if (problem !== undefined) return reasonText({ reason: problem.code, message: problem.message });
  const mattersWhileRunning = [RESTART_NEEDED, VOLUME_FAILED, DEVICE_MISSING, KEYS_PENDING, VOLUMES_DIFFER].includes(
    status.reason,
  );
  if (phase !== 'running' || mattersWhileRunning) return reasonText(status);
  if (vm.outdated !== undefined) return `outdated: ${vm.outdated}`;
  return vm.pending === undefined ? '' : 'has pending changes';
}

function columns(vms: readonly VmView[], paint: Paint, nowMs: number, reasonWidth: number): Column<VmView>[] {
  return [
    { head: 'NAME', cell: (vm) => vm.name },
    { head: 'PHASE', cell: (vm) => paint(PHASE_TONES[vm.phase], vm.deleting ? `${vm.phase} (deleting)` : vm.phase) },
    { head: 'HOST', cell: hostText },
    { head: 'VCPU', cell: (vm) => String(resources(vm).vcpu) },
    { head: 'MEMORY', cell: (vm) => formatMemory(resources(vm).memoryMib) },
    { head: 'PORTS', cell: (vm) => portsText(vm) || '-' },
    { head: 'AGE', cell: (vm) => formatAge(vm.createdAtMs, nowMs) },
    { head: 'PROJECT', wide: true, cell: (vm) => vm.project },
    { head: 'SINCE', wide: true, cell: (vm) => formatAge(vm.status.sinceMs, nowMs) },
    {
      head: 'ADDRESSES',
      wide: !vms.some(({ allocation }) => allocation.addresses?.some(({ bridge }) => bridge !== undefined)),
      cell: (vm) => addressTexts(vm).join(', ') || '-',
    },
    { head: 'POWER', wide: true, cell: (vm) => vm.power },
    { head: 'RESTARTED', wide: true, cell: (vm) => String(vm.status.startedAgain ?? 0) },
    { head: 'EPOCH', wide: true, cell: (vm) => (vm.assignment === null ? '-' : String(vm.assignment.epoch)) },
    { head: 'SOURCE', wide: true, cell: (one) => sourceText(one.spec.source) },
    { head: 'LABELS', wide: true, cell: (vm) => labelsText(vm.spec.labels) || '-' },
    { head: 'SET', wide: true, cell: (vm) => vm.memberOf?.set ?? '-' },
    ...COPY_KINDS.map((kind) => ({
      head: kind.toUpperCase(),
      wide: vms.every(({ copies }) => copies?.[kind] === undefined),
      cell: (vm: VmView) => copyCell(vm, kind, paint, nowMs),
    })),
    { head: 'REASON', cell: (vm) => shorten(troubleText(vm), reasonWidth) },
  ];
}

/** The list of VMs as a table. */
export function vmTable(vms: readonly VmView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(vms, paint, nowMs, wide ? WIDE_REASON_WIDTH : REASON_WIDTH), vms, wide);
}

/** Describes a volume's pool and flags, and its uid and host once it has been created. */
function volumeSuffix(vm: VmView, name: string): string {
  const volume = vm.volumes?.find((one) => one.name === name);
  if (volume === undefined) return '';
  const flags = `${volume.keep === true ? ', kept' : ''}${volume.protection?.backup === false ? ', excluded from backups' : ''}`;
  const pool = volume.pool === 'default' ? '' : ` in pool ${volume.pool}`;
  return volume.created ? `, ${volume.uid} on ${volume.place?.host ?? 'no host'}${pool}${flags}` : `${pool}${flags}`;
}

/**
 * The field with the revisions of the cluster's sources, such as nixpkgs, that the VM was built from. Each pin fixes
 * one source at a revision. `cluster status` shows the revisions for new builds in the same form.
 */
function builtFrom({ status }: VmView): (readonly [string, string])[] {
  const versions = (status.built?.pins ?? []).flatMap((pin) =>
    pin.role === undefined ? [] : [`${SOURCE_NAMES[pin.role]} ${revisionText(pin)}`],
  );
  return versions.length === 0 ? [] : [['Built from', printable(versions.join(', '))]];
}

/**
 * The field that lists the ssh keys. An image-based guest keeps its keys on its disk, so only the guest can confirm
 * them.
 */
function loginFields({ spec: { source }, keyChange, guest }: ShownVm): (readonly [string, string])[] {
  if (source.kind === 'flake' || (source.sshKeys ?? keyChange) === undefined) return [];
  const keys = source.sshKeys === undefined ? 'none' : keysText(source.sshKeys);
  if (source.boot === undefined) return [['SSH login', keys]];
  return [['SSH login', `${keys} (${guest?.login?.message ?? 'not confirmed by the guest'})`]];
}

/**
 * The fields of a VM whose spec describes its system: a generated NixOS VM or an image-based VM. Empty for a VM from a
 * user's flake.
 */
function inlineFields(vm: ShownVm, wide: boolean): (readonly [string, string])[] {
  const { source } = vm.spec;
  if (source.kind === 'flake') return [];
  return [
    ...source.volumes
      .filter((one) => wide || !isMachineVolume(one))
      .map((volume): readonly [string, string] => [
        `Volume ${volume.name}`,
        `${formatMemory(vm.volumes?.find(({ name }) => name === volume.name)?.sizeMib ?? volume.sizeMib)}${volume.fsType === 'none' ? '' : ` ${volume.fsType}`}${volume.mountPoint === undefined ? '' : ` on ${volume.mountPoint}`}${volumeSuffix(vm, volume.name)}`,
      ]),
    ...(source.boot === undefined
      ? [['Files', filesText(source, [], `\`n3xctl volume create ${vm.name} root:SIZE:/\``)] as const]
      : machineFields(vm, source.boot, wide)),
    ...hardwareFields(vm, wide).map(([name, text]) => [name, printable(text)] as const),
    ...(wide ? builtFrom(vm) : []),
    ...(vm.stateVersion === undefined || !wide ? [] : [['State version', vm.stateVersion] as const]),
    ...source.modules.map((module): readonly [string, string] => [
      'Module',
      module.kind === 'flake' ? `${module.ref}#${module.attribute}` : printable(module.name),
    ]),
    ...loginFields(vm),
    ...(source.nixpkgs === undefined ? [] : [['Nixpkgs', source.nixpkgs] as const]),
    ...(source.microvm === undefined ? [] : [['microvm.nix', source.microvm] as const]),
  ];
}

/** The interfaces, static addresses and credentials that a guest's own configuration declares. */
function configuredFields({ status: { evaluated }, setup }: VmView): (readonly [string, string])[] {
  const { taps = [], macs = [], guest } = evaluated ?? {};
  const { links = [], addresses = [], credentials = [] } = guest ?? {};
  const otherMacs = macs.filter((one) => ![...taps, ...links].some(({ mac }) => mac.toLowerCase() === one));
  const leadOf = (tap: string) => {
    const attachment = setup?.attachments.find(({ link }) => link === tap);
    return attachment === undefined ? '' : `, to ${attachmentText(attachment)}`;
  };
  const fields: (readonly [string, string])[] = [
    ...taps.map(({ name, mac }) => ['Tap', `${name} with ${mac}${leadOf(name)}`] as const),
    ...links.map(
      ({ type, link, mac }) => [type === 'bridge' ? 'Bridge' : 'Macvtap', `on ${link} with ${mac}`] as const,
    ),
    ['MACs', otherMacs.join(', ')],
    ['Addresses', addresses.join(', ')],
    ...credentials.map(({ name, path }) => ['Credential', `${name} from ${path}`] as const),
  ];
  return fields.map(([name, text]) => [name, printable(text)]);
}

/** One field for each network interface. For a VM from a user's flake, what that declares, and each allocated address. */
function interfaceFields(vm: VmView): (readonly [string, string])[] {
  const addresses = (allocated: AllocatedAddress) =>
    addressTexts(vm, [allocated]).join(', ') || 'no address from DHCP yet';
  const { source } = vm.spec;
  if (source.kind === 'flake') {
    const networks = (vm.allocation.addresses ?? []).map((one) => [`Network ${one.network}`, addresses(one)] as const);
    return [...configuredFields(vm), ...networks];
  }
  return vm.allocation.macs.map((mac, position): readonly [string, string] => {
    const declared = source.interfaces[position];
    const allocated = vm.allocation.addresses?.filter((one) => one.position === position) ?? [];
    const network = allocated.map((one) => `on ${one.network} with ${addresses(one)}`).join();
    const routed = declared?.type === 'tap' && declared.routed ? 'routed' : '';
    const device =
      declared?.type === 'bridge' ? ` ${declared.bridge}` : declared?.type === 'macvtap' ? ` ${declared.link}` : '';
    return [
      `Interface ${position}`,
      [`${declared?.type ?? ''}${device}`, routed, vm.allocation.interfaceNames[position], mac, network]
        .filter(Boolean)
        .join(' '),
    ];
  });
}

/** Names the runner whose system the guest has switched to since its boot, if any. */
function switchedText({ switchedRunner, currentRunner, switching }: VmView['status']): string | undefined {
  if (switchedRunner === undefined) return undefined;
  return `${switchedRunner === currentRunner ? 'the runner above' : switchedRunner}${switching ? '; its last switch is not confirmed' : ''}`;
}

/** Names the runner that the VM's process was started from. */
function bootedText(status: VmView['status']): string | undefined {
  if (status.bootedRunner === undefined) return undefined;
  return status.bootedRunner === status.currentRunner ? 'the same' : status.bootedRunner;
}

/** The fields for a VM's placement rules and preferences, other than its host and required labels. */
function placementFields({ placement, priority, reserve, disposable }: VmView['spec']): [string, string | undefined][] {
  const { system, features, near, apart, limits, strategy, prefer, spread, pack, costWeight } = placement;
  const preferencesText = (preferences: typeof spread) =>
    preferences?.map(({ label, per, weight }) => `${label} per ${per}, weight ${weight}`).join('; ');
  return [
    ['System', placement.emulate === true ? `${system}, native or emulated` : system],
    ['Features', features?.join(', ')],
    ['Near', near?.join(', ')],
    ['Apart', apart?.join(', ')],
    ['At most', limits?.map(({ label, per, max }) => `${max} with ${label} per ${per}`).join('; ')],
    ['Strategy', strategy],
    ['Prefers', prefer?.map(({ label, weight }) => `${label}, weight ${weight}`).join('; ')],
    ['Spread', preferencesText(spread)],
    ['Pack', preferencesText(pack)],
    ['Cost weight', costWeight === undefined ? undefined : String(costWeight)],
    ['Priority', priority === undefined ? undefined : String(priority)],
    ['Reserves', reserve && 'its vCPUs and memory, also while it is stopped'],
    ['Disposable', disposable === undefined ? undefined : disposable ? 'yes' : 'no'],
  ];
}

/** Describes the build that a VM should run. Undefined unless it has had an earlier build. */
function buildText({ revision }: VmView): string | undefined {
  if (revision === undefined) return undefined;
  const { generation, state, restores, message } = revision;
  const restoresText = restores === undefined ? '' : `, brings back generation ${restores}`;
  return `generation ${generation}, ${state}${restoresText}${message === undefined ? '' : `: ${printable(message)}`}`;
}

/**
 * The details of one VM. Without `wide`, they should fit on a screen: internals are omitted, and so are details that
 * show no problem.
 */
export function vmDetails(vm: ShownVm, paint: Paint, nowMs: number, wide: boolean): string {
  const { status, spec } = vm;
  const ifWide = (text: string | undefined, showAnyway = false) => (wide || showAnyway ? text : undefined);
  const size = resources(vm);
  return renderFields(
    [
      ['Name', vm.name],
      ['Project', vm.project === DEFAULT_PROJECT ? undefined : vm.project],
      ['Phase', `${paint(PHASE_TONES[vm.phase], vm.phase)} for ${formatAge(status.sinceMs, nowMs)}`],
      // Outside of an outage, the situation only repeats the reason.
      ...(vm.situation?.next
        ? situationFields([vm.situation], paint, nowMs)
        : [['Reason', reasonText(status)] as const]),
      ['Failed units', failedUnitsNow(status).join(', ') || undefined],
      ['Power', ifWide(vm.power, vm.power !== vm.phase)],
      ...(vm.activities ?? []).map(({ message, wayOut }) => ['Busy', printable(`it ${message}: ${wayOut}`)] as const),
      ['Protected', vm.protected && `against deletion, until \`n3xctl vm unprotect ${vm.name}\``],
      ...(vm.waiting ?? []).map((line) => ['Pending', printable(line)] as const),
      ['Clone of', vm.clonedFrom?.name],
      ['Former name', vm.renamed?.from],
      ['Host', vm.hostName === null ? 'none' : hostText(vm)],
      ...moveFields(vm).map(([name, text]) => [name, text && printable(text)] as const),
      ['Epoch', ifWide(vm.assignment?.epoch.toString())],
      ['Source', sourceText(vm.spec.source)],
      ['Outdated', vm.outdated && `${vm.outdated}: see \`n3xctl vm gaps ${vm.name}\``],
      ['Vcpu', String(size.vcpu)],
      ['CPU model', cpuText(vm)],
      ['Memory', formatMemory(size.memoryMib)],
      ...inlineFields(vm, wide),
      ...(vm.data ?? []).map(({ title, message }) => [printable(title), printable(message)] as const),
      ...(vm.dataAdvice ?? []).map((text) => ['Advice', printable(text)] as const),
      ...interfaceFields(vm),
      ['Shape', shapeText(vm.shape)],
      ['Ports', portsText(vm)],
      ['Reachable at', vm.ports.flatMap(({ address }) => address ?? []).join(', ')],
      ['Host access', spec.hostAccess && 'it may use the network as its host'],
      ...(wide ? vsockRows(vm) : []),
      ...(vm.guest ? reportFields(vm.guest, wide) : []),
      ...lifecycleFields(vm, wide),
      [
        'Live migration',
        ifWide(printable(liveMigrationText(vm) ?? ''), spec.source.kind !== 'flake' || !vm.liveObstacle),
      ],
      ['Failover', failoverText(vm)],
      [
        'Standby',
        vm.standby && paint(vm.standby.warning === null ? 'good' : 'bad', printable(standbyText(vm.standby))),
      ],
      ['Max loss', spec.maxLossSeconds === undefined ? undefined : exactSpan(spec.maxLossSeconds)],
      ...copyFields(vm, paint, nowMs),
      ...dataFields(vm, paint, nowMs, wide),
      ...backupFields(vm, paint, nowMs),
      ['Only on', spec.placement.host],
      ['Requires', labelsText(spec.placement.requireLabels)],
      ...placementFields(spec),
      ['Secrets', spec.secrets?.join(', ')],
      ['Carried secrets', spec.carrySecrets && (vm.carried?.paths.join(', ') || 'none yet')],
      ['Devices', claimedDevices(spec).join(', ')],
      [
        'Shares',
        printable(
          sharesOf(spec)
            .map(({ name, mountPoint }) => `${name}:${mountPoint}`)
            .join(', '),
        ),
      ],
      ['Labels', labelsText(spec.labels)],
      ...annotationFields(vm.annotations),
      ['PID', ifWide(status.pid?.toString())],
      ['Runner', ifWide(status.currentRunner)],
      ['Booted', ifWide(bootedText(status))],
      ['Switched to', ifWide(switchedText(status))],
      ['Warning', status.foreignRunner && `it ${foreignRunnerText(vm.name)}`],
      ['Set', vm.memberOf === undefined ? undefined : `${vm.memberOf.set}, revision ${vm.memberOf.template}`],
      ['Build', ifWide(buildText(vm), vm.revision?.state !== 'ready' || vm.revision.restores !== undefined)],
      ['Restarts', ifWide(`${vm.restarts} requested, ${status.observedRestarts} done`)],
      ['Generation', ifWide(`${vm.generation}, observed ${status.observedGeneration}`)],
      ['Modified', ifWide(`index ${vm.modifiedIndex}`)],
      ['Collection', vm.collection?.name],
      ['Follow', vm.follow && followedText(vm.follow, paint)],
      ['Created', `${formatTime(vm.createdAtMs)} (${formatAge(vm.createdAtMs, nowMs)} ago)`],
      ['UID', ifWide(vm.uid)],
    ],
    NAME_WIDTH,
  );
}

/**
 * The row with the vsock id, if the VM has one. A user's flake chooses its own id, and other VMs get theirs from their
 * allocation.
 */
function vsockRows({ spec, status, allocation }: VmView): [string, string][] {
  const cid = spec.source.kind === 'flake' ? status.evaluated?.guest?.vsockCid : allocation.cid;
  return cid === undefined ? [] : [['vsock CID', String(cid)]];
}
