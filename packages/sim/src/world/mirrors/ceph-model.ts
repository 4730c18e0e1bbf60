/** A model of images in Ceph. Every client can write unless it is shut out, which Ceph calls blocklisted. */
import type { MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';
import type { EngineEnvironment, EngineModel } from './engine.ts';

/** What a host's pool records about an image, and the host's Ceph client while the image is mapped. */
interface Mapping {
  readonly hostId: number;
  readonly name: string;
  epoch: number;
  isFormatted: boolean;
  client: string | undefined;
  /** The client that this host has last shut out. */
  shutOut?: string;
}

/** Ceph and its clients. */
export class CephModel implements EngineModel {
  readonly #machines: EngineEnvironment;
  /** The numbers of the writes in each image, by name. */
  readonly #images = new Map<string, Set<number>>();
  readonly #sizes = new Map<string, number>();
  readonly #blocklist = new Set<string>();
  #mappings: Mapping[] = [];
  #clientCount = 0;

  constructor(machines: EngineEnvironment) {
    this.#machines = machines;
  }

  #find(hostId: number, name: string): Mapping | undefined {
    return this.#mappings.find((one) => one.hostId === hostId && one.name === name);
  }

  /** Whether the mapping has a client that is not shut out and can reach Ceph. */
  #hasWorkingClient({ hostId, client }: Mapping): boolean {
    return client !== undefined && !this.#blocklist.has(client) && this.#machines.reaches(hostId);
  }

  inspect(hostId: number): ObservedMirror[] {
    return this.#mappings
      .filter((one) => one.hostId === hostId)
      .map(({ name, epoch, isFormatted, client, shutOut }) => ({
        name,
        pool: 'rbd',
        epoch,
        isFormatted,
        isOpen: client !== undefined,
        ...(client === undefined ? {} : { client, sizeMib: this.sizeMib(hostId, name) }),
        ...(shutOut === undefined ? {} : { shutOut }),
      }));
  }

  act(hostId: number, action: MirrorAction): 'done' | 'failed' | 'waits' {
    const { name } = action.mirror;
    const existing = this.#find(hostId, name);
    // The tools of Ceph wait for its monitors.
    if (!this.#machines.reaches(hostId)) return 'waits';
    if (action.type === 'format') return this.#format(existing);
    if (action.type === 'grow' || (action.type === 'open' && !this.#images.has(name)))
      this.#sizes.set(name, action.mirror.sizeMib);
    if (action.type === 'shutOut') {
      this.#blocklist.add(action.client);
      if (existing !== undefined) existing.shutOut = action.client;
    }
    // A device that is in use cannot be closed, unless its guest will never resume (`isTakenOver`).
    if (action.type === 'close' && !action.isTakenOver && this.#machines.isBusy(hostId, name)) return 'failed';
    if (action.type !== 'open' && action.type !== 'close' && action.type !== 'remove') return 'done';
    // `open`, `close` and `remove` all drop the old mapping. Only `open` then creates a new one.
    this.#mappings = this.#mappings.filter((one) => one !== existing);
    if (action.type !== 'open') return action.type === 'remove' ? this.#remove(name) : 'done';
    for (const former of action.formerClients ?? []) this.#blocklist.add(former);
    if (action.isNew && !this.#images.has(name)) this.#images.set(name, new Set());
    const client = this.#images.has(name) ? `10.77.0.${hostId}:0/${++this.#clientCount}` : undefined;
    this.#mappings.push({ hostId, name, epoch: action.epoch, isFormatted: existing?.isFormatted ?? false, client });
    return client === undefined ? 'failed' : 'done';
  }

  #format(mapping: Mapping | undefined): 'done' | 'failed' {
    if (mapping?.isFormatted === true) return 'done';
    if (mapping === undefined || !this.#hasWorkingClient(mapping)) return 'failed';
    this.#images.get(mapping.name)?.clear();
    mapping.isFormatted = true;
    return 'done';
  }

  /** Deletes the image, unless a client still watches it. Ceph refuses that. */
  #remove(name: string): 'done' | 'failed' {
    if (this.#images.has(name) && this.#mappings.some((one) => one.name === name && this.#hasWorkingClient(one)))
      return 'failed';
    this.#images.delete(name);
    return 'done';
  }

  write(hostId: number, name: string, id: number): 'acknowledged' | 'held' {
    const mapping = this.#find(hostId, name);
    const image = this.#images.get(name);
    if (mapping === undefined || image === undefined || !this.#hasWorkingClient(mapping)) return 'held';
    image.add(id);
    return 'acknowledged';
  }

  sizeMib(_hostId: number, name: string): number {
    return this.#sizes.get(name) ?? 0;
  }

  reaches(hostId: number, _other: number, name: string): boolean {
    const client = this.#find(hostId, name)?.client;
    return client !== undefined && !this.#blocklist.has(client);
  }

  data(_hostId: number, name: string): ReadonlySet<number> {
    return this.#images.get(name) ?? new Set();
  }

  shared(): string[] {
    return [...this.#images.keys()];
  }

  /** Ceph repairs itself without its clients. */
  work(): string[] {
    return [];
  }

  powerOff(hostId: number, isDiskLost: boolean): void {
    for (const mapping of this.#mappings) if (mapping.hostId === hostId) mapping.client = undefined;
    if (isDiskLost) this.#mappings = this.#mappings.filter((one) => one.hostId !== hostId);
  }
}
