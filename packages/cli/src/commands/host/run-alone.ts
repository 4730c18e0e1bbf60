/** Lets the VMs of a host run without a quorum. */
import { requireLoneHost } from '@n3x/core/api/alone-refusal';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';

const END_NOTE = 'This ends when the host has a quorum again, or when n3xd restarts.';

/** `host run-alone [--yes]`. */
export async function runAlone(
  context: Context,
  _args: readonly string[],
  options: { readonly yes?: true },
): Promise<void> {
  context.refuseStale();
  const local = await context.call('getLocal', { pinned: true });
  requireLoneHost(local);
  const { name } = local;
  const risk =
    'Make sure that all other hosts are off: if they are up and have a quorum, these VMs run twice and may damage their data. A VM that they took over before they went off also runs twice, when they return.';
  const warning = `This lets the VMs of host ${name} run without a quorum. ${risk} ${END_NOTE}`;
  await agree(context, warning, name, options.yes === true);
  const request = { deadline: context.requestDeadline(), body: { name }, pinned: true };
  const answer = await context.call('runAlone', request);
  const text = () => `host ${name}: ${answer.changed ? 'runs alone now' : 'runs alone already'}. ${END_NOTE}\n`;
  await context.show(answer, { names: [name], text });
}
