/**
 * Implements the `snapshot` verbs. Each finds out whether its argument names a VM or a volume, and delegates
 * accordingly.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { nameInProject } from '../../sdk/requests/project-name.ts';
import { volumeRef } from '../../verbs/volume-reference.ts';
import type { WaitFlag } from '../../wait/hosts-wait.ts';
import { type RestoreFlags, type RestoreVmFlags, restoreVm, restore as restoreVolume } from '../volume/restore.ts';
import * as snapshots from '../volume/snapshots.ts';
import type { ConsentFlags } from '../volume/verbs.ts';

function isMissing(error: unknown): boolean {
  return error instanceof N3xError && error.code === ERROR_CODES.notFound;
}

/**
 * Whether n3xd rejected the request as invalid. That happens when a volume's full name, like `shop.db.data`, is looked
 * up as a VM.
 */
function isInvalid(error: unknown): boolean {
  return error instanceof N3xError && error.code === ERROR_CODES.invalid;
}

/**
 * Returns a reference to the volume that `subject` names, or undefined if it names a VM. A detached volume is named by
 * its uid or name alone, without `VM/`.
 */
async function volumeNamed(context: Context, subject: string): Promise<string | undefined> {
  if (subject.includes('/')) return await volumeRef(context, subject);
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  try {
    await context.call('getVm', { ...read, params: { name: subject } });
    return undefined;
  } catch (noVm) {
    if (!isMissing(noVm) && !isInvalid(noVm)) throw noVm;
    // The argument was prefixed with the selected project, as every VM name is. Undo that.
    const typed = subject.startsWith(`${context.project}.`) ? nameInProject(subject) : subject;
    const found = volumeRef(context, typed).then((ref) => context.call('getVolume', { ...read, params: { ref } }));
    const { uid } = await found.catch((error: unknown) => {
      throw isMissing(error) ? noVm : error;
    });
    return uid;
  }
}

/**
 * Converts `VM[/VOLUME] SNAPSHOT` to the arguments of the shared snapshot verbs: a volume and a name, or the id of a
 * VM's snapshot.
 */
async function snapshotArguments(context: Context, [subject = '', name = '']: readonly string[]): Promise<string[]> {
  const volume = await volumeNamed(context, subject);
  if (volume !== undefined) return [volume, name];
  const { items } = await context.call('listSnapshots', { query: { ...context.consistency, vm: subject } });
  const found = items.filter((one) => one.id === name || one.name === name);
  const list = `\`n3xctl snapshot list ${subject}\``;
  if (found.length === 0)
    throw new N3xError(ERROR_CODES.notFound, `VM ${subject} has no snapshot ${name}: ${list} shows those that it has`);
  if (found.length > 1)
    throw new N3xError(
      ERROR_CODES.conflict,
      `VM ${subject} has ${found.length} snapshots ${name}: give an id from ${list}`,
    );
  return found.map(({ id }) => id);
}

/** `snapshot create VM[/VOLUME] [NAME]`. */
export async function create(context: Context, args: readonly string[], flags: snapshots.CreateFlags): Promise<void> {
  context.refuseStale();
  const [subject = '', ...name] = args;
  const volume = await volumeNamed(context, subject);
  if (volume === undefined) await snapshots.createOfVm(context, args, flags);
  else await snapshots.create(context, [volume, ...name], flags);
}

/** `snapshot list [VM[/VOLUME]]`. */
export async function list(context: Context, [subject]: readonly string[], flags: snapshots.ListFlags): Promise<void> {
  if (subject === undefined) return await snapshots.list(context, [], flags);
  const volume = await volumeNamed(context, subject);
  if (volume === undefined) await snapshots.list(context, [], { ...flags, vm: subject });
  else await snapshots.list(context, [volume], flags);
}

/** `snapshot show VM[/VOLUME] SNAPSHOT`. */
export async function show(context: Context, args: readonly string[]): Promise<void> {
  await snapshots.show(context, await snapshotArguments(context, args));
}

/** `snapshot delete VM[/VOLUME] SNAPSHOT`. */
export async function remove(context: Context, args: readonly string[], flags: ConsentFlags & WaitFlag): Promise<void> {
  context.refuseStale();
  await snapshots.remove(context, await snapshotArguments(context, args), flags);
}

/** `snapshot restore VM[/VOLUME] SNAPSHOT`. */
export async function restore(
  context: Context,
  [subject = '', snapshot = '']: readonly string[],
  flags: RestoreFlags & RestoreVmFlags,
): Promise<void> {
  context.refuseStale();
  const volume = await volumeNamed(context, subject);
  if (volume !== undefined) return await restoreVolume(context, [volume, snapshot], flags);
  if (flags.as !== undefined) {
    throw new UsageError(
      `--as makes one volume: name it, as in ${subject}/VOLUME`,
      `for a new VM: n3xctl vm clone ${subject} ${flags.as} --snapshot ${snapshot}`,
    );
  }
  await restoreVm(context, subject, { ...flags, snapshot }, flags.wait !== false);
}
