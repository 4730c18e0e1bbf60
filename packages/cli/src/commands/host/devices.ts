/** `host devices`: lists the hardware of a host. */
import type { Context } from '../../invocation/context.ts';
import { hardwareText } from '../../output/device-text.ts';

/** `host devices HOST`. */
export async function devices(context: Context, [name = '']: readonly string[]): Promise<void> {
  const answer = await context.call('listHostDevices', { params: { name } });
  await context.show(answer, { names: answer.items.map(({ address }) => address), text: () => hardwareText(answer) });
}
