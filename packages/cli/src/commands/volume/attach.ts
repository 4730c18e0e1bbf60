/** The verbs that attach volumes to existing VMs, and detach them. */
import type { RouteResult } from '@n3x/core/api/routes';
import type { Context } from '../../invocation/context.ts';
import { parseMountPoint } from '../../sdk/requests/volume.ts';

type Changed = RouteResult<'attachVolume'>;

/** Prints the result of a change to a volume. `done` describes the change. */
export async function show(context: Context, ref: string, answer: Changed, done: string): Promise<void> {
  const uid = answer.volume?.uid ?? ref;
  const text = () => `volume ${uid}: ${answer.changed ? done : 'unchanged'}\n`;
  await context.show({ ...answer }, { names: [uid], text });
}

export interface AttachFlags {
  readonly name?: string;
  readonly mount?: string;
}

/** `volume attach VOLUME VM`. */
export async function attach(context: Context, args: readonly string[], flags: AttachFlags): Promise<void> {
  context.refuseStale();
  const [ref = '', vm = ''] = args;
  const mountPoint = flags.mount === undefined ? undefined : parseMountPoint('--mount', flags.mount);
  const answer = await context.call('attachVolume', {
    params: { ref },
    body: {
      vm,
      ...(flags.name === undefined ? {} : { name: flags.name }),
      ...(mountPoint === undefined ? {} : { mountPoint }),
    },
  });
  await show(context, ref, answer, `attached to VM ${vm} as ${answer.volume?.name ?? ref}`);
  context.warn(answer.notes ?? []);
  const isMounted = (mountPoint ?? answer.mountPoint) !== undefined;
  if (!isMounted && answer.volume?.fsType !== 'none' && !context.structured && !context.quiet) {
    context.note('note: n3x does not mount it in the guest: to change that, detach it and attach it with --mount PATH');
  }
}

/** `volume detach VOLUME`. */
export async function detach(context: Context, [ref = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('detachVolume', { params: { ref } });
  context.showNotes(answer);
  const { volume } = answer;
  const done =
    volume === null || volume.state === 'deleting'
      ? 'detached and forgotten; it had no data yet'
      : `detached; its data stays on ${volume.host ?? 'no host'}`;
  await show(context, ref, answer, done);
}
