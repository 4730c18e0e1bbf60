/** Lays out the live screen of `top`, and handles its keys for sorting and scrolling. */
import type { Usage } from '@n3x/core/api/usage-routes';
import { sortedUsage, type UsageOrder, unansweredLines, usageTables } from '../../output/usage-text.ts';
import type { Paint } from '../../terminal/terminal.ts';

const ORDER_KEYS: Readonly<Record<string, UsageOrder>> = { c: 'cpu', m: 'memory', d: 'disk', n: 'network', a: 'name' };
const HELP = 'c cpu  m memory  d disk  n network  a name  r reverse  arrows scroll  q quit';
/** If more hosts than this have not answered, they are listed on a single line. */
const UNANSWERED_LINES = 3;

/** The state of the screen. */
export class Screen {
  usage: Usage;
  /** Why the measurements are out of date. */
  problem: string | undefined;
  #order: UsageOrder;
  #isReversed = false;
  #firstRow = 0;
  #pageSize = 1;

  constructor(usage: Usage, order: UsageOrder) {
    this.usage = usage;
    this.#order = order;
  }

  /** Handles a key press. `key` is the key's name in `node:readline`. */
  press(key: string): void {
    const all = this.usage.items.length;
    const moves: Record<string, number> = {
      up: -1,
      k: -1,
      down: 1,
      j: 1,
      pageup: -this.#pageSize,
      pagedown: this.#pageSize,
      home: -all,
      end: all,
    };
    this.#firstRow += moves[key] ?? 0;
    const order = ORDER_KEYS[key];
    if (order === undefined && key !== 'r') return;
    this.#order = order ?? this.#order;
    // `r` toggles the direction, and a sort key resets it.
    this.#isReversed = key === 'r' && !this.#isReversed;
    this.#firstRow = 0;
  }

  /** The lines for a terminal of this size. Hosts get at most a third of it. */
  lines(size: { readonly rows: number; readonly columns: number }, wide: boolean, paint: Paint): string[] {
    const usage = sortedUsage(this.usage, this.#order, this.#isReversed);
    const silent = usage.unanswered.map(({ host }) => host);
    const problems = [
      ...(this.problem === undefined ? [] : [this.problem]),
      ...(silent.length > UNANSWERED_LINES
        ? [`no figures from ${silent.length} hosts: ${silent.join(', ')}`]
        : unansweredLines(usage)),
    ];
    // A table of hosts needs 2 more lines: its heading, and a blank line after it.
    const hosts = usage.hosts.slice(0, Math.max(0, Math.floor(size.rows / 3) - 2));
    // The 4 fixed lines are the title, the help, a blank line and the heading of the VMs' table.
    this.#pageSize = Math.max(1, size.rows - 4 - problems.length - (hosts.length === 0 ? 0 : hosts.length + 2));
    this.#firstRow = Math.max(0, Math.min(this.#firstRow, usage.items.length - this.#pageSize));
    const items = usage.items.slice(this.#firstRow, this.#firstRow + this.#pageSize);
    const title = [
      ...(usage.hosts.length === 0 ? [] : [`hosts: ${rangeText(0, hosts.length, usage.hosts.length)}`]),
      `running VMs: ${rangeText(this.#firstRow, items.length, usage.items.length)}`,
      `sorted by ${this.#order}${this.#isReversed ? ', reversed' : ''}`,
    ];
    const fit = (line: string): string => line.slice(0, size.columns);
    return [
      fit(title.join('   ')),
      paint('faint', fit(HELP)),
      ...problems.map((line) => paint('bad', fit(line))),
      '',
      ...usageTables({ hosts, items }, wide).trimEnd().split('\n').map(fit),
    ].slice(0, size.rows);
  }
}

function rangeText(first: number, shown: number, all: number): string {
  return shown === all || shown === 0 ? String(all) : `${first + 1}-${first + shown} of ${all}`;
}
