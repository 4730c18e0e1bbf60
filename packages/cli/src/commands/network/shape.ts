import type { Context } from '../../invocation/context.ts';
import { shapedText } from '../../output/shape-text.ts';
import { shapeOf } from '../../verbs/shape-argument.ts';
import type { WaitFlag } from '../../wait/hosts-wait.ts';
import { setNetwork } from './change.ts';

/** `network shape NAME PROFILE`: gives a network the delay, loss and bandwidth of a link profile. */
export async function shape(context: Context, [name = '', profile]: readonly string[], flags: WaitFlag): Promise<void> {
  context.refuseStale();
  const answer = await setNetwork(context, name, { shape: shapeOf(profile) }, flags);
  const text = () => `network ${name}: ${shapedText(answer.network.spec.shape) ?? 'not shaped'}\n`;
  await context.show(answer, { names: [name], text });
}
