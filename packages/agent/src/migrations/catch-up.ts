/**
 * Brings an old data directory up to date from its cluster, which has raised the format while this host was down. The host
 * follows the leader as any member does, so it keeps its votes and the entries that it has acknowledged. But it only
 * extends its log, or takes a snapshot: it applies nothing, and never campaigns.
 */
import { randomInt } from 'node:crypto';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { SeededRandom } from '@n3x/core/base/random';
import { Consensus, type ConsensusHost } from '@n3x/core/loop/consensus';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { isPlausible } from '@n3x/core/loop/plausible';
import { encodeRecord } from '@n3x/core/machine/state/record-codec';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { PeerAddress } from '@n3x/core/ports/transport';
import type { LogIndex, NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { N3X_VERSION } from '../base/version.ts';
import { type DataDirectory, openDataDirectory } from '../store/data-directory.ts';
import type { ClusterMembership } from '../store/identity.ts';
import { Libp2pTransport } from '../transport/libp2p-transport.ts';
import { PeerNode } from '../transport/node.ts';
import { reachFloor } from './data-directory.ts';
import { oldFormatOf } from './old-entries.ts';

/** Time in ms without a new entry or piece of a snapshot, after which no leader is expected any more. */
const SILENCE_MS = 30_000;

/** How an attempt has ended. */
export type CatchUp =
  /** n3xd now opens the directory. */
  | { readonly type: 'current' }
  /** The cluster is still below the floor itself. */
  | { readonly type: 'oldCluster' }
  /** The host `by` is in a recovered version of the cluster. */
  | { readonly type: 'superseded'; readonly by: NodeId }
  | { readonly type: 'removed' }
  | { readonly type: 'noLeader' };

/** `followed`: the store has all that the leader had committed. */
type Ending = Exclude<CatchUp, { type: 'current' }> | { readonly type: 'followed'; readonly committed: LogIndex };

/** A member that follows its leader until {@link ended} settles. */
class Follower {
  readonly #ending = Promise.withResolvers<Ending>();
  readonly #silence = setTimeout(() => this.#end({ type: 'noLeader' }), SILENCE_MS);
  readonly #data: DataDirectory;
  readonly transport: Libp2pTransport;
  readonly #consensus: Consensus;
  /** What the newest leader had committed when it first sent entries. */
  #leader: { readonly term: number; readonly commit: LogIndex } | undefined;
  #hasEnded = false;

  constructor(data: DataDirectory, { clusterId, hostId }: ClusterMembership, node: PeerNode) {
    this.#data = data;
    this.transport = new Libp2pTransport({
      node,
      clusterId,
      hostId,
      log: () => undefined,
      onMessage: (from, message) => this.#received(from, message),
      onPeer: () => undefined,
      onSuperseded: (by) => this.#end({ type: 'superseded', by }),
      onUnknown: (_, isBehind) => {
        if (!isBehind) this.#end({ type: 'removed' });
      },
    });
    const journal: JournalPort = {
      log: () => undefined,
      fatal: (_, { message }) =>
        this.#ending.reject(new N3xError(ERROR_CODES.storage, `cannot write to ${data.path}: ${message}`)),
    };
    const host: ConsensusHost = {
      applyEntry: () => [],
      encode: (_, object) => encodeRecord(object),
      batchApplied: () => undefined,
      restore: ({ snapshot }) => this.#end({ type: 'followed', committed: snapshot.index }),
      records: () => [],
      readConfirmed: () => undefined,
      leadershipChanged: () => undefined,
      hasWaitingRequests: () => true,
      isHeard: () => false,
      logNeeds: () => [],
    };
    const storage = { write: (write: StorageWrite) => this.#write(write) };
    const ports = { storage, transport: this.transport, journal, random: new SeededRandom(randomInt(2 ** 48 - 1)) };
    const options = { ...DEFAULT_LOOP_OPTIONS, hostId, bootId: '', bootstrapPeers: [] };
    this.#consensus = new Consensus(options, ports, data.stored, host);
  }

  get ended(): Promise<Ending> {
    return this.#ending.promise;
  }

  stop(): void {
    this.#hasEnded = true;
    clearTimeout(this.#silence);
  }

  #end(ending: Ending): void {
    this.stop();
    this.#ending.resolve(ending);
  }

  #received(from: NodeId, message: PeerMessage): void {
    if (this.#hasEnded || (message.type !== 'raft' && message.type !== 'snapshotChunk')) return;
    if (!isPlausible(message, this.#data.stored.hardState.term, this.#consensus.applied.index)) return;
    const raft = message.type === 'raft' ? message.message : undefined;
    // A leader that hands over its role asks for a campaign.
    if (raft?.type === 'MsgTimeoutNow') return;
    if (raft?.type === 'MsgApp' && raft.term > (this.#leader?.term ?? 0)) this.#leader = raft;
    if (raft === undefined || (raft.type === 'MsgApp' && raft.entries.length > 0)) this.#silence.refresh();
    this.#consensus.receive(from, message);
    this.#flush();
  }

  /** Passes on the end of a write. */
  stored(...completion: Parameters<Consensus['stored']>): void {
    if (this.#hasEnded) return;
    this.#consensus.stored(...completion);
    this.#flush();
  }

  #flush(): void {
    this.#consensus.flush();
    const { index, term } = this.#consensus.applied;
    // A leader knows all that is committed only once it has committed an entry of its own term.
    if (term === this.#leader?.term && index >= this.#leader.commit) this.#end({ type: 'followed', committed: index });
  }

  /** Leaves out the applied state and compactions. While the cluster is old, its own build can still read the store. */
  #write({ applied: _, compact: __, entries = [], ...write }: StorageWrite): void {
    const records = write.snapshot && new Map(write.snapshot.records);
    if (records !== undefined && oldFormatOf(records) !== undefined) this.#end({ type: 'oldCluster' });
    if (this.#hasEnded) return;
    // The oldest layout has one entry in each value. All writes of one turn reach the disk together.
    const { store } = this.#data;
    const { snapshot, ...last } = write;
    if (snapshot !== undefined) store.write({ token: 0, sync: true, snapshot });
    for (const entry of entries) store.write({ token: 0, sync: true, entries: [entry] });
    store.write(last);
  }
}

async function follow(path: string, membership: ClusterMembership, peers: readonly PeerAddress[]): Promise<Ending> {
  await using stack = new AsyncDisposableStack();
  const data = await openDataDirectory(path, {
    n3xVersion: N3X_VERSION,
    onStored: (stored) => {
      for (const { token, outcome } of stored) follower.stored(token, outcome);
    },
  });
  stack.defer(() => data.close());
  const { peerId, formerKeys } = data.identity;
  const identity = { peerId, privateKey: data.privateKey, formerKeys };
  const node = await PeerNode.start({ identity, listen: [], log: () => undefined });
  stack.defer(() => node.stop());
  const follower: Follower = new Follower(data, membership, node);
  stack.defer(() => follower.transport.stop());
  stack.defer(() => follower.stop());
  await follower.transport.start();
  follower.transport.setPeers(peers);
  return await follower.ended;
}

/** Follows the leader among `peers`. The directory must not be open. Throws like `openDataDirectory`. */
export async function catchUp(
  path: string,
  membership: ClusterMembership,
  peers: readonly PeerAddress[],
): Promise<CatchUp> {
  const ending = await follow(path, membership, peers);
  if (ending.type !== 'followed') return ending;
  const data = await openDataDirectory(path, { n3xVersion: N3X_VERSION, onStored: () => undefined });
  try {
    return { type: (await reachFloor(data, ending.committed)) ? 'current' : 'oldCluster' };
  } finally {
    await data.close();
  }
}
