/** A model of images in Ceph: every client that is not shut out can write. */
import type { MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';
import type { EngineModel } from './engine.ts';

interface Mapping {
  readonly hostId: number;
  readonly name: string;
  epoch: number;
  isFormatted: boolean;
  client: string | undefined;
}

/** Ceph and its clients. */
export class CephModel implements EngineModel {
  readonly #images = new Map<string, number[]>();
  readonly #shutOut = new Set<string>();
  readonly #cut = new Set<number>();
  #mappings: Mapping[] = [];
  #clients = 0;

  #find(hostId: number, name: string): Mapping | undefined {
    return this.#mappings.find((one) => one.hostId === hostId && one.name === name);
  }

  look(hostId: number): ObservedMirror[] {
    return this.#mappings
      .filter((one) => one.hostId === hostId)
      .map(({ name, epoch, isFormatted, client }) => ({
        ...{ name, epoch, isFormatted, isOpen: client !== undefined },
        ...(client === undefined ? {} : { client }),
      }));
  }

  act(hostId: number, action: MirrorAction): 'done' | 'failed' {
    const { name } = action.mirror;
    const before = this.#find(hostId, name);
    if (this.#cut.has(hostId)) return 'failed';
    if (action.type === 'format' && before !== undefined) before.isFormatted = true;
    if (action.type !== 'open' && action.type !== 'close' && action.type !== 'remove') return 'done';
    this.#mappings = this.#mappings.filter((one) => one !== before);
    if (action.type === 'remove') this.#images.delete(name);
    if (action.type !== 'open') return 'done';
    if (action.formerClient !== undefined) this.#shutOut.add(action.formerClient);
    if (action.isNew && !this.#images.has(name)) this.#images.set(name, []);
    const client = `10.77.0.${hostId}:0/${++this.#clients}`;
    this.#mappings.push({ hostId, name, epoch: action.epoch, isFormatted: before?.isFormatted ?? false, client });
    return 'done';
  }

  write(hostId: number, name: string, id: number): 'acknowledged' | 'held' {
    const client = this.#find(hostId, name)?.client;
    if (client === undefined || this.#shutOut.has(client) || this.#cut.has(hostId)) return 'held';
    this.#images.get(name)?.push(id);
    return 'acknowledged';
  }

  data(_hostId: number, name: string): readonly number[] {
    return this.#images.get(name) ?? [];
  }

  work(): void {
    // Ceph repairs itself without its clients.
  }

  cut(hostId: number, isCut: boolean): void {
    if (isCut) this.#cut.add(hostId);
    else this.#cut.delete(hostId);
  }

  powerOff(hostId: number): void {
    for (const mapping of this.#mappings) if (mapping.hostId === hostId) mapping.client = undefined;
  }
}
