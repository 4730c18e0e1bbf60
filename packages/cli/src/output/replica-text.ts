/** Replicas, schedules and replaced volumes as text for people. */
import type { ReplacedView, ReplicasView } from '@n3x/core/api/replica-schemas';
import type { HostView, VmView } from '@n3x/core/api/schemas';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { shellWord } from '@n3x/core/base/shell-word';
import { roughDuration } from '@n3x/core/model/duration';
import { formatAge, formatSpan, formatTime } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';

type Field = readonly [name: string, value: string | undefined];

const SPAN_UNITS = [
  [86_400, 'd'],
  [3600, 'h'],
  [60, 'm'],
] as const;

/** A setting in seconds, as a user would write it: `90s`, `5m`, `1d`. */
export function exactSpan(seconds: number): string {
  const [size, unit] = SPAN_UNITS.find(([one]) => seconds % one === 0) ?? [1, 's'];
  return `${seconds / size}${unit}`;
}

/** A time in the user's time zone, with the date unless it is today. */
export function clockText(atMs: number, nowMs: number): string {
  const date = formatTime(atMs).slice(0, 10);
  const time = formatTime(atMs).slice(11, 19);
  return formatTime(nowMs).startsWith(date) ? time : `${date} ${time}`;
}

/** Describes the writes that a failover loses. */
export function lossText(lossMs: number): string {
  return lossMs === 0 ? 'nothing' : `up to ${roughDuration(lossMs)} of writes`;
}

/** How often and to how many hosts a VM is replicated. */
export function replicationText(replicas: ReplicasView | undefined): string {
  if (replicas === undefined || replicas.everySeconds === null) return 'off';
  return `every ${exactSpan(replicas.everySeconds)} to ${replicas.wanted} ${replicas.wanted === 1 ? 'host' : 'hosts'}`;
}

/** The scheduled snapshots of a volume; undefined when it has none. */
export function scheduleText({ schedule }: VolumeView): string | undefined {
  return schedule && `every ${exactSpan(schedule.everySeconds)}, keep ${schedule.keep}`;
}

/** The age of the newest replica, for a table. */
export function replicaCell(replicas: ReplicasView | undefined, paint: Paint, nowMs: number): string {
  if (replicas === undefined) return '-';
  const { newest } = replicas;
  const hasProblem = replicas.problem !== null || replicas.hosts.some((one) => one.problem !== null || !one.reachable);
  const age = newest === null ? 'none yet' : newest.lossMs === 0 ? 'current' : `${formatAge(newest.atMs, nowMs)} old`;
  const text = `${age}${newest === null ? '' : ` on ${newest.hosts.join(',')}`}`;
  return hasProblem ? paint('bad', `${text} (problem)`) : text;
}

/** The time that one full comparison of a replica with its source takes. */
const WEEK_MS = 7 * 86_400_000;

/** Describes the replica that one host holds: its age, and its problem or progress. */
function heldReplicaText(
  held: Omit<ReplicasView['hosts'][number], 'host' | 'reachable'>,
  paint: Paint,
  nowMs: number,
): string {
  const { atMs, problem } = held;
  const age = atMs === null ? 'none yet' : `data of ${clockText(atMs, nowMs)}, ${formatAge(atMs, nowMs)} old`;
  return problem === null ? age + progressText(held, nowMs) : `${age}; ${paint('bad', printable(problem))}`;
}

/**
 * Describes the progress of the next replica's copy, or else of the weekly comparison with the source, and estimates
 * the time left.
 */
function progressText({ copying, comparedPercent }: Parameters<typeof heldReplicaText>[0], nowMs: number): string {
  const left = (percent: number, wholeMs: number) => `about ${formatSpan((wholeMs * (100 - percent)) / 100)} left`;
  if (copying !== undefined) {
    const { percent, sinceMs } = copying;
    return `; the next replica is at ${percent} %, ${left(percent, ((nowMs - sinceMs) * 100) / percent)}`;
  }
  return comparedPercent ? `; ${comparedPercent} % compared, ${left(comparedPercent, WEEK_MS)}` : '';
}

/** The replicas of a VM, with a line for each host. */
export function replicaFields(replicas: ReplicasView | undefined, paint: Paint, nowMs: number): Field[] {
  if (replicas === undefined) return [];
  const { problem, newest } = replicas;
  const loss = newest && lossText(newest.lossMs);
  return [
    ['Replicas', `${replicationText(replicas)}${loss === null ? '' : `; a failover would lose ${loss}`}`],
    ['  problem', problem === null ? undefined : paint('bad', printable(problem))],
    ...replicas.hosts.map((one): Field => {
      const problem = one.reachable ? one.problem : 'the host is unreachable';
      return [`  on ${one.host}`, heldReplicaText({ ...one, problem }, paint, nowMs)];
    }),
  ];
}

/** What a replaced volume holds: `data of web, written after 12:03:10`. */
export function replacedText({ name, vm, vmDeleted, afterMs }: ReplacedView, nowMs: number): string {
  return `${name} of ${vmDeleted ? 'the deleted VM ' : ''}${vm}, written after ${clockText(afterMs, nowMs)}`;
}

/**
 * Returns the command line that gives a replaced volume back to its VM. The VM's current volume (`successor`) is
 * detached and kept. Moving the replaced volume needs its old host and may fail, so it comes before the VM is stopped.
 */
function reattachCommands({ uid, name, vm, host, successor }: ReplacedView): string | undefined {
  if (successor === undefined) return undefined;
  const lines = [
    ...(successor.host === null || successor.host === host ? [] : [`volume move ${uid} --to ${successor.host} --wait`]),
    `vm stop ${vm} --wait`,
    `volume detach ${successor.uid}`,
    `volume attach ${uid} ${vm} --name ${name}${successor.mountPoint === null ? '' : ` --mount ${shellWord(successor.mountPoint)}`}`,
    `vm start ${vm}`,
  ];
  return lines.map((line) => `n3xctl ${line}`).join(' && ');
}

/**
 * Returns fields with the commands that read, reattach or delete a replaced volume. `prune` holds the arguments of
 * `volume prune` that select all of `volumes`. A share is a volume that holds a directory which is shared with the
 * guest, instead of a disk.
 */
export function replacedCommands(uid: string, volumes: readonly ReplacedView[], prune = ''): Field[] {
  const disk = volumes.find(({ isShare }) => !isShare);
  const project = disk?.vm.slice(0, disk.vm.indexOf('.') + 1);
  const ofDisk: Field = [
    '  to read it',
    `n3xctl vm create ${project}rescue --volume name=old,from=${uid},mount=/old,keep`,
  ];
  const ofShares = volumes.flatMap(({ isShare, folderPaths, uid: share }): Field[] => {
    const command = folderPaths
      ? `ls -d ${folderPaths.join(' ')} 2>/dev/null`
      : `mount -o loop,ro,norecovery POOL/${share}/volume.img /mnt`;
    return isShare ? [['  to read a share', `on its host: ${printable(command)}`]] : [];
  });
  return [
    ...(disk === undefined ? [] : [ofDisk]),
    ...ofShares.slice(0, 1),
    ['  to go back', disk?.uid === uid ? reattachCommands(disk) : undefined],
    volumes.length > 1
      ? ['  to delete all', `n3xctl volume prune ${prune}`]
      : ['  to delete it', `n3xctl volume delete ${uid}`],
  ];
}

function keptText(one: ReplacedView, nowMs: number): string {
  return `${replacedText(one, nowMs)}, is kept${one.host === null ? '' : ` on ${one.host}`}`;
}

/** After a restore or a failover: one note for each volume that it has replaced. */
export function replacedNotes(replaced: readonly ReplacedView[], nowMs: number): string[] {
  return replaced.map((one) => `${keptText(one, nowMs)}: "n3xctl volume show ${one.uid}" says how to use or delete it`);
}

/** Above this number, replaced volumes are summarised in one line, unless the output is wide. */
const REPLACED_MAX = 2;

function replacedFields(
  replaced: readonly ReplacedView[] | undefined,
  prune: string,
  nowMs: number,
  wide = true,
): Field[] {
  const newest = replaced?.at(-1);
  if (replaced === undefined || newest === undefined) return [];
  if (!wide && replaced.length > REPLACED_MAX) {
    const advice = `-o wide lists them, and \`n3xctl volume prune ${prune}\` deletes them`;
    return [['Replaced', `${replaced.length} volumes keep later writes: ${advice}`]];
  }
  return [
    ...replaced.map((one): Field => [`Replaced ${one.uid}`, keptText(one, nowMs)]),
    ...replacedCommands(replaced.length === 1 ? newest.uid : 'UID', replaced, prune),
  ];
}

/** The replicas and the replaced volumes of a VM. */
export function dataFields(
  vm: Pick<VmView, 'name' | 'replicas' | 'replaced'>,
  paint: Paint,
  nowMs: number,
  wide: boolean,
): Field[] {
  return [...replicaFields(vm.replicas, paint, nowMs), ...replacedFields(vm.replaced, vm.name, nowMs, wide)];
}

/** The replicas and the replaced volumes that a host holds. */
export function hostDataFields({ name, replicas = [], replaced }: HostView, paint: Paint, nowMs: number): Field[] {
  return [
    ...replicas.map((one): Field => [`Replica of ${one.vm}`, heldReplicaText(one, paint, nowMs)]),
    ...replacedFields(replaced, `--host ${name}`, nowMs),
  ];
}
