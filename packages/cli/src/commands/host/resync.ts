/**
 * `host resync`: gives a host a fresh copy of the cluster's state when its copy differs from that of the other hosts.
 */
import type { Context } from '../../invocation/context.ts';
import { poll } from '../../wait/poll.ts';

/** Time in ms to wait for the transfer and the next comparisons, unless `--timeout` is given. */
const WAIT_MS = 120_000;

/** Waits until the host's state is no longer recorded as different. The hosts compare their states regularly. */
async function waitUntilAgreed(context: Context, name: string): Promise<void> {
  const deadline = context.deadline(WAIT_MS);
  let why = 'asked';
  await poll(context, {
    deadline,
    pauseMs: 1_000,
    check: async () => {
      const { divergence, reachable } = await context.call('getHost', { deadline, params: { name } });
      if (divergence === undefined) return true;
      if (!reachable) why = 'it is unreachable';
      else if (divergence.resync === undefined)
        why = 'it has a fresh copy of the state, which no comparison has confirmed yet';
      else why = 'it has not stored a fresh copy of the state yet';
      return undefined;
    },
    onRetry: (text) => {
      why = text;
    },
    waitStatus: () => ({ what: `host ${name} to agree with the others (${why})`, show: `n3xctl host show ${name}` }),
  });
}

/** `host resync NAME [--from SERVER] [--no-wait]`. */
export async function resync(
  context: Context,
  [name = '']: readonly string[],
  { from, wait }: { readonly from?: string; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const answer = await context.call('resyncHost', { params: { name }, body: from === undefined ? {} : { from } });
  const show = (differs: boolean, text: string) =>
    context.show({ name, ...answer, differs }, { names: [name], text: () => `host ${name}: ${text}\n` });
  if (!answer.differs) return await show(false, 'its state is not known to differ, so nothing was done');
  if (wait === false) return await show(true, 'asked to fetch a fresh copy of the state');
  context.tell('waiting for the transfer and the next comparison, which take about half a minute');
  await waitUntilAgreed(context, name);
  await show(false, 'its state agrees with the others again');
}
