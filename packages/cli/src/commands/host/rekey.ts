/** Replaces the keys of a host. */
import type { Context } from '../../invocation/context.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { poll } from '../../wait/poll.ts';

/** Time in ms to wait for the host, unless `--timeout` is given. */
const WAIT_MS = 60_000;

/** `host rekey NAME [--no-wait]`. */
export async function rekey(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const params = { name };
  const answer = await context.call('rekeyHost', { params });
  if (options.wait === false) {
    await context.show({ name, ...answer }, { names: [name], text: () => `host ${name}: asked to replace its keys\n` });
    return;
  }
  const deadline = context.deadline(WAIT_MS);
  let why = 'asked';
  // The hashes of the host's TLS keys, by which clients recognise it. Empty without a remote API.
  let pins: readonly string[] = [];
  const peerId = await poll(context, {
    deadline,
    check: async () => {
      const host = await context.call('getHost', { deadline, params });
      pins = host.facts?.api?.pins ?? [];
      why = host.reachable ? 'its journal has the reason' : 'it is unreachable';
      return host.peerId === answer.formerPeerId ? undefined : host.peerId;
    },
    onRetry: (text) => {
      why = text;
    },
    waitStatus: () => ({ what: `host ${name} to replace its keys (${why})`, show: `n3xctl host show ${name}` }),
  });
  const text = () => `host ${name}: keys replaced, its peer id is now ${printable(peerId)}\n`;
  await context.show({ name, ...answer, peerId }, { names: [name], text });
  if (pins.length === 0) return;
  context.tell(`update N3X_PIN and CA files before the next rekey: n3xctl host show ${name}, n3xctl context ca`);
}
