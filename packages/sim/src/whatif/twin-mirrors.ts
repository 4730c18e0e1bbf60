/**
 * Simulates the mirrors of a twin (a simulated copy of a real cluster). They hold no data, and no action fails. A peer
 * that was behind stays behind.
 */

import { NONE } from '@n3x/core/base/none';
import type { LoopInput } from '@n3x/core/loop/input';
import { findMirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { DrbdSetup, MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';

const POLL_MS = 1_000;

/** One host's side of a mirror. */
type MirrorSide = Omit<ObservedMirror, 'drbd'> & { readonly setup?: DrbdSetup };

/** The mirror drivers of all hosts. */
export class TwinMirrors {
  readonly #state: ClusterState;
  readonly #world: () => World;
  /** By the id of the host, and the name of the mirror. */
  readonly #sidesByHost = new Map<number, Map<string, MirrorSide>>();
  /** Counts the Ceph clients, to give each a different address. */
  #clients = 0;

  /** `state` is the real cluster's state. */
  constructor(state: ClusterState, world: () => World) {
    this.#state = state;
    this.#world = world;
  }

  /** Gives a machine the mirrors that the state has on it. */
  installOn({ id, volumes }: SimulatedHost): void {
    const sides = new Map<string, MirrorSide>();
    this.#sidesByHost.set(id, sides);
    for (const { name, pool, sizeMib, members, opened } of this.#state.table('mirror').all()) {
      const epoch = members.find(({ hostId }) => hostId === id)?.epoch;
      const isOpen = opened !== undefined && findMirrored(this.#state, name)?.place.hostId === id;
      const client = isOpen && opened.client !== undefined && { client: opened.client };
      if (epoch !== undefined) sides.set(name, { name, pool, sizeMib, epoch, isOpen, isFormatted: true, ...client });
    }
    volumes.mirrors = {
      data: {
        *write() {
          yield;
          return true;
        },
        finish: () => undefined,
        read: () => 0,
      },
      isOpen: (name, epoch) => sides.get(name)?.isOpen === true && sides.get(name)?.epoch === epoch,
      isWaiting: () => false,
      hasImages: () => false,
      powerOff: () => {
        for (const [name, { client: _, ...part }] of sides) sides.set(name, { ...part, isOpen: false });
      },
      cut: () => () => undefined,
    };
  }

  /** Adds the simulated mirror driver to the ports of every daemon. */
  around(inner: Tampering): Tampering {
    return {
      ...inner,
      ports: (host, ports, deliver) => {
        const withMirrors = { ...ports, mirrors: { perform: this.#attach(host.id, deliver) } };
        return inner.ports?.(host, withMirrors, deliver) ?? withMirrors;
      },
    };
  }

  /**
   * Starts the mirror driver of one daemon, which reports regularly. Returns the function that performs its actions.
   */
  #attach(hostId: number, deliver: (input: LoopInput) => void): (token: number, action: MirrorAction) => void {
    const { timeline } = this.#world();
    // The host keeps the address that it has reported, whichever network that is on.
    const members = [...this.#state.table('mirror').all()].flatMap((mirror) => mirror.members);
    const storageAddress = members.find((one) => one.hostId === hostId && one.address !== undefined)?.address;
    const report = () =>
      deliver({ type: 'mirrorsObserved', mirrors: this.#inspect(hostId), ...(storageAddress && { storageAddress }) });
    const poll = (): void => {
      report();
      timeline.after(POLL_MS, poll);
    };
    timeline.after(1, poll);
    return (token, action) =>
      timeline.after(1, () => {
        this.#perform(hostId, action);
        report();
        deliver({ type: 'mirrorDone', token, outcome: { ok: true } });
      });
  }

  /**
   * Returns what a host observes of its mirrors. A DRBD link is in sync if it was in the real cluster and the peer is
   * up.
   */
  #inspect(hostId: number): ObservedMirror[] {
    return [...(this.#sidesByHost.get(hostId)?.values() ?? [])].map(({ setup, ...part }) => {
      if (setup === undefined) return part;
      const known = findMirrored(this.#state, part.name);
      const other = known?.mirror.members.find((one) => one.hostId !== hostId)?.hostId ?? NONE;
      const isInSync = known?.link.peer?.inSync === true && this.#world().hostById(other)?.isUp === true;
      return { ...part, drbd: { setup, disk: 'good', link: isInSync ? 'equal' : 'searching', hasCompared: true } };
    });
  }

  /**
   * Applies an action to the host's side of a mirror. `stamp` notes that the image has all data of an epoch, and
   * `shutOut` blocks another host's Ceph client.
   */
  #perform(hostId: number, action: MirrorAction): void {
    const sides = this.#sidesByHost.get(hostId);
    const { name, pool, sizeMib, engine } = action.mirror;
    const side = sides?.get(name) ?? { name, pool, sizeMib, epoch: 0, isOpen: false, isFormatted: true };
    const set = (changes: Partial<MirrorSide>) => sides?.set(name, { ...side, ...changes });
    if (action.type === 'setUp') set({ setup: action.setup });
    if (action.type === 'shutOut') set({ shutOut: action.client });
    if (action.type === 'stamp') set({ epoch: action.epoch });
    if (action.type === 'close') set({ isOpen: false });
    if (action.type === 'remove' || (action.type === 'close' && engine === 'rbd')) sides?.delete(name);
    if (action.type !== 'open') return;
    set({ epoch: action.epoch, isOpen: true, ...(engine === 'rbd' && { client: `192.0.2.1:0/${++this.#clients}` }) });
  }
}
