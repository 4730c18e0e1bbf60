import type { Context } from '../../invocation/context.ts';
import { shapedText } from '../../output/shape-text.ts';
import { shapeOf } from '../../verbs/shape-argument.ts';
import { type WaitFlag, waitForHosts } from '../../wait/hosts-wait.ts';

/** `vm shape NAME PROFILE`: gives a VM's links the delay, loss and bandwidth of a link profile. */
export async function shape(
  context: Context,
  [name = '', profile]: readonly string[],
  { wait }: WaitFlag,
): Promise<void> {
  context.refuseStale();
  const body = { shape: shapeOf(profile) };
  const answer = await context.call('shapeVm', { params: { name }, body });
  const { hostName } = answer.vm;
  if (wait && hostName !== null) await waitForHosts(context, { kind: 'vm', object: name }, [hostName]);
  const text = () => `vm ${name}: ${shapedText(answer.vm.shape) ?? 'shaped like its networks'}\n`;
  await context.show(answer, { names: [name], text });
}
