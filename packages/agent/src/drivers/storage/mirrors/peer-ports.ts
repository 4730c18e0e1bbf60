/**
 * Maintains an nftables table that marks the packets from each DRBD peer to the port of its mirror. The NixOS module
 * lets marked packets through the host's firewall. So each port is open only to its peer, and unused ports stay closed.
 */
import { Readable } from 'node:stream';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { DrbdSetup, ObservedMirror } from '@n3x/core/ports/mirrors';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';

/** The mark. nix/module.nix has it too. */
export const PEER_MARK = '0x6e3379';
const TABLE = 'inet n3x_mirrors';
/** A reload of the host's firewall may delete the table. So it is written again after this many ms, while a peer is missing. */
const REWRITE_MS = 10_000;

/** Input for `nft` that replaces the table in one step, or deletes it. */
export function peerTable(setups: readonly Pick<DrbdSetup, 'port' | 'peerAddress'>[]): string {
  const rules = (['ip', 'ip6'] as const).flatMap((family) => {
    const ofFamily = setups.filter(({ peerAddress }) => peerAddress.includes(':') === (family === 'ip6'));
    const pairs = ofFamily.map(({ peerAddress, port }) => `${peerAddress} . ${port}`).sort();
    return pairs.length === 0 ? [] : `${family} saddr . tcp dport { ${pairs.join(', ')} } meta mark set ${PEER_MARK}`;
  });
  const table = [`table ${TABLE} {`, 'chain from {', 'type filter hook input priority -5;', ...rules, '}', '}'];
  // Declaring the table first lets `delete` succeed if it does not exist.
  return `${[`table ${TABLE}`, `delete table ${TABLE}`, ...(rules.length === 0 ? [] : table)].join('\n')}\n`;
}

/** Keeps the table of one host up to date. On a host without nftables, it only logs a warning. */
export class PeerPorts {
  readonly #exec: Exec;
  readonly #journal: JournalPort;
  #lastTable = peerTable([]);
  /** The earliest time to write an unchanged table again. Infinity while `nft` runs. */
  #rewriteAtMs = 0;
  #hasFailed = false;

  constructor(exec: Exec, journal: JournalPort) {
    this.#exec = exec;
    this.#journal = journal;
  }

  /** Updates the table for these mirrors. Call this with the result of each poll. It never rejects. */
  async admit(mirrors: readonly ObservedMirror[]): Promise<void> {
    const all = mirrors.flatMap(({ drbd }) => drbd ?? []);
    const text = peerTable(all.map(({ setup }) => setup));
    const isRewriteDue = all.some(({ link }) => link === 'searching') && performance.now() >= this.#rewriteAtMs;
    if (this.#rewriteAtMs === Number.POSITIVE_INFINITY || (text === this.#lastTable && !isRewriteDue)) return;
    this.#lastTable = text;
    this.#rewriteAtMs = Number.POSITIVE_INFINITY;
    const options = { env: toolEnvironment(), timeoutMs: REWRITE_MS, input: Readable.from([text]) };
    const { code, stderr, spawnError } = await this.#exec(['nft', '--file', '-'], options);
    this.#rewriteAtMs = performance.now() + REWRITE_MS;
    if (code !== 0 && !this.#hasFailed)
      this.#journal.log('warn', 'mirror.portsNotOpened', { error: spawnError ?? stderr.trim() });
    this.#hasFailed = code !== 0;
  }
}
