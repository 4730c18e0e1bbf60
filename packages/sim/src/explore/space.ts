/**
 * Defines the state space of an explored Raft group: its states and the steps between them. A state is a row of small
 * numbers: one per node, one for the ledger (the history that the safety rules need), one for the remaining budgets,
 * then the messages in flight in ascending order.
 */
import { assert } from '@n3x/core/base/assert';
import type { Message, NodeId } from '@n3x/core/raft/types';
import { Violation } from '../world/observer.ts';
import { type Renaming, renamings } from './canonical.ts';
import type { Defect } from './defect.ts';
import { Interned } from './interning.ts';
import { EMPTY_LEDGER, type Ledger, MoveChecker } from './ledger.ts';
import { changeOf, type LocalInput, type Step } from './node-input.ts';
import { NodeTable, type NodeView } from './node-table.ts';
import { BUDGET_MAX, BUDGETS, type Budget, firstState, type Scenario } from './scenario.ts';

/** A state of the explored group, encoded as numbers. */
export type Row = number[];

/** A possible step, as numbers. */
export interface Choice {
  readonly step: Step;
  /** Number of the node's input. */
  readonly input: number;
  readonly budget: Budget | null;
  /** Number of the message that the step removes from the network. -1 for none. */
  readonly removedMessage: number;
}

/** The result of a step. */
export interface Outcome {
  readonly choice: Choice;
  /** The next state, or the violation that the step causes. */
  readonly next: Row | Violation;
}

/** The remaining budgets are packed into one number, with this many bits for each kind. */
const BUDGET_BITS = 3;
/** Maximum number of steps until a step of the opening (the scenario's fixed first steps) has settled. */
const SETTLING_STEPS = 1_000;

/** All possible steps of a scenario. */
export class Space {
  readonly scenario: Scenario;
  readonly table: NodeTable;
  readonly #renamings: readonly Renaming[];
  readonly #ledgers: Interned<Ledger>;
  readonly #checker: MoveChecker;
  readonly #opening: Step[] = [];
  /** Number of steps skipped because too many messages would have been in flight. */
  cut = 0;

  /** With `symmetry`, states that differ only by the names of nodes count as one. */
  constructor(scenario: Scenario, options: { readonly defect?: Defect | undefined; readonly symmetry?: boolean } = {}) {
    this.scenario = scenario;
    const { nodes, voters, changes, budgets, opening } = scenario;
    for (const kind of BUDGETS) assert(budgets[kind] <= BUDGET_MAX, `at most ${BUDGET_MAX} ${kind}`);
    // Nodes that a configuration change names are not interchangeable, so renamings leave them alone.
    const fixedNodes =
      budgets.changes === 0 ? [] : changes.flatMap((text) => changeOf(text).changes.map(({ node }) => node));
    const all = renamings(nodes, new Set(fixedNodes));
    this.#renamings = options.symmetry === false ? all.slice(0, 1) : all;
    this.table = new NodeTable(scenario, this.#renamings, options.defect);
    this.#ledgers = new Interned(this.#renamings, (ledger) => ledger);
    const isStatic = budgets.changes === 0 && !opening.some((text) => text.startsWith('change'));
    const majority = isStatic ? Math.floor(voters.length / 2) + 1 : null;
    this.#checker = new MoveChecker(firstState(scenario).index, majority);
  }

  /** The steps that led to the first state. */
  get opening(): readonly Step[] {
    return this.#opening;
  }

  /** The first state of an exploration. Throws a {@link Violation} when the opening violates a rule. */
  first(): Row {
    const { nodes, budgets, opening } = this.scenario;
    const packedBudgets = BUDGETS.reduce((sum, kind, at) => sum + (budgets[kind] << (at * BUDGET_BITS)), 0);
    const ids = Array.from({ length: nodes }, (_, i) => i + 1);
    let row: Row = [...ids.map((id) => this.table.first(id)), this.#ledgers.add(EMPTY_LEDGER), packedBudgets];
    for (const text of opening) {
      row = this.#applyOpeningStep(
        row,
        openingStep(text, (node, input) => this.#localChoice(node, input, null)),
      );
      row = this.#settle(row);
    }
    return row;
  }

  /** Completes writes and delivers messages until none remain. */
  #settle(row: Row): Row {
    for (let count = 0; count < SETTLING_STEPS; count++) {
      const choice = this.#nextSettlingStep(row);
      if (choice === undefined) return row;
      row = this.#applyOpeningStep(row, choice);
    }
    throw new Error(`scenario ${this.scenario.name} does not settle`);
  }

  /** Applies one step of the scenario's opening and records it. */
  #applyOpeningStep(row: Row, choice: Choice): Row {
    this.#opening.push(choice.step);
    const next = this.#apply(row, this.views(row), choice, true);
    if (next instanceof Violation) throw next;
    assert(next !== undefined, 'the opening has no bounds');
    return next;
  }

  /**
   * Picks the next step of settling: a node's oldest pending write, or otherwise any message. Returns undefined if
   * neither remains.
   */
  #nextSettlingStep(row: Row): Choice | undefined {
    for (const { id, writes } of this.views(row)) if (writes > 0) return this.#localChoice(id, { type: 'store' }, null);
    const number = row[this.scenario.nodes + 2];
    return number === undefined ? undefined : this.#delivery(number, false);
  }

  /** Builds the choice for an input other than a message. */
  #localChoice(node: number, input: LocalInput, budget: Budget | null): Choice {
    return {
      step: { node, input, keep: false, lost: null },
      input: this.table.input(input),
      budget,
      removedMessage: -1,
    };
  }

  #delivery(number: number, keep: boolean): Choice {
    const message = this.table.messages.get(number);
    return {
      step: { node: message.to, input: { type: 'message', message }, keep, lost: null },
      // Messages have numbers from 0 up, and all other inputs negative ones.
      input: number,
      budget: keep ? 'duplicates' : null,
      removedMessage: keep ? -1 : number,
    };
  }

  #loss(number: number): Choice {
    const lost = this.table.messages.get(number);
    const input: LocalInput = { type: lost.type === 'MsgSnap' ? 'snapshotLost' : 'unreachable', peer: lost.to };
    const step = { node: lost.from, input, keep: false, lost };
    return { step, input: this.table.input(input), budget: 'drops', removedMessage: number };
  }

  /** The nodes of a state. */
  views(row: Row): NodeView[] {
    return row.slice(0, this.scenario.nodes).map((state) => this.table.view(state));
  }

  /** The messages in flight. */
  messagesInFlight(row: Row): Message[] {
    return row.slice(this.scenario.nodes + 2).map((number) => this.table.messages.get(number));
  }

  /** Every step that leads to another state. */
  *steps(row: Row): Generator<Outcome> {
    const views = this.views(row);
    for (const choice of this.#choices(row, views)) {
      const next = this.#apply(row, views, choice, false);
      if (next !== undefined) yield { choice, next };
    }
  }

  *#choices(row: Row, views: readonly NodeView[]): Generator<Choice> {
    const { nodes } = this.scenario;
    for (const view of views) {
      for (const [input, budget] of this.#inputs(row, view)) yield this.#localChoice(view.id, input, budget);
    }
    const mayDuplicate = this.#budgetLeft(row, 'duplicates') > 0;
    const mayLose = this.#budgetLeft(row, 'drops') > 0;
    for (let at = nodes + 2; at < row.length; at++) {
      const number = row[at] ?? 0;
      // One of several equal messages is enough.
      if (at > nodes + 2 && number === row[at - 1]) continue;
      yield this.#delivery(number, false);
      if (mayDuplicate) yield this.#delivery(number, true);
      if (mayLose) yield this.#loss(number);
    }
  }

  /** Yields the inputs other than messages that a node can get now, each with the budget that it uses. */
  *#inputs(row: Row, view: NodeView): Generator<readonly [LocalInput, Budget | null]> {
    const { scenario } = this;
    const hasBudget = (budget: Budget): boolean => this.#budgetLeft(row, budget) > 0;
    const nextOrdinal = (budget: Budget): number => scenario.budgets[budget] - this.#budgetLeft(row, budget) + 1;
    const leads = view.role === 'leader';
    if (view.writes > 0) yield [{ type: 'store' }, null];
    if (!leads && view.isVoter && hasBudget('elections')) yield [{ type: 'election' }, 'elections'];
    if (leads && hasBudget('beats')) yield [{ type: 'beat' }, 'beats'];
    if (leads && hasBudget('proposals')) yield [{ type: 'propose', data: `p${nextOrdinal('proposals')}` }, 'proposals'];
    if (leads && hasBudget('changes')) {
      for (const change of scenario.changes) yield [{ type: 'change', change }, 'changes'];
    }
    if (view.leader !== 0 && hasBudget('reads')) yield [{ type: 'read', context: `r${nextOrdinal('reads')}` }, 'reads'];
    if (view.applied >= view.firstIndex && view.applied > view.durable.beforeIndex && hasBudget('compactions')) {
      yield [{ type: 'compact' }, 'compactions'];
    }
    if (leads && hasBudget('transfers')) {
      for (let to = 1; to <= scenario.nodes; to++) {
        if (to !== view.id) yield [{ type: 'transfer', to }, 'transfers'];
      }
    }
    if (hasBudget('crashes')) yield [{ type: 'crash' }, 'crashes'];
  }

  #budgetLeft(row: Row, budget: Budget): number {
    return ((row[this.scenario.nodes + 1] ?? 0) >> (BUDGETS.indexOf(budget) * BUDGET_BITS)) & BUDGET_MAX;
  }

  /** The state after a step. Undefined when the step has no relevant effect or exceeds the bounds. */
  #apply(row: Row, views: readonly NodeView[], choice: Choice, isOpening: boolean): Row | Violation | undefined {
    const { nodes, inFlight } = this.scenario;
    const { step, budget } = choice;
    const at = step.node - 1;
    const state = row[at] ?? 0;
    try {
      const transition = this.table.take(state, choice.input, () => step.input);
      const { to, sent, reads } = transition;
      // Skip a step that has no effect. If it is a delivery, the message stays in flight and may have an effect later,
      // so the current state already covers the state without it.
      if (!isOpening && to === state && sent.length === 0 && reads.length === 0) return undefined;
      const next = row.slice(0, nodes + 2);
      next[at] = to;
      const before = views[at];
      assert(before !== undefined, `there is a node ${step.node}`);
      const after = this.table.view(to);
      const nowViews = views.with(at, after);
      const ledger = this.#ledgers.get(row[nodes] ?? 0);
      const ledgerWithRead =
        step.input.type === 'read' ? this.#checker.afterReadStart(ledger, step.input.context) : ledger;
      const ledgerAfter = this.#checker.after(ledgerWithRead, { before, after, transition, nodes: nowViews });
      if (ledgerAfter !== ledger) next[nodes] = this.#ledgers.add(ledgerAfter);
      if (budget !== null) next[nodes + 1] = (row[nodes + 1] ?? 0) - (1 << (BUDGETS.indexOf(budget) * BUDGET_BITS));
      this.#appendMessagesInFlight(row, choice.removedMessage, sent, nowViews, next);
      if (isOpening || next.length - nodes - 2 <= inFlight) return next;
      this.cut++;
      return undefined;
    } catch (error) {
      if (error instanceof Violation) return error;
      throw error;
    }
  }

  /** Appends the messages in flight after a step to `next`. */
  #appendMessagesInFlight(
    row: Row,
    removedMessage: number,
    sent: readonly number[],
    views: readonly NodeView[],
    next: Row,
  ): void {
    const { nodes } = this.scenario;
    const list: number[] = [];
    let isRemoved = false;
    for (let at = nodes + 2; at < row.length; at++) {
      const number = row[at] ?? 0;
      if (!isRemoved && number === removedMessage) isRemoved = true;
      else list.push(number);
    }
    if (sent.length > 0) list.push(...sent);
    list.sort((a, b) => a - b);
    for (const number of list) if (!this.#isObsolete(this.table.messages.get(number), views)) next.push(number);
  }

  /**
   * Whether a message can never have an effect again: its recipient has a later term on disk and ignores such messages
   * (`packages/core/src/raft/step.ts`). States leave them out.
   */
  #isObsolete(message: Message, views: readonly NodeView[]): boolean {
    const receiver = views[message.to - 1];
    if (receiver === undefined) return true;
    if (message.term === 0 || message.term >= receiver.durable.term) return false;
    // A node still answers an outdated pre-vote. With pre-vote or check-quorum, it also answers an outdated leader.
    if (message.type === 'MsgPreVote') return false;
    const { preVote = true, checkQuorum = true } = this.scenario.raft;
    return (!preVote && !checkQuorum) || (message.type !== 'MsgApp' && message.type !== 'MsgHeartbeat');
  }

  /**
   * Returns the one row that represents a state and all its mirror images, which differ only by a permutation of the
   * node ids.
   */
  canonicalRow(row: Row): Row {
    const { nodes } = this.scenario;
    let best: Row | undefined;
    for (let renaming = 0; renaming < this.#renamings.length; renaming++) {
      const rename = this.#renamings[renaming];
      if (rename === undefined) continue;
      const mirrored = new Array<number>(nodes);
      for (let at = 0; at < nodes; at++) mirrored[rename(at + 1) - 1] = this.table.mirror(renaming, row[at] ?? 0);
      const order = best === undefined ? -1 : compare(mirrored, best);
      if (order > 0) continue;
      // Compare the messages only if the nodes alone do not decide.
      mirrored.push(this.#ledgers.mirror(renaming, row[nodes] ?? 0), row[nodes + 1] ?? 0);
      const messages: number[] = [];
      for (let at = nodes + 2; at < row.length; at++) {
        messages.push(this.table.messages.mirror(renaming, row[at] ?? 0));
      }
      messages.sort((a, b) => a - b);
      for (const number of messages) mirrored.push(number);
      if (best === undefined || order < 0 || compare(mirrored, best) < 0) best = mirrored;
    }
    return best ?? row;
  }
}

/** Parses a line of {@link Scenario.opening}. */
function openingStep<T>(text: string, make: (node: NodeId, input: LocalInput) => T): T {
  const [verb, node, ...rest] = text.split(' ');
  const what = rest.join(' ');
  if (verb === 'elect') return make(Number(node), { type: 'election' });
  if (verb === 'change') return make(Number(node), { type: 'change', change: what });
  if (verb === 'propose') return make(Number(node), { type: 'propose', data: what });
  throw new Error(`unknown opening step '${text}'`);
}

/** Lexicographic comparison over the length of `a`. */
function compare(a: Row, b: Row): number {
  for (let at = 0; at < a.length; at++) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
