/**
 * A model of DRBD with protocol C and `fencing resource-and-stonith`. It has what the rules of n3x rely on: frozen
 * primaries, the fence-peer handler, the direction of a resynchronisation, and split brains.
 */
import type { Random } from '@n3x/core/base/random';
import type { DrbdSetup, MirrorAction, ObservedDrbd, ObservedMirror } from '@n3x/core/ports/mirrors';
import type { EngineModel } from './engine.ts';

/** The state of a resource in the kernel. It ends with the power. */
interface Kernel {
  setup: DrbdSetup;
  link: 'alone' | 'searching' | 'connected';
  isPrimary: boolean;
  isFrozen: boolean;
  discards: boolean;
  ask: string | undefined;
  /** The other end. It may not have noticed yet that the connection is broken. */
  peer: Image | undefined;
}

interface Image {
  readonly hostId: number;
  readonly name: string;
  data: number[];
  isWhole: boolean;
  /** It has begun a new generation of data without its peer. */
  wasAlone: boolean;
  isPeerOutdated: boolean;
  epoch: number;
  isFormatted: boolean;
  kernel: Kernel | undefined;
}

type Up = Image & { readonly kernel: Kernel };

function isUp(image: Image | undefined): image is Up {
  return image?.kernel !== undefined;
}

/** The image whose data the other one gets; undefined when they are equal; `split` when DRBD cannot tell. */
function sourceOf(a: Up, b: Up): Up | 'split' | undefined {
  if (a.isWhole !== b.isWhole) return a.isWhole ? a : b;
  if (!a.isWhole) return undefined;
  if (a.wasAlone && b.wasAlone) {
    if (a.kernel.discards === b.kernel.discards) return 'split';
    return a.kernel.discards ? b : a;
  }
  if (a.wasAlone || b.wasAlone) return a.wasAlone ? a : b;
  if (a.data.length === b.data.length) return undefined;
  return a.data.length > b.data.length ? a : b;
}

/** DRBD on all hosts. */
export class DrbdModel implements EngineModel {
  #images: Image[] = [];
  readonly #cut = new Set<number>();
  #asks = 0;

  #find(hostId: number, name: string): Image | undefined {
    return this.#images.find((one) => one.hostId === hostId && one.name === name);
  }

  /** The peer, if the connection really works. */
  #peerOf(image: Up): Up | undefined {
    const { peer } = image.kernel;
    return isUp(peer) && peer.kernel.peer === image ? peer : undefined;
  }

  #linkOf({ kernel, isWhole }: Up): ObservedDrbd['link'] {
    if (kernel.link !== 'connected') return kernel.link;
    if (isWhole !== kernel.peer?.isWhole) return 'unequal';
    return isWhole ? 'equal' : 'blank';
  }

  look(hostId: number): ObservedMirror[] {
    return this.#images
      .filter((image) => image.hostId === hostId)
      .map((image) => {
        const { name, epoch, isFormatted, isWhole } = image;
        if (!isUp(image)) return { name, epoch, isFormatted, isOpen: false };
        const { setup, isPrimary, ask } = image.kernel;
        const drbd = { setup, disk: isWhole ? 'good' : 'partial', link: this.#linkOf(image) } as const;
        return { name, epoch, isFormatted, isOpen: isPrimary, drbd: ask === undefined ? drbd : { ...drbd, ask } };
      });
  }

  act(hostId: number, action: MirrorAction): 'done' | 'failed' | 'waits' {
    const { name } = action.mirror;
    const image = this.#find(hostId, name);
    if (action.type === 'setUp') this.#setUp(hostId, name, action.setup);
    else if (action.type === 'remove') this.#images = this.#images.filter((one) => one !== image);
    else if (!isUp(image)) return 'failed';
    else if (action.type === 'open') return this.#promote(image, action.epoch);
    else this.#change(image, action);
    return 'done';
  }

  #setUp(hostId: number, name: string, setup: DrbdSetup): void {
    const blank = { data: [], isWhole: false, wasAlone: false, isPeerOutdated: false, epoch: 0, isFormatted: false };
    const image = this.#find(hostId, name) ?? { hostId, name, ...blank, kernel: undefined };
    if (!this.#images.includes(image)) this.#images.push(image);
    const idle = { isPrimary: false, isFrozen: false, discards: false, ask: undefined, peer: undefined };
    image.kernel ??= { setup, link: 'searching', ...idle };
    image.kernel.setup = setup;
  }

  #change(image: Up, action: MirrorAction): void {
    const { kernel } = image;
    const peer = this.#peerOf(image);
    if (action.type === 'format') image.isFormatted = true;
    if (action.type === 'begin' && peer !== undefined) [image.isWhole, peer.isWhole] = [true, true];
    if (action.type === 'connect' && kernel.link === 'alone')
      [kernel.link, kernel.discards] = ['searching', action.discards];
    if (action.type === 'answer' && kernel.ask === action.ask) {
      kernel.ask = undefined;
      if (!action.isGranted || kernel.link === 'connected') return;
      image.isPeerOutdated = true;
      image.wasAlone ||= kernel.isPrimary;
      kernel.isFrozen = false;
    }
    if (action.type === 'close' && (action.isTakenOver || !kernel.isFrozen)) {
      image.wasAlone ||= kernel.isFrozen;
      [kernel.isPrimary, kernel.isFrozen] = [false, false];
    }
  }

  #promote(image: Up, epoch: number): 'done' | 'failed' | 'waits' {
    const { kernel } = image;
    image.epoch = epoch;
    if (kernel.isPrimary) return 'done';
    if (!image.isWhole) return 'failed';
    if (kernel.link === 'connected' && this.#peerOf(image)?.kernel.isPrimary !== false) return 'failed';
    if (kernel.link !== 'connected' && !image.isPeerOutdated) {
      if (kernel.ask !== undefined) return 'waits';
      kernel.ask = `ask-${++this.#asks}`;
      return 'failed';
    }
    image.wasAlone ||= kernel.link !== 'connected';
    [kernel.isPrimary, kernel.discards] = [true, false];
    return 'done';
  }

  write(hostId: number, name: string, id: number): 'acknowledged' | 'stored' | 'held' {
    const image = this.#find(hostId, name);
    if (!isUp(image) || !image.kernel.isPrimary || image.kernel.isFrozen) return 'held';
    image.data.push(id);
    if (image.kernel.link !== 'connected') return 'acknowledged';
    const peer = this.#peerOf(image);
    peer?.data.push(id);
    return peer === undefined ? 'stored' : 'acknowledged';
  }

  data(hostId: number, name: string): readonly number[] | undefined {
    const image = this.#find(hostId, name);
    return image?.isWhole === true ? image.data : undefined;
  }

  work(random: Random): void {
    const image = this.#images[random.below(Math.max(1, this.#images.length))];
    if (!isUp(image)) return;
    const { kernel } = image;
    const peer = this.#peerOf(image);
    if (kernel.link === 'connected' && peer === undefined) {
      [kernel.link, kernel.peer] = ['searching', undefined];
      if (kernel.isPrimary) [kernel.isFrozen, kernel.ask] = [true, `ask-${++this.#asks}`];
    } else if (peer?.isWhole === true && !image.isWhole) {
      [image.data, image.isWhole] = [[...peer.data], true];
      [image.wasAlone, peer.wasAlone] = [false, false];
    } else if (kernel.link === 'searching') {
      const other = this.#images.find((one) => one !== image && one.name === image.name);
      if (isUp(other) && other.kernel.link === 'searching') this.#meet(image, other);
    }
    if (kernel.isFrozen) kernel.ask ??= `ask-${++this.#asks}`;
  }

  #meet(a: Up, b: Up): void {
    if (this.#cut.has(a.hostId) || this.#cut.has(b.hostId)) return;
    const source = sourceOf(a, b);
    const target = source === a ? b : source === b ? a : undefined;
    const isRefused = source === 'split' || target?.kernel.isPrimary || (a.kernel.isPrimary && b.kernel.isPrimary);
    for (const [one, other] of [
      [a, b],
      [b, a],
    ] as const) {
      one.kernel.discards = false;
      one.kernel.link = isRefused ? 'alone' : 'connected';
      if (!isRefused) [one.kernel.peer, one.kernel.isFrozen, one.isPeerOutdated] = [other, false, false];
    }
    if (target !== undefined && !isRefused) [target.data, target.isWhole] = [[], false];
  }

  /** Breaks the connections of a host. Each end notices that later. */
  #break(hostId: number): void {
    for (const image of this.#images) {
      const peer = image.kernel?.peer;
      // Each end keeps its last picture of the other.
      if (isUp(image) && peer !== undefined && (image.hostId === hostId || peer.hostId === hostId)) {
        image.kernel.peer = { ...peer, kernel: undefined };
      }
    }
  }

  cut(hostId: number, isCut: boolean): void {
    if (!isCut) return void this.#cut.delete(hostId);
    this.#cut.add(hostId);
    this.#break(hostId);
  }

  powerOff(hostId: number, isDiskLost: boolean): void {
    this.#break(hostId);
    for (const image of this.#images) if (image.hostId === hostId) image.kernel = undefined;
    if (isDiskLost) this.#images = this.#images.filter((image) => image.hostId !== hostId);
  }
}
