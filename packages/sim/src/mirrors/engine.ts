/** What the simulation needs of a model of DRBD or Ceph. Data is the list of the numbers of its writes. */
import type { Random } from '@n3x/core/base/random';
import type { MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';

/** A model of an engine on all hosts. */
export interface EngineModel {
  look(hostId: number): ObservedMirror[];
  /** `waits`: the action has not ended, and must be called again. */
  act(hostId: number, action: MirrorAction): 'done' | 'failed' | 'waits';
  /** A write reaches the device. `stored`: it is on a disk, but its guest hears nothing. */
  write(hostId: number, name: string, id: number): 'acknowledged' | 'stored' | 'held';
  /** The data that a host has or can reach; undefined while the engine itself knows that it is not whole. */
  data(hostId: number, name: string): readonly number[] | undefined;
  /** The engine acts without a request. */
  work(random: Random): void;
  /** Cuts a host off the storage network, or connects it again. */
  cut(hostId: number, isCut: boolean): void;
  /** The host loses its power, and with `isDiskLost` its pool. */
  powerOff(hostId: number, isDiskLost: boolean): void;
}
