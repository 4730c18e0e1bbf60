/** The verbs that empty a host, and let it take VMs again. */
import type { DrainMode } from '@n3x/core/model/host/drain';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { drainLine, drainTable, volumesLeftText } from '../../output/drain-text.ts';
import { type DrainOptions, drainRequest } from '../../sdk/requests/drain-request.ts';
import { waitForDrain } from '../../wait/drain-wait.ts';

/** Time in ms for which the command keeps waiting after the drain's `--deadline`. */
const BEYOND_DEADLINE_MS = 30_000;

async function emptyHost(context: Context, name: string, mode: DrainMode, options: DrainOptions): Promise<void> {
  context.refuseStale();
  const body = drainRequest(mode, options);
  const { deadlineSeconds } = body;
  const answer = await context.call('drainHost', { params: { name }, body });
  context.showNotes(answer);
  if (options.wait === false) {
    const view = await context.call('getDrain', { params: { name } });
    const outcomeText = answer.changed ? (mode === 'drain' ? 'drain begun' : 'evacuation begun') : 'unchanged';
    const text = () => `host ${name}: ${outcomeText} (${drainLine(view)})\n${drainTable(view, context.paint)}`;
    return await context.show({ ...view, changed: answer.changed }, { names: [name], text });
  }
  const waitMs = deadlineSeconds === undefined ? WAIT_TIMEOUT_MS : deadlineSeconds * 1000 + BEYOND_DEADLINE_MS;
  const view = await waitForDrain(context, name, context.deadline(waitMs));
  const count = view.drain?.total ?? 0;
  const text = () =>
    `host ${name}: drained (${count} VM${count === 1 ? '' : 's'} moved); it gets no new VMs until "n3xctl host undrain ${name}"\n${volumesLeftText(view)}`;
  await context.show({ ...view, changed: answer.changed }, { names: [name], text });
}

/** `host drain NAME [--deadline SPAN] [--parallel N] [--no-wait]`. */
export function drain(context: Context, args: readonly string[], options: DrainOptions): Promise<void> {
  return emptyHost(context, args[0] ?? '', 'drain', options);
}

/** `host evacuate NAME [--host-is-off] [--deadline SPAN] [--parallel N] [--no-wait]`. */
export function evacuate(context: Context, args: readonly string[], options: DrainOptions): Promise<void> {
  return emptyHost(context, args[0] ?? '', 'evacuate', options);
}

/** `host undrain NAME`. */
export async function undrain(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('undrainHost', { params: { name } });
  const text = () => `host ${name}: ${answer.changed ? 'undrained' : 'unchanged'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
}
