/**
 * Detects that the others have removed this host from the cluster while it was unreachable. A single member with an
 * outdated state may not know a host that has just joined. So this needs consistent answers over some time.
 */
import type { NodeId } from '@n3x/core/raft/types';

/** Time in ms during which members must say so, without any contradiction. */
const CERTAIN_MS = 3_000;

/** The members' answers about this host since their connections opened. */
export class Exclusion {
  readonly #accepting = new Set<NodeId>();
  /** The first and the last refusal of each voter since it last accepted this host. */
  readonly #refusals = new Map<NodeId, { readonly firstMs: number; readonly lastMs: number }>();
  #voters: readonly NodeId[] = [];
  #unknownSinceMs: number | null = null;
  #isCertain = false;

  /** Whether this host was removed. */
  get isCertain(): boolean {
    return this.#isCertain;
  }

  /** The connection to a member has opened, so that member accepts this host, or it has closed. */
  connected(id: NodeId, isOpen: boolean): void {
    if (!isOpen) {
      this.#accepting.delete(id);
      return;
    }
    this.#accepting.add(id);
    this.#refusals.delete(id);
    this.#unknownSinceMs = null;
    this.#isCertain &&= this.#isOutvoted;
  }

  /**
   * A member has said that it does not know this host. Returns true when the removal has just become certain. `nowMs`
   * is monotonic. A majority of `voters` overrules the members that accept it, which may be behind or removed themselves.
   */
  unknown(id: NodeId, nowMs: number, voters: readonly NodeId[]): boolean {
    this.#voters = voters;
    if (voters.includes(id))
      this.#refusals.set(id, { firstMs: this.#refusals.get(id)?.firstMs ?? nowMs, lastMs: nowMs });
    if (this.#isCertain) return false;
    if (this.#accepting.size === 0) this.#unknownSinceMs ??= nowMs;
    this.#isCertain = nowMs - (this.#unknownSinceMs ?? nowMs) >= CERTAIN_MS || this.#isOutvoted;
    return this.#isCertain;
  }

  /** A leader with a quorum has accepted this host, so the members that refused it were behind. */
  clear(): void {
    this.#refusals.clear();
    this.#unknownSinceMs = null;
    this.#isCertain = false;
  }

  get #isOutvoted(): boolean {
    const refusals = this.#voters.flatMap((id) => this.#refusals.get(id) ?? []);
    return 2 * refusals.filter(({ firstMs, lastMs }) => lastMs - firstMs >= CERTAIN_MS).length > this.#voters.length;
  }
}
