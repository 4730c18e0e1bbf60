/** Tells what has become of a request: nothing, a change, or work that goes on and may still fail. */
import type { RouteResult } from '@n3x/core/api/routes';
import type { WithNotes } from '@n3x/core/model/note';
import { call } from '../api/client.ts';
import { type Trigger, watch } from '../live/reading.ts';
import { announce } from './dialog.ts';
import type { Tone } from './elements.ts';

/** The parts of an answer that tell its outcome. */
export type Answer = WithNotes &
  Partial<
    Pick<RouteResult<'createBackup'>, 'job'> &
      Pick<RouteResult<'snapshotVm'>, 'snapshot'> &
      Pick<RouteResult<'createImage'>, 'image' | 'changed'>
  >;

/** Work that outlasts its request. */
interface Work {
  readonly trigger: Trigger;
  /** Resolves with undefined while the work goes on. */
  end(signal: AbortSignal): Promise<{ readonly failure: string | undefined } | undefined>;
}

function workOf({ job, snapshot, image }: Answer): Work | undefined {
  if (job !== undefined) {
    const end: Work['end'] = async (signal) => {
      const { state, message = '' } = await call('getBackupJob', { params: { name: job.name } }, signal);
      return state === 'done' || state === 'failed' ? { failure: state === 'failed' ? message : undefined } : undefined;
    };
    return { trigger: 'backup', end };
  }
  if (snapshot?.state === 'pending') {
    const end: Work['end'] = async (signal) => {
      const { state, failure } = await call('getSnapshot', { params: { ref: snapshot.id } }, signal);
      return state === 'pending' ? undefined : { failure: failure ?? undefined };
    };
    return { trigger: 'snapshot', end };
  }
  if (image?.state !== 'pending') return undefined;
  const end: Work['end'] = async (signal) => {
    const { state, message } = await call('getImage', { params: { name: image.name } }, signal);
    return state === 'pending' ? undefined : { failure: state === 'ready' ? undefined : message };
  };
  return { trigger: 'image', end };
}

/** Announces the end of the work, also on another page. Says nothing if somebody deletes its object first. */
function announceEnd(title: string, { trigger, end }: Work): void {
  const { stop } = watch(end, [trigger], ({ data, problem }) => {
    if (data !== undefined || problem?.code === 'N3X_NOT_FOUND' || problem?.code === 'N3X_FORBIDDEN') stop();
    if (data === undefined) return;
    if (data.failure === undefined) announce('good', `${title}: done`);
    else announce('bad', `${title}: failed`, [data.failure]);
  });
}

/** Announces the outcome of requests that have succeeded. `tone` applies if they have changed something. */
export function announceOutcome(title: string, answers: readonly Answer[], tone: Tone, notes: readonly string[]): void {
  const isUnchanged = answers.length > 0 && answers.every(({ changed }) => changed === false);
  const work = answers.flatMap((answer) => workOf(answer) ?? []);
  if (isUnchanged) announce(notes.length > 0 ? 'warn' : 'quiet', `${title}: nothing has changed`, notes);
  else if (work.length > 0) announce(tone === 'good' ? 'busy' : tone, `${title}: started`, notes);
  else announce(tone, `${title}: accepted`, notes);
  for (const one of work) announceEnd(title, one);
}
