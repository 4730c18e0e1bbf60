/**
 * `host shape`: makes the traffic between a host and the other hosts behave like a given kind of link, such as a
 * satellite link, for a limited time.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { hostShapeText } from '@n3x/core/model/host/shaping-text';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseSeconds } from '../../sdk/requests/duration.ts';
import { formatSpan } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { shapeOf } from '../../verbs/shape-argument.ts';
import { pollWithProgress } from '../../wait/poll.ts';

/** Default time limit in ms for the host's confirmation. A host that is cut off by its shaping cannot confirm it. */
const CONFIRM_MS = 30_000;

export interface ShapeFlags {
  readonly for?: string;
  readonly yes?: true;
  readonly wait?: boolean;
}

/**
 * Waits until the host has applied the change at the log position `index`. Resolves with its active profile, or null
 * without one.
 */
function waitForShape(context: Context, name: string, index: number): Promise<string | null> {
  const deadline = context.deadline(CONFIRM_MS);
  const what = `host ${name} to confirm it (a bad link may prevent that until the shaping ends)`;
  const waitStatus = () => ({ what, show: `n3xctl host show ${name} --stale` });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, params: { name }, signal: context.terminal.interrupted };
    const { shape } = await context.call('getHost', request);
    if (shape?.step === 'failed' && shape.index <= index)
      throw new CommandFailure(ERROR_CODES.driver, `host ${name}: ${printable(hostShapeText(name, shape))}`);
    if (shape?.step === 'asked' || shape?.step === 'ending') return undefined;
    return shape?.step === 'active' ? shape.profile : null;
  });
}

/** `host shape NAME PROFILE`. */
export async function shape(context: Context, [name = '', word]: readonly string[], flags: ShapeFlags): Promise<void> {
  context.refuseStale();
  const profile = shapeOf(word);
  const seconds = parseSeconds('--for', flags.for ?? '10m', ['5s', '24h']);
  if (profile === null && flags.for !== undefined)
    throw new UsageError('"default" ends the shaping now: leave out --for');
  const span = formatSpan(seconds * 1000);
  const send = (acceptFreeze: boolean) =>
    context.call('shapeHost', { params: { name }, body: { shape: profile, seconds, acceptFreeze } });
  // The cluster refuses with a `risk` if VMs may be frozen. Then ask the user, and send the request again.
  const answer = await send(flags.yes === true).catch(async (error: unknown) => {
    const risk = error instanceof N3xError ? error.details?.['risk'] : undefined;
    if (typeof risk !== 'string') throw error;
    await agree(context, `For ${span}, ${printable(risk)}.`, name, false);
    return await send(true);
  });
  const activeProfile = flags.wait ? await waitForShape(context, name, answer.index) : profile;
  const unshaped = profile === null ? 'not shaped' : 'the shaping is over already';
  const outcome = activeProfile === null ? unshaped : `shaped as ${activeProfile} for ${span}`;
  const text = () =>
    `host ${name}: ${outcome}${flags.wait || !answer.changed ? '' : ', once the host has applied it'}\n`;
  await context.show(answer, { names: [name], text });
}
