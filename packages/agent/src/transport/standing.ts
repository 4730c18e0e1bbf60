/**
 * Tells any host on request whether this host belongs to a cluster or is about to create one (its "standing"). A host
 * asks the others before it creates a cluster.
 */
import { z } from 'zod';
import { jsonExchange } from './json-exchange.ts';
import type { PeerNode } from './node.ts';

const STANDING_PROTOCOL = '/n3x/standing/1';
const MAX_BYTES = 1024;

const standingSchema = z.object({
  /** Whether it is a member of any cluster. */
  member: z.boolean(),
  /** Whether its configuration tells it to create (found) a cluster. */
  founds: z.boolean(),
});
/** The answer of a host. */
export type Standing = z.infer<typeof standingSchema>;

/** Answers each request with the current result of `standing`. */
export async function serveStanding(node: PeerNode, standing: () => Standing): Promise<void> {
  const sendAnswer = (stream: Parameters<typeof jsonExchange>[0]): void => {
    const exchange = jsonExchange(stream, MAX_BYTES);
    exchange.send(standing());
    exchange.close().catch((error: unknown) => exchange.abort(error instanceof Error ? error : new Error('closed')));
  };
  await node.serve(STANDING_PROTOCOL, sendAnswer, { maxInboundStreams: 4, maxOutboundStreams: 4 });
}

/** Asks the host at an address. Rejects when there is no answer in time. */
export async function askStanding(node: PeerNode, address: string, timeoutMs: number): Promise<Standing> {
  const signal = AbortSignal.timeout(timeoutMs);
  const connection = await node.connectToAnyone(address, signal);
  try {
    const stream = await connection.newStream(STANDING_PROTOCOL, { signal });
    const exchange = jsonExchange(stream, MAX_BYTES);
    signal.addEventListener('abort', () => exchange.abort(new Error('no answer in time')), { once: true });
    return standingSchema.parse(await exchange.receive());
  } finally {
    connection.close().catch(() => connection.abort(new Error('asked')));
  }
}
