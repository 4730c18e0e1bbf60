/**
 * Caches the states of single Raft nodes and the transitions between them. A node's next state depends only on its
 * state and its input, so each pair is computed once. The computation uses a real node, recreated by replaying the
 * inputs that led to its state. The far more numerous states of the whole group are combinations of these node states.
 */
import { assert } from '@n3x/core/base/assert';
import type { Entry, LogIndex, Message, NodeId, ReadState, Role, Term } from '@n3x/core/raft/types';
import { Violation } from '../world/observer.ts';
import { canonical, NO_RENAMING, type Renaming } from './canonical.ts';
import type { Defect } from './defect.ts';
import { ExploredNode } from './explored-node.ts';
import { Interned, StringInterner } from './interning.ts';
import type { LocalInput, NodeInput } from './node-input.ts';
import type { Scenario } from './scenario.ts';

/** Facts about a node that the rules need. */
export interface NodeView {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly leader: NodeId;
  readonly committed: LogIndex;
  readonly applied: LogIndex;
  readonly firstIndex: LogIndex;
  readonly isVoter: boolean;
  /** Number of writes that are not durable yet. */
  readonly writes: number;
  /** Index and term just before the first entry of `log`. */
  readonly beforeIndex: LogIndex;
  readonly beforeTerm: Term;
  /**
   * The interned numbers of the node's entries, durable or not. Entries with the same index, term and content have the
   * same number.
   */
  readonly log: readonly number[];
  readonly logTerms: readonly Term[];
  /** The term and the log as they are on disk. */
  readonly durable: {
    readonly term: Term;
    readonly beforeIndex: LogIndex;
    readonly log: readonly number[];
  };
}

/** The result of an input. */
export interface Transition {
  /** Number of the node's next state. */
  readonly to: number;
  /** Interned numbers of the messages that the node sent. */
  readonly sent: readonly number[];
  readonly reads: readonly ReadState[];
}

interface NodeState {
  readonly id: NodeId;
  /** Everything that determines the node's behaviour, as plain data. Equal images mean equal states. */
  readonly image: unknown;
  readonly view: NodeView;
  /** How it was first reached: an input and the previous state. Null for an initial state. */
  readonly from: { readonly state: number; readonly input: NodeInput } | null;
  /** The cached result of each input, by the input's number. */
  readonly next: Map<number, Transition | Violation>;
}

/** Maximum number of real nodes that are cached in their current state, so that the next input needs no replay. */
const KEPT_NODES = 20_000;

/** Interns node states and messages as numbers, and memoises the transitions. */
export class NodeTable {
  readonly messages: Interned<Message>;
  readonly #scenario: Scenario;
  readonly #defect: Defect | undefined;
  readonly #states: Interned<NodeState>;
  readonly #inputs = new StringInterner();
  readonly #entries = new StringInterner();
  readonly #cachedNodes = new Map<number, ExploredNode>();
  #replayed = 0;
  #transitions = 0;

  constructor(scenario: Scenario, renamings: readonly Renaming[], defect?: Defect) {
    this.#scenario = scenario;
    this.#defect = defect;
    this.messages = new Interned(renamings, (message) => message);
    this.#states = new Interned(renamings, ({ image }) => image);
  }

  /** Number of node states, including mirror images. */
  get size(): number {
    return this.#states.size;
  }

  /** Number of computed transitions, and of inputs repeated for them. */
  get work(): { readonly transitions: number; readonly replayed: number } {
    return { transitions: this.#transitions, replayed: this.#replayed };
  }

  /** The initial state of `id`. */
  first(id: NodeId): number {
    return this.#add(new ExploredNode(id, this.#scenario, this.#defect), null);
  }

  /** Facts about a state that the rules need. */
  view(state: number): NodeView {
    return this.#states.get(state).view;
  }

  /** Returns the number of a state's mirror image: the same state with the node ids permuted by a renaming. */
  mirror(renaming: number, state: number): number {
    return this.#states.mirror(renaming, state);
  }

  /** Returns a negative number that identifies an input other than a message, for {@link take}. */
  input(input: LocalInput): number {
    return -1 - this.#inputs.of(JSON.stringify(input)).id;
  }

  /** A number for an entry. Entries with the same index, term and content have the same number. */
  entry(entry: Entry): number {
    return this.#entries.of(canonical(entry, NO_RENAMING)).id;
  }

  /**
   * Returns the transition that an input causes in `state`. `number` identifies the input, and `input` is called only
   * on a cache miss. A {@link Violation} is cached too, and thrown on every call.
   */
  take(state: number, number: number, input: () => NodeInput): Transition {
    const from = this.#states.get(state);
    let found = from.next.get(number);
    if (found === undefined) {
      found = this.#computeTransition(state, from, input());
      from.next.set(number, found);
    }
    if (found instanceof Violation) throw found;
    return found;
  }

  #computeTransition(state: number, from: NodeState, input: NodeInput): Transition | Violation {
    this.#transitions++;
    const node = this.#nodeInState(state, from);
    try {
      const { sent, reads } = node.take(input);
      const to = this.#add(node, { state, input });
      return { to, sent: sent.map((message) => this.messages.add(message)), reads };
    } catch (error) {
      if (error instanceof Violation) return error;
      throw error;
    }
  }

  /** Returns a real node in this state, either from the cache or by replaying the inputs that led to it. */
  #nodeInState(state: number, { id, from }: NodeState): ExploredNode {
    const live = this.#cachedNodes.get(state);
    if (live !== undefined) {
      this.#cachedNodes.delete(state);
      return live;
    }
    const inputs: NodeInput[] = [];
    for (let step = from; step !== null; step = this.#states.get(step.state).from) inputs.push(step.input);
    const node = new ExploredNode(id, this.#scenario, this.#defect);
    for (const input of inputs.reverse()) node.take(input);
    this.#replayed += inputs.length;
    return node;
  }

  #add(node: ExploredNode, from: NodeState['from']): number {
    const state = this.#states.add({
      id: node.id,
      image: node.image(),
      view: this.#viewOf(node),
      from,
      next: new Map(),
    });
    this.#cachedNodes.set(state, node);
    if (this.#cachedNodes.size > KEPT_NODES) {
      const oldest = this.#cachedNodes.keys().next();
      assert(oldest.done !== true, 'there is an oldest node');
      this.#cachedNodes.delete(oldest.value);
    }
    return state;
  }

  #viewOf(node: ExploredNode): NodeView {
    const { id, raw, disk, writes } = node;
    const { beforeIndex, beforeTerm, entries } = node.log();
    const { role, leader } = raw.softState;
    const { voters, votersOutgoing } = raw.confState;
    const first = disk.firstIndex();
    const last = disk.lastIndex();
    const stored = last < first ? [] : disk.entries(first, last + 1, Number.POSITIVE_INFINITY);
    return {
      id,
      role,
      leader,
      writes,
      beforeIndex,
      beforeTerm,
      term: raw.term,
      committed: raw.committed,
      applied: raw.applied,
      firstIndex: raw.firstIndex,
      isVoter: voters.includes(id) || votersOutgoing.includes(id),
      log: entries.map((entry) => this.entry(entry)),
      logTerms: entries.map((entry) => entry.term),
      durable: {
        term: disk.initialState().hardState.term,
        beforeIndex: first - 1,
        log: stored.map((entry) => this.entry(entry)),
      },
    };
  }
}
