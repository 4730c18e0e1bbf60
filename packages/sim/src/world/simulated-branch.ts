/** A branch on a Git server, with every commit that it ever had. */
import { assert } from '@n3x/core/base/assert';

/** A VM or set, as a commit declares it. */
export interface DeclaredGuest {
  /** Names its build, like `edition-7`. The path of its runner contains it. */
  readonly edition: string;
  /** With `build` it cannot be built, and with `boot` it never gets ready. */
  readonly flaw?: 'build' | 'boot' | undefined;
  /** A label, which changes without a restart. */
  readonly tag: string;
  /** The number of VMs. Only a set has it. */
  readonly replicas?: number | undefined;
  /** The host that the guest is pinned to. */
  readonly host?: string | undefined;
  readonly power?: 'running' | 'stopped' | undefined;
}

/** What a commit declares. */
export interface Content {
  readonly guests: ReadonlyMap<string, DeclaredGuest>;
  /** The end of the path of each host's system, by host name. */
  readonly systems: ReadonlyMap<string, string>;
}

export interface Commit extends Content {
  readonly id: string;
  readonly parent: Commit | undefined;
  readonly isSigned: boolean;
  /** Whether Nix can evaluate it. */
  readonly evaluates: boolean;
}

/** The edition in the path of a runner, or in the JSON of a source. */
export function editionIn(text: string): string | undefined {
  return /edition-\d+/.exec(text)?.[0];
}

/** Whether `commit` or one of its ancestors has this id. */
export function hasInHistory(commit: Commit | undefined, id: string): boolean {
  return commit !== undefined && (commit.id === id || hasInHistory(commit.parent, id));
}

export class SimulatedBranch {
  /** Every head that the branch has had, oldest first. A forced push can bring an old head back. */
  readonly heads: Commit[] = [];
  /** Whether the Git server is unreachable for everybody. */
  isAway = false;
  /** The hosts whose builds cannot reach it. */
  readonly cutOff = new Set<string>();

  get head(): Commit | undefined {
    return this.heads.at(-1);
  }

  /** Whether the builds of a host can fetch it. */
  serves(host: string): boolean {
    return !this.isAway && !this.cutOff.has(host);
  }

  /** Makes a new commit the head, whatever its parent is. */
  push(commit: Omit<Commit, 'id'>): Commit {
    const head = { ...commit, id: String(this.heads.length + 1).padEnd(40, 'a') };
    this.heads.push(head);
    return head;
  }

  /** The commit with this id, or the one that a flake reference is pinned to. */
  commit(reference: string): Commit {
    const found = this.heads.find(({ id }) => reference.endsWith(id));
    assert(found !== undefined, `somebody has pushed ${reference}`);
    return found;
  }
}
