/**
 * Planted bugs, with their effects and the best place to search for them. They change either the messages between a
 * loop and its world, or the source text that the search's own thread loads. So the production code contains no trace
 * of them.
 */
import type { LoopInput } from '@n3x/core/loop/input';
import type { Ports } from '@n3x/core/ports/ports';
import type { Message, NodeId } from '@n3x/core/raft/types';
import type { ObservedHost } from '../world/observer.ts';
import type { Tampering } from '../world/tampering.ts';
import type { Rewrite } from './rewrite.ts';

/** A planted bug. */
export interface Mutation {
  readonly name: string;
  /** One line: the wrong behaviour of a host with the bug. */
  readonly summary: string;
  /** Number of seeds within which a soak must find it. */
  readonly budget: number;
  /** The name of a workload. With `fleet`, it names a fault of the fleet. */
  readonly workload: string;
  /** Set if only a fleet shows the bug. It has the options of that fleet. */
  readonly fleet?: { readonly oneMachine?: true };
  /** Name of a profile. Default: `hostile`. */
  readonly profile?: string;
  /** Number of hosts. Default: {@link HUNT_HOSTS}. */
  readonly hosts?: number;
  /** Virtual time in ms for load and faults in one run of a search. Default: {@link HUNT_MS}. */
  readonly durationMs?: number;
  /** Changes between loop and world. Creates a new instance for each run. */
  make?(): Tampering;
  /** Changes in the core itself. */
  readonly rewrites?: readonly Rewrite[];
}

/** A planted bug. `setting` says where to search for it, and how it tampers with a host's ports, if it does. */
export function bug(
  name: string,
  summary: string,
  setting: Omit<Mutation, 'name' | 'summary' | 'rewrites'>,
  ...rewrites: readonly Rewrite[]
): Mutation {
  return { name, summary, ...setting, ...(rewrites.length > 0 && { rewrites }) };
}

/** Number of hosts in a search for planted bugs. */
export const HUNT_HOSTS = 5;

/** Virtual time in ms for load and faults in one run of a search. */
export const HUNT_MS = 15_000;

/** Whether the cluster has been set up, as far as `host` knows. A bug that breaks the setup shows nothing else. */
function isWhole(host: ObservedHost): boolean {
  return host.loop?.status.confState.voters.length === HUNT_HOSTS;
}

/** A defect in a host's messages to its peers. */
export function alterSent(alter: (message: Message) => Message): Tampering {
  return {
    ports: (host, ports) => ({
      ...ports,
      transport: {
        send: (to, message) => {
          const altered = message.type === 'raft' && isWhole(host);
          ports.transport.send(to, altered ? { ...message, message: alter(message.message) } : message);
        },
        setPeers: (...peers) => ports.transport.setPeers(...peers),
      },
    }),
  };
}

/** A defect in processing received messages: replaces one message with any number of others. */
export function alterReceived(
  alter: (message: Message, from: NodeId) => readonly { readonly from: NodeId; readonly message: Message }[],
): Tampering {
  return {
    input: (host, input): readonly LoopInput[] => {
      if (input.type !== 'received' || input.message.type !== 'raft' || !isWhole(host)) return [input];
      return alter(input.message.message, input.from).map(({ from, message }) => ({
        type: 'received',
        from,
        message: { type: 'raft', message },
      }));
    },
  };
}

/** Copies `ports` with different answers to clients. */
export function withClient(ports: Ports, client: Partial<Ports['client']>): Ports {
  const { client: own } = ports;
  // Its methods work only on their own object.
  const kept: Ports['client'] = {
    commandDone: (id, outcome) => own.commandDone(id, outcome),
    readDone: (id, outcome) => own.readDone(id, outcome),
    changed: (changes) => own.changed(changes),
    reset: (index) => own.reset(index),
  };
  return { ...ports, client: { ...kept, ...client } };
}
