/** Finds duplicates among values that must be unique. Used by invariants. */

/** Records the owner of each value, and reports a second owner. */
export class Owners {
  readonly #what: string;
  readonly #owners = new Map<string, string>();
  readonly #found: string[];

  /** `what` names the kind of value in messages. Each violation is appended to `found`. */
  constructor(what: string, found: string[]) {
    this.#what = what;
    this.#found = found;
  }

  claim(value: string, owner: string): void {
    const other = this.#owners.get(value);
    if (other !== undefined) this.#found.push(`${this.#what} ${value} belongs to ${other} and ${owner}`);
    this.#owners.set(value, owner);
  }
}
