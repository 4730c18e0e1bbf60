/**
 * Writes a path of an exploration as a script in the format of `tests/interaction`, with the trace of correct nodes on
 * that path. People can read it, and tests can run it again.
 */
import type { Message } from '@n3x/core/raft/types';
import { parseDirective } from '../script/datadriven.ts';
import { Environment } from '../script/environment.ts';
import { raftHandler } from '../script/raft-script.ts';
import { canonical, NO_RENAMING } from './canonical.ts';
import { describeStep, type Step } from './node-input.ts';
import { ELECTION_TICKS, firstState, type Scenario } from './scenario.ts';

export interface WrittenPath {
  readonly text: string;
  /** The nodes at the end of the path. */
  readonly environment: Environment;
}

/**
 * Converts the steps to a script that begins with the given comment lines. Throws when correct nodes cannot follow the
 * path, for example after a planted bug.
 */
export function pathScript(scenario: Scenario, steps: readonly Step[], commentLines: readonly string[]): WrittenPath {
  const script = new PathScript(scenario);
  script.begin(commentLines);
  for (const step of steps) script.step(step);
  script.end();
  return { text: script.text, environment: script.environment };
}

class PathScript {
  readonly environment = new Environment();
  readonly #scenario: Scenario;
  readonly #handle = raftHandler(this.environment);
  #text = '';

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  get text(): string {
    return this.#text;
  }

  begin(commentLines: readonly string[]): void {
    const { nodes, voters, raft } = this.#scenario;
    const { preVote = true, checkQuorum = true, maxSizePerMsg, maxInflightMsgs } = raft;
    const options = [
      `election-tick=${ELECTION_TICKS}`,
      `prevote=${preVote}`,
      `checkquorum=${checkQuorum}`,
      'async-storage-writes=true',
      'step-down-on-removal=true',
      ...(maxSizePerMsg === undefined ? [] : [`max-size-per-msg=${maxSizePerMsg}`]),
      ...(maxInflightMsgs === undefined ? [] : [`inflight=${maxInflightMsgs}`]),
    ].join(' ');
    const { index } = firstState(this.#scenario);
    this.#appendBlock(commentLines, [
      `add-nodes ${voters.length} voters=(${voters.join(',')}) index=${index} ${options}`,
    ]);
    if (nodes > voters.length) this.#appendBlock([], [`add-nodes ${nodes - voters.length} ${options}`]);
  }

  step(step: Step): void {
    const { node, input } = step;
    const commentLines = [describeStep(step).replace(/\n/g, ' ')];
    const flush = `flush ${node}${this.#scenario.atomicWrites ? ' writes=true' : ''}`;
    if (input.type !== 'change') {
      this.#appendBlock(commentLines, [...this.#commands(step), flush]);
      return;
    }
    const words = input.change.split(' ');
    const transition = words.find((word) => word === 'explicit' || word === 'implicit');
    const changes = words.filter((word) => word !== transition).join(' ');
    const directive = `propose-conf-change ${node}${transition === undefined ? '' : ` transition=${transition}`}`;
    this.#appendBlock(commentLines, changes === '' ? [directive] : [directive, changes]);
    this.#appendBlock([], [flush]);
  }

  end(): void {
    this.#appendBlock([], ['raft-state']);
    for (const { id } of this.environment.nodes) this.#appendBlock([], [`raft-log ${id}`]);
  }

  /** The directives that perform a step, except for a configuration change. */
  #commands({ node, input, keep, lost }: Step): string[] {
    switch (input.type) {
      case 'message':
        return [this.#delivery(input.message, keep ? ' keep=true' : '')];
      case 'election':
        return [`set-randomized-election-timeout ${node} timeout=${ELECTION_TICKS}`, `tick-election ${node}`];
      case 'beat':
        return [`tick-heartbeat ${node}`];
      case 'propose':
        return [`propose ${node} ${input.data}`];
      case 'read':
        return [`read-index ${node} ${input.context}`];
      case 'store':
        return [`process-append-thread ${node}`];
      case 'crash':
        return [`crash ${node} lose-unsynced`, `restart ${node}`];
      case 'compact':
        return [`compact ${node} ${this.environment.raw(node).applied}`];
      case 'unreachable':
        return [...this.#loss(lost), `report-unreachable ${node} ${input.peer}`];
      case 'snapshotLost':
        return [...this.#loss(lost), `report-snapshot ${node} ${input.peer} status=failed`];
      case 'transfer':
        return [`transfer-leadership from=${node} to=${input.to}`];
      case 'change':
        return [];
    }
  }

  #loss(lost: Message | null): string[] {
    return lost === null ? [] : [this.#delivery(lost, ' lost=true')];
  }

  /**
   * The directive that delivers this message. It names the message by its position among those with the same sender,
   * receiver and type.
   */
  #delivery(message: Message, options: string): string {
    const { from, to, type } = message;
    const similarMessages = this.environment.underWay.filter((m) => m.from === from && m.to === to && m.type === type);
    const wanted = canonical(message, NO_RENAMING);
    const at = similarMessages.findIndex((other) => canonical(other, NO_RENAMING) === wanted);
    if (at < 0) throw new Error(`no such message is in flight: ${wanted}`);
    return `deliver-one ${to} from=${from} type=${type}${at === 0 ? '' : ` at=${at + 1}`}${options}`;
  }

  /** Runs one directive, and appends it to the script with its comments and its output. */
  #appendBlock(commentLines: readonly string[], lines: readonly string[]): void {
    const [first = '', ...input] = lines;
    const position = `line ${this.#text.split('\n').length}`;
    const output = this.#handle({ ...parseDirective(first, position), input: input.join('\n'), position });
    const comments = commentLines.map((line) => `# ${line}\n`).join('');
    this.#text += `${this.#text === '' ? '' : '\n'}${comments}${lines.join('\n')}\n----\n${output || 'ok'}\n`;
  }
}
