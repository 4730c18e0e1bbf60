/**
 * Holds the world of a Raft test script: the nodes, one queue of messages in flight, and the operations on them. Each
 * method implements a command. Tests may also call them directly.
 */
import { describeEntries, describeEvent, describeMessage, describeReady, describeRole } from '@n3x/core/raft/describe';
import { eventLevel } from '@n3x/core/raft/events';
import { EMPTY_CONF_STATE } from '@n3x/core/raft/memory-storage';
import type { RawNode } from '@n3x/core/raft/raw-node';
import {
  LOCAL_APPEND,
  LOCAL_APPLY,
  type LogIndex,
  type Message,
  type MsgStorageAppend,
  type MsgStorageApply,
  type NodeId,
} from '@n3x/core/raft/types';
import { Output } from './output.ts';
import { type NodeOptions, ScriptedNode, type StatePoint } from './scripted-node.ts';

/**
 * Maximum number of passes of `stabilize`. More passes mean an endless exchange of messages. A correct exchange stays
 * far below this limit.
 */
const MAX_PASSES = 200;

/** Nodes to deliver messages to, or whose messages to drop. */
export interface Recipient {
  readonly id: NodeId;
  readonly drop: boolean;
}

/** Nodes, messages and output. */
export class Environment {
  readonly output = new Output();
  readonly #nodes: ScriptedNode[] = [];
  /** The content of the state machine at each index. All nodes share it, to check that they agree. */
  readonly #contents = new Map<LogIndex, string>();
  #messages: Message[] = [];
  /** Group of each node. Nodes in different groups cannot reach each other. Empty without a partition. */
  #sides = new Map<NodeId, number>();

  /** Adds `count` nodes with the next ids. They start from the common state `base`, or empty without one. */
  addNodes(count: number, options: NodeOptions, base: StatePoint | undefined): void {
    for (let i = 0; i < count; i++) {
      const id = this.#nodes.length + 1;
      const empty: StatePoint = { index: 0, term: 0, confState: EMPTY_CONF_STATE, content: '' };
      const node = new ScriptedNode(id, options, base ?? empty, this.#contents, (event) =>
        this.output.event(eventLevel(event), `${id} ${describeEvent(event)}`),
      );
      this.#nodes.push(node);
    }
  }

  /** All running nodes. */
  get running(): readonly ScriptedNode[] {
    return this.#nodes.filter((node) => node.raw !== undefined);
  }

  /** Every node. */
  get nodes(): readonly ScriptedNode[] {
    return this.#nodes;
  }

  /** The node `id`. Throws when it does not exist. */
  node(id: NodeId): ScriptedNode {
    const node = this.#nodes[id - 1];
    if (node === undefined) throw new Error(`unknown node ${id}`);
    return node;
  }

  /** The RawNode of `id`. Throws when it is down. */
  raw(id: NodeId): RawNode {
    const { raw } = this.node(id);
    if (raw === undefined) throw new Error(`node ${id} is down`);
    return raw;
  }

  /**
   * Handles one Ready (a node's batch of pending work): writes, applies, queues messages and advances. In async mode,
   * queues the storage's work instead.
   */
  processReady(id: NodeId): void {
    const node = this.node(id);
    const raw = this.raw(id);
    const ready = raw.ready();
    const async = node.options.asyncStorageWrites === true;
    this.output.print(describeReady(ready));
    if (!async) {
      node.append(ready);
      node.apply(ready.committedEntries);
    }
    for (const message of ready.messages) {
      if (message.type === 'MsgStorageAppend') node.appendWork.push(message);
      else if (message.type === 'MsgStorageApply') node.applyWork.push(message);
      else this.#messages.push(message);
    }
    if (!async) raw.advance();
  }

  /** Completes one queued write. */
  processAppend(id: NodeId): void {
    const node = this.node(id);
    const work = node.appendWork.shift();
    if (work === undefined) {
      this.output.print('no append work to perform');
      return;
    }
    this.#showWork(work);
    node.append(work);
    this.#messages.push(...work.responses);
  }

  /** Completes one queued apply. */
  processApply(id: NodeId): void {
    const node = this.node(id);
    const work = node.applyWork.shift();
    if (work === undefined) {
      this.output.print('no apply work to perform');
      return;
    }
    this.#showWork(work);
    node.apply(work.entries);
    this.#messages.push(...work.responses);
  }

  #showWork(work: MsgStorageAppend | MsgStorageApply): void {
    this.output.print('Processing:');
    this.output.print(describeMessage({ ...work, responses: [] }));
    this.output.print('Responses:');
    for (const response of work.responses) this.output.print(describeMessage(response));
  }

  /** Adds a message in flight. */
  post(message: Message): void {
    this.#messages.push(message);
  }

  /** Delivers or drops the messages in flight to each recipient, in order. Returns their number. */
  deliver(recipients: readonly Recipient[], type?: Message['type']): number {
    let count = 0;
    for (const { id, drop } of recipients) {
      for (const message of this.#takeMessages(id, drop, type)) {
        count++;
        // A message is lost if it is dropped, crosses a partition, or goes to a node that is down.
        const lost =
          drop || (!isLocal(message) && (this.#isPartitioned(message) || this.#nodes[id - 1]?.raw === undefined));
        this.output.print(`${lost ? 'dropped: ' : ''}${describeMessage(message)}`);
        if (lost) continue;
        this.#step(message);
      }
    }
    return count;
  }

  /** The messages in flight, oldest first. */
  get underWay(): readonly Message[] {
    return this.#messages;
  }

  /** Delivers one message in flight. With `keep`, it stays in flight. With `lost`, it is only removed. */
  deliverOne(message: Message, { keep, lost }: { readonly keep: boolean; readonly lost: boolean }): void {
    if (!keep) this.#messages = this.#messages.filter((other) => other !== message);
    if (!lost) this.#step(message);
  }

  #step(message: Message): void {
    const result = this.raw(message.to).step(message);
    if (result.status !== 'stepped') this.output.print(`${result.status}: ${result.reason}`);
  }

  /**
   * Does everything that node `id` may do on its own: handles its Readys, steps its messages to itself, applies
   * entries, and completes the leading writes of its queue that need no sync. With `writes`, completes all writes.
   */
  flush(id: NodeId, writes: boolean): void {
    for (let pass = 0; this.#flushPass(id, writes); pass++) {
      if (pass >= MAX_PASSES) throw new Error(`not flushed after ${MAX_PASSES} passes`);
    }
  }

  #flushPass(id: NodeId, writes: boolean): boolean {
    const node = this.node(id);
    const append = node.appendWork[0];
    const localMessage = this.#messages.find((message) => message.to === id && isLocal(message));
    if (localMessage !== undefined) this.deliverOne(localMessage, { keep: false, lost: false });
    else if (append !== undefined && needsNoSync(append, node)) this.processAppend(id);
    else if (node.applyWork.length > 0) this.processApply(id);
    else if (this.raw(id).hasReady()) this.processReady(id);
    else if (append !== undefined && writes) this.processAppend(id);
    else return false;
    return true;
  }

  /**
   * Removes and returns the messages to a node. Messages within the node cannot be dropped, so `drop` leaves them in
   * flight.
   */
  #takeMessages(id: NodeId, drop: boolean, type: Message['type'] | undefined): Message[] {
    const wanted = (m: Message): boolean =>
      m.to === id && !(drop && isLocal(m)) && (type === undefined || m.type === type);
    const taken = this.#messages.filter(wanted);
    this.#messages = this.#messages.filter((message) => !wanted(message));
    return taken;
  }

  #isPartitioned(message: Message): boolean {
    return this.#sides.get(message.from) !== this.#sides.get(message.to);
  }

  /** Handles Readys, messages and storage work of the nodes `ids` until no work is left. */
  stabilize(ids: readonly NodeId[]): void {
    for (let pass = 0; this.#stabilizePass(ids); pass++) {
      if (pass >= MAX_PASSES) throw new Error(`not stable after ${MAX_PASSES} passes`);
    }
  }

  #stabilizePass(ids: readonly NodeId[]): boolean {
    let busy = false;
    const section = (title: string, work: () => void): void => {
      busy = true;
      this.output.print(title);
      this.output.nested(work);
    };
    for (const id of ids) {
      if (this.node(id).raw?.hasReady()) section(`> ${id} handling Ready`, () => this.processReady(id));
    }
    for (const id of ids) {
      if (this.#messages.some((message) => message.to === id)) {
        section(`> ${id} receiving messages`, () => this.deliver([{ id, drop: false }]));
      }
    }
    for (const id of ids) {
      const node = this.node(id);
      if (node.appendWork.length === 0) continue;
      section(`> ${id} processing append thread`, () => {
        while (node.appendWork.length > 0) this.processAppend(id);
      });
    }
    for (const id of ids) {
      const node = this.node(id);
      if (node.applyWork.length === 0) continue;
      section(`> ${id} processing apply thread`, () => {
        while (node.applyWork.length > 0) this.processApply(id);
      });
    }
    return busy;
  }

  /** Prints the durable log. */
  showLog(id: NodeId): void {
    const { storage } = this.node(id);
    const first = storage.firstIndex();
    const last = storage.lastIndex();
    if (last < first) this.output.print(`log is empty: first index=${first}, last index=${last}`);
    else this.output.print(describeEntries(storage.entries(first, last + 1, Number.POSITIVE_INFINITY)));
  }

  /** Prints role, membership, term and leader of every node. */
  showState(): void {
    for (const { id, raw } of this.#nodes) {
      if (raw === undefined) {
        this.output.print(`${id}: down`);
        continue;
      }
      const { leader, role } = raw.softState;
      const { voters, votersOutgoing } = raw.confState;
      const voterLabel = voters.includes(id) || votersOutgoing.includes(id) ? 'Voter' : 'Non-Voter';
      this.output.print(`${id}: ${describeRole(role)} (${voterLabel}) Term:${raw.term} Lead:${leader}`);
    }
  }

  /** Stops a node immediately. With `loseUnsynced`, its queued writes are lost; otherwise they still happen. */
  crash(id: NodeId, loseUnsynced: boolean): void {
    const node = this.node(id);
    // Throws if the node is already down.
    this.raw(id);
    if (!loseUnsynced) for (const work of node.appendWork) node.append(work);
    node.appendWork = [];
    node.applyWork = [];
    node.raw = undefined;
    // The node loses all messages from its storage and to itself.
    this.#messages = this.#messages.filter((message) => message.to !== id || !isLocal(message));
  }

  /** Starts a stopped node. */
  restart(id: NodeId): void {
    const node = this.node(id);
    if (node.raw !== undefined) throw new Error(`node ${id} is running`);
    node.start();
  }

  /** Separates the nodes into groups. The nodes that are not listed form one further group. */
  partition(groups: readonly (readonly NodeId[])[]): void {
    this.#sides = new Map(groups.flatMap((ids, side) => ids.map((id) => [id, side] as const)));
  }

  /** Ends the partition. */
  heal(): void {
    this.#sides = new Map();
  }
}

/** Whether a write contains nothing new that must survive: no entries, and an unchanged term and vote. */
function needsNoSync({ entries, snapshot, hardState }: MsgStorageAppend, { storage }: ScriptedNode): boolean {
  const { term, vote } = storage.initialState().hardState;
  const keepsTermAndVote = hardState === undefined || (hardState.term === term && hardState.vote === vote);
  return entries.length === 0 && snapshot === undefined && keepsTermAndVote;
}

/** Whether a message stays within its node. */
function isLocal(message: Message): boolean {
  const { from, to } = message;
  return from === to || [from, to].some((id) => id === LOCAL_APPEND || id === LOCAL_APPLY);
}
