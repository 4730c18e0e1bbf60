/** The verbs that take, show and delete snapshots. */

import type { RouteResult } from '@n3x/core/api/routes';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { snapshotDetails, snapshotLine, snapshotTable, snapshotTitle } from '../../output/snapshot-text.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { followList } from '../../verbs/follow-list.ts';
import { showList } from '../../verbs/listing.ts';
import { volumeRef } from '../../verbs/volume-reference.ts';
import { type WaitFlag, waitForHosts } from '../../wait/hosts-wait.ts';
import { waitForSnapshot } from '../../wait/snapshot-wait.ts';
import { afterTakeOver } from '../../wait/transfer-wait.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';
import type { ConsentFlags } from './verbs.ts';

/** Flags of the verbs that take a snapshot. */
export interface CreateFlags {
  readonly quiesce?: boolean;
  readonly wait?: boolean;
}

/** Sends the snapshot request for a VM or for a volume. */
type SendSnapshotRequest = (request: {
  readonly deadline: Deadline;
  readonly body: { readonly name?: string; readonly quiesce: boolean | undefined };
}) => Promise<RouteResult<'snapshotVm'>>;

async function takeSnapshot(
  context: Context,
  name: string | undefined,
  flags: CreateFlags,
  ask: SendSnapshotRequest,
): Promise<void> {
  context.refuseStale();
  const waits = flags.wait !== false;
  const deadlines = waitDeadlines(context, waits);
  const body = { ...(name === undefined ? {} : { name }), quiesce: flags.quiesce };
  const answer = await ask({ deadline: deadlines.request, body });
  const snapshot = waits ? await waitForSnapshot(context, answer.snapshot, deadlines.whole) : answer.snapshot;
  context.showNotes(answer);
  if (snapshot.note !== null) context.warn([printable(snapshot.note)]);
  const text = () => (answer.changed ? snapshotLine(snapshot) : `${snapshotTitle(snapshot)}: unchanged\n`);
  await context.show({ ...answer, snapshot }, { names: [snapshot.id], text });
}

/** `volume snapshot create VOLUME [NAME]`. */
export function create(context: Context, [ref = '', name]: readonly string[], flags: CreateFlags): Promise<void> {
  return takeSnapshot(context, name, flags, (request) =>
    context.call('snapshotVolume', { ...request, params: { ref } }),
  );
}

/** `vm snapshot VM [NAME]`. */
export function createOfVm(context: Context, [vm = '', name]: readonly string[], flags: CreateFlags): Promise<void> {
  return takeSnapshot(context, name, flags, (request) =>
    afterTakeOver(context, () => context.call('snapshotVm', { ...request, params: { name: vm } })).catch(
      (error: unknown) => {
        const isMissing = error instanceof N3xError && error.code === ERROR_CODES.notFound;
        // The user probably typed `vm snapshot list`, which is read as a snapshot of a VM named `list`.
        if (isMissing && /(^|\.)(ls|list)$/.test(vm)) {
          throw new UsageError(`there is no VM ${vm}: to list snapshots, use \`n3xctl snapshot list\``);
        }
        throw error;
      },
    ),
  );
}

export interface ListFlags {
  readonly vm?: string;
  readonly all?: true;
  readonly allProjects?: true;
  readonly follow?: true;
}

/** `volume snapshot list [VOLUME]`. */
export async function list(context: Context, [volume]: readonly string[], flags: ListFlags): Promise<void> {
  const vm = flags.vm === undefined ? undefined : vmNameIn(context.project, flags.vm);
  const project = flags.allProjects === true || (volume ?? vm) !== undefined ? undefined : context.chosenProject;
  const read = async (): Promise<RouteResult<'listSnapshots'>> => {
    const query = { ...context.consistency, volume, vm, project };
    const answer = await context.call('listSnapshots', { query });
    const items = answer.items.filter(
      ({ purpose }) => flags.all === true || purpose === 'user' || purpose === 'schedule',
    );
    return { ...answer, items };
  };
  const rows = { name: ({ id }: SnapshotView) => id, table: snapshotTable };
  if (flags.follow !== true) return await showList(context, await read(), rows);
  await followList(context, {
    ...rows,
    read,
    kinds: () => ['snapshot'],
    line: snapshotLine,
    gone: (one) => [{ ...one, state: 'deleted' }, `${snapshotTitle(one)}: deleted\n`],
  });
}

/**
 * Fetches the snapshot that the arguments `[VOLUME] SNAPSHOT` name. Also returns the API's reference to the volume, if
 * one was given.
 */
export async function findSnapshot(
  context: Context,
  [first = '', second]: readonly string[],
): Promise<{ readonly snapshot: SnapshotView; readonly volume: string | undefined }> {
  const volume = second === undefined ? undefined : await volumeRef(context, first);
  const ref = second ?? first;
  const lacksSnapshot = (): UsageError =>
    new UsageError(`name the snapshot after the volume ${first}`, `n3xctl volume snapshot list ${first}`);
  // A single argument with a dot or a slash names a volume, not a snapshot.
  if (second === undefined && /[./]/.test(first)) throw lacksSnapshot();
  // An id like `s1042` is unique in the cluster, so only a bare name is looked up in the selected project.
  const project = volume !== undefined || /^s\d+$/.test(ref) ? undefined : context.chosenProject;
  const request = { deadline: context.requestDeadline(), params: { ref } };
  try {
    const query = { ...context.consistency, volume, project };
    return { snapshot: await context.call('getSnapshot', { ...request, query }), volume };
  } catch (error) {
    if (second !== undefined || !(error instanceof N3xError) || error.code !== ERROR_CODES.notFound) throw error;
    // If the single argument names a volume, say that the snapshot is missing. Otherwise keep the original error.
    const asVolume = context.call('getVolume', { ...request, query: context.consistency });
    throw await asVolume.then(lacksSnapshot, () => error);
  }
}

/** `volume snapshot show [VOLUME] SNAPSHOT`. */
export async function show(context: Context, args: readonly string[]): Promise<void> {
  const { snapshot } = await findSnapshot(context, args);
  const text = () => snapshotDetails(snapshot, context.paint, Date.now());
  await context.show(snapshot, { names: [snapshot.id], text });
}

/** `volume snapshot delete [VOLUME] SNAPSHOT`. */
export async function remove(context: Context, args: readonly string[], flags: ConsentFlags & WaitFlag): Promise<void> {
  context.refuseStale();
  const { snapshot } = await findSnapshot(context, args);
  const { id, name } = snapshot;
  const title = snapshotTitle(snapshot);
  if (context.terminal.stdin.isTTY === true) await agree(context, `Deleting ${title}.`, name, flags.yes === true);
  const answer = await context.call('deleteSnapshot', { params: { ref: id } });
  const hosts = snapshot.hosts.flatMap(({ host, state }) => (state === 'removed' ? [] : [host]));
  if (flags.wait) await waitForHosts(context, { kind: 'snapshot', object: id }, hosts);
  await context.show(
    { id, ...answer },
    { names: [id], text: () => `${title}: ${answer.changed ? 'deleted' : 'unchanged'}\n` },
  );
}
