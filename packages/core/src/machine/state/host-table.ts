/** Looks up hosts by id, by name and by peer id, which identifies a host in connections between hosts. */
import type { Host } from '../../model/host/host.ts';
import { same } from './difference.ts';

/** Whether two records of a host agree in all fields that affect connections to it. */
function hasSameConnectionFields(a: Host, b: Host): boolean {
  if (a.peerId !== b.peerId || a.membership !== b.membership || a.removed !== b.removed) return false;
  return (
    a.settings.role === b.settings.role &&
    same(a.addresses, b.addresses) &&
    same(a.facts?.commandFormats, b.facts?.commandFormats)
  );
}

export class HostTable {
  readonly #byId = new Map<number, Host>();
  readonly #idByName = new Map<string, number>();
  readonly #idByPeer = new Map<string, number>();
  /** Ids of the hosts that are being removed. */
  readonly #removed = new Set<number>();
  /** Ids of the hosts that are unreachable. */
  readonly unreachable = new Set<number>();
  /** Ids of the hosts whose n3xd is restarting. */
  readonly restarting = new Set<number>();
  #version = 0;
  /** Like {@link version}, but only for changes that concern connections. */
  membersVersion = 0;

  /** Number of hosts. */
  get size(): number {
    return this.#byId.size;
  }

  /** Changes with every modification. Local to this object, never replicated. */
  get version(): number {
    return this.#version;
  }

  get(id: number): Host | undefined {
    return this.#byId.get(id);
  }

  byName(name: string): Host | undefined {
    const id = this.#idByName.get(name);
    return id === undefined ? undefined : this.#byId.get(id);
  }

  byPeer(peerId: string): Host | undefined {
    const id = this.#idByPeer.get(peerId);
    return id === undefined ? undefined : this.#byId.get(id);
  }

  /** All hosts by rising id. New ids are always higher, and a replaced host keeps its place. */
  all(): IterableIterator<Host> {
    return this.#byId.values();
  }

  /** Adds a host, or replaces the one with the same id. Returns the previous one. */
  put(host: Host): Host | undefined {
    const before = this.#byId.get(host.id);
    if (before !== undefined) this.#unindex(before);
    this.#byId.set(host.id, host);
    this.#idByName.set(host.name, host.id);
    this.#idByPeer.set(host.peerId, host.id);
    this.#version += 1;
    if (host.removed !== undefined) this.#removed.add(host.id);
    if (!host.reachable) this.unreachable.add(host.id);
    if (host.restarting !== undefined) this.restarting.add(host.id);
    // While any host is being removed, every change counts: the reachability of the others decides when a removed voter
    // can be cut off.
    if (before === undefined || this.#removed.size > 0 || !hasSameConnectionFields(before, host))
      this.membersVersion += 1;
    return before;
  }

  /** Removes a host. */
  delete(host: Host): void {
    this.#unindex(host);
    this.#byId.delete(host.id);
    this.membersVersion += 1;
    this.#version += 1;
  }

  #unindex(host: Host): void {
    for (const ids of [this.#removed, this.unreachable, this.restarting]) ids.delete(host.id);
    this.#idByName.delete(host.name);
    this.#idByPeer.delete(host.peerId);
  }
}
