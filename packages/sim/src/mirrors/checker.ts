/** The safety rules of mirrors, checked from outside. Each method throws when one is broken. */
import type { VmVolume } from '@n3x/core/model/volume';
import type { EngineModel } from './engine.ts';
import type { Start } from './host.ts';

/** Knows every write that a guest saw acknowledged. */
export class MirrorChecker {
  readonly #engine: EngineModel;
  readonly acknowledged: number[] = [];
  #newestEpoch = 0;

  constructor(engine: EngineModel) {
    this.#engine = engine;
  }

  #lacks(data: readonly number[]): boolean {
    const has = new Set(data);
    return this.acknowledged.some((id) => !has.has(id));
  }

  /** A guest finds every acknowledged write. */
  started(hostId: number, { name, epoch }: Start): void {
    const data = this.#engine.data(hostId, name);
    if (data === undefined || this.#lacks(data)) throw new Error(`a guest on n${hostId} lacks acknowledged writes`);
    this.#newestEpoch = Math.max(this.#newestEpoch, epoch);
  }

  /** Once a guest has started, no write of an earlier epoch reaches its data. */
  stored(id: number, { name, epoch }: Start, place: number): void {
    if (epoch < this.#newestEpoch && this.#engine.data(place, name)?.includes(id) === true) {
      throw new Error(`a write of epoch ${epoch} reached the data of epoch ${this.#newestEpoch}`);
    }
  }

  /** Every image that the log relies on has every acknowledged write, unless the engine refuses to use it. */
  check({ mirror, place }: VmVolume): void {
    if (mirror === undefined || place === undefined) return;
    for (const { hostId, host } of mirror.peer?.inSync === true ? [place, mirror.peer] : [place]) {
      const data = this.#engine.data(hostId, mirror.name);
      if (data !== undefined && this.#lacks(data))
        throw new Error(`the log relies on ${host}, which lacks acknowledged writes`);
    }
  }
}
