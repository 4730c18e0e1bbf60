/**
 * Generates the commits that simulated users push to a followed branch, and the declarations that these commits
 * evaluate to.
 */
import { type Declaration, declarationSchema } from '@n3x/core/api/collection-routes';
import type { Random } from '@n3x/core/base/random';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { BAD_MODULE } from '../world/driver-parts.ts';
import type { Commit, Content, DeclaredGuest, SimulatedBranch } from '../world/simulated-branch.ts';
import { KERNELS, SOUND } from '../world/simulated-system.ts';

const VM_NAMES = ['app', 'db', 'job', 'mail'];
const SET_NAME = 'web';
/** The VM whose restart policy is `never`. */
const NO_RESTART_VM = 'job';
/**
 * Prefixes of the names of hosts' systems. Repeated entries are drawn more often. A `risky` system misbehaves on some
 * hosts.
 */
const SYSTEMS = [SOUND, SOUND, KERNELS.good, KERNELS.good, KERNELS.good, 'risky', 'risky', KERNELS.noGuests];

/**
 * Returns the spec of a VM, or the template of a set. `edition` names the build, and `flaw` makes the guest fail to
 * build or to boot.
 */
export function specOf(name: string, { edition, flaw, tag, host }: DeclaredGuest): VmSpec {
  const modules = [
    ...(flaw === undefined ? [] : [{ kind: 'text', name: BAD_MODULE, text: flaw }]),
    { kind: 'text', name: 'edition', text: edition },
  ];
  return vmSpecSchema.parse({
    source: { kind: 'inline', modules },
    memoryMib: 64,
    labels: { tag },
    readyTimeoutSeconds: 8,
    ...(host !== undefined && { placement: { host } }),
    ...(name === NO_RESTART_VM && { restart: { policy: 'never' } }),
  });
}

/** The objects of a commit's collection. */
export function declarationsOf({ guests }: Content): Declaration[] {
  return [...guests].map(([name, guest]) => {
    const { replicas, power } = guest;
    const spec = specOf(name, guest);
    const rest = replicas === undefined ? { kind: 'vm', spec } : { kind: 'vmset', replicas, template: spec };
    return declarationSchema.parse({ name, ...rest, ...(power && { power }) });
  });
}

/** Writes and pushes commits. */
export class CommitAuthor {
  readonly #branch: SimulatedBranch;
  readonly #random: Random;
  #serial = 0;

  constructor(branch: SimulatedBranch, random: Random) {
    this.#branch = branch;
    this.#random = random;
  }

  /** Returns an unused edition, which is the name of one build of a guest. */
  newEdition(): string {
    return `edition-${++this.#serial}`;
  }

  /** Pushes a random change, sometimes as a force push. `hosts` are the names of the members. Returns the new head. */
  push(hosts: readonly string[]): Commit {
    const { head } = this.#branch;
    const isForced = head?.parent !== undefined && this.#oneIn(6);
    const parent = isForced ? head.parent : head;
    // Half of the force pushes only reset the branch to the parent.
    if (isForced && parent !== undefined && this.#oneIn(2)) {
      this.#branch.heads.push(parent);
      return parent;
    }
    // Four commits in five also repair the flaws of their parent.
    const before = parent === undefined || !this.#oneIn(5) ? this.#repaired(parent) : parent;
    const isEmpty = parent === undefined || this.#oneIn(10);
    const content = isEmpty
      ? before
      : { guests: this.#changeGuests(before), systems: this.#changeSystems(before, hosts) };
    const isSigned = parent === undefined || !this.#oneIn(10);
    const evaluates = parent === undefined || !this.#oneIn(15);
    return this.#branch.push({ ...content, parent, isSigned, evaluates });
  }

  /** Pushes a commit that must work. It also declares the guests and hosts that the head has dropped. */
  pushRepair(): Commit {
    const parent = this.#branch.head;
    const { guests, systems } = this.#repaired(parent);
    const all = new Map([...this.#newGuests([...VM_NAMES, SET_NAME]), ...guests]);
    const hosts = this.#branch.heads.flatMap((head) => [...head.systems.keys()]);
    const workingSystems = hosts.map((host): [string, string] => [host, `${SOUND}${this.#serial}.0`]);
    return this.#branch.push({
      guests: all,
      systems: new Map([...workingSystems, ...systems]),
      parent,
      isSigned: true,
      evaluates: true,
    });
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  #newGuests(names: readonly string[]): Map<string, DeclaredGuest> {
    const guest = (name: string) => ({
      edition: this.newEdition(),
      tag: 'a',
      replicas: name === SET_NAME ? 2 : undefined,
    });
    return new Map(names.map((name) => [name, guest(name)]));
  }

  /**
   * Returns the content with every flawed guest and risky system replaced by a working one. Without content, returns
   * the initial guests.
   */
  #repaired(content: Content | undefined): Content {
    if (content === undefined)
      return { guests: this.#newGuests([...VM_NAMES.slice(0, 3), SET_NAME]), systems: new Map() };
    const guests = [...content.guests].map(([name, one]): [string, DeclaredGuest] => [
      name,
      one.flaw === undefined ? one : { ...one, flaw: undefined, edition: this.newEdition() },
    ]);
    const systems = [...content.systems].map(([host, system]): [string, string] => [
      host,
      system.startsWith('risky') || system.startsWith(KERNELS.noGuests) ? `${SOUND}${++this.#serial}.0` : system,
    ]);
    return { guests: new Map(guests), systems: new Map(systems) };
  }

  /**
   * Changes each guest at random: adds, rebuilds, relabels, removes, starts, stops or scales it, or leaves it alone.
   */
  #changeGuests(before: Content): Content['guests'] {
    const guests = new Map(before.guests);
    for (const [name, fresh] of this.#newGuests([...VM_NAMES, SET_NAME])) {
      const old = guests.get(name);
      const roll = this.#random.below(20);
      // One build in five is flawed, and fails to boot or to build.
      const flaw = this.#oneIn(5) ? (this.#oneIn(2) ? 'boot' : 'build') : undefined;
      if (old === undefined) {
        if (roll < 10) guests.set(name, { ...fresh, flaw });
      } else if (roll < 7) guests.set(name, { ...old, edition: fresh.edition, flaw });
      else if (roll < 9) guests.set(name, { ...old, tag: `t${this.#serial}` });
      else if (roll === 9 || roll === 19) guests.delete(name);
      else if (roll === 10 || (roll < 18 && old.power === 'stopped'))
        guests.set(name, { ...old, power: old.power === 'stopped' ? 'running' : 'stopped' });
      else if (roll < 15 && name === SET_NAME) guests.set(name, { ...old, replicas: 1 + this.#random.below(3) });
    }
    return guests;
  }

  /** In half of the calls, gives a new system to about two hosts. */
  #changeSystems({ systems }: Content, hosts: readonly string[]): Content['systems'] {
    if (this.#oneIn(2)) return systems;
    const system = `${SYSTEMS[this.#random.below(SYSTEMS.length)]}${++this.#serial}.0`;
    const changed = hosts.filter(() => this.#random.below(hosts.length) < 2);
    return new Map([...systems, ...changed.map((host): [string, string] => [host, system])]);
  }
}
