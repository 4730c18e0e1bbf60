/**
 * Checks that a mirror loses no acknowledged write, and that only one guest can write to it. It observes every start
 * and write of a guest, and the data of every image, whatever the daemons report. A failed check throws a `Violation`.
 *
 * A `Writer` is one process of a VM on one mirror. The *engine* of a mirror is DRBD or Ceph.
 */
import { findMirrored, type Mirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import type { ObjectChange } from '@n3x/core/model/object';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { MirrorObserver, SimulatedMirrors, Writer } from '../world/simulated-mirrors.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const MIRROR_START = rule('S5 mirror-start', {
  summary: 'a guest finds every acknowledged write on its mirror',
  broken: 'It got older data. Look at the last takeover, and at lost disks before it.',
  shows: ['clients', 'applies'],
});

export const MIRROR_WRITES = rule('S5 mirror-writes', {
  summary: 'the owner of a mirror, and a peer that the log calls in sync, have every acknowledged write',
  broken: 'A failover would lose data now. Look at the order of the entries that call the peer behind and in sync.',
  shows: ['clients', 'applies'],
});

export const MIRROR_WRITER = rule('S5 mirror-writer', {
  summary: 'once a guest has started on a mirror, no write of an earlier one reaches its data',
  broken: 'The former host was not shut out. Look at the opening that the log had at the takeover.',
  shows: ['clients', 'applies'],
});

export const MIRROR_FENCED = rule('S5 mirror-fenced', {
  summary: 'a mirror gets another owner only while its guest does not execute',
  broken: 'That guest still writes to the device. Look at the lease of its host, and at the fencing watchdog.',
  shows: ['clients', 'applies'],
});

export const MIRROR_ALONE = rule('S3 mirror-alone', {
  summary: 'outside a live migration, the engine of a mirror takes the writes of one process only',
  broken:
    'A process that an earlier host still has could write, if anything continued it. Look at the hand-overs before, and at who shut that host out.',
  shows: ['clients', 'applies'],
});

export const MIRROR_MAPPED = rule('L2 mirror-mapped', {
  summary: 'a host never takes a device from the guest that the log has there',
  broken:
    'That guest gets errors for all its reads and writes. Look at the epoch for which the host had the mirror open.',
  shows: ['clients', 'applies'],
});

export const MIRROR_GROWN = rule('S8 mirror-grown', {
  summary: 'a mirror counts as grown only when its device has the new size',
  broken: 'The device is smaller. Look at the size of both images at the last `grow`.',
  shows: ['clients', 'applies'],
});

/** What has happened to one mirror. */
interface MirrorHistory {
  /** The ids of the acknowledged writes. */
  readonly acknowledged: number[];
  /** The guest with the highest epoch so far. */
  newest?: Writer;
  /** The host whose lease has ended, until a guest writes again. */
  failedFrom?: number | undefined;
  /** The epoch after the last hand-over of a live migration, and the epoch before it. */
  handOver?: { readonly epoch: number; readonly from: number };
  /** Whether a fault has destroyed one of its images. */
  hasLostImage?: true;
  /** Whether a write was acknowledged after the end of the faults. */
  isWritten?: boolean;
}

/** The hosts whose images the log relies on. */
function reliedOn({ place, link: { peer } }: Mirrored): readonly { readonly hostId: number; readonly host: string }[] {
  return peer?.inSync === true ? [place, peer] : [place];
}

/** Watches the data on mirrors. */
export class MirrorChecker implements MirrorObserver {
  /**
   * A failover counts once the new guest has the old data and has written, while its former host is still unreachable.
   */
  readonly counts = {
    mirrorWrites: 0,
    mirrorWritesAlone: 0,
    mirrorTakeovers: 0,
    mirrorFailovers: 0,
    mirrorImagesLost: 0,
    mirrorHandOvers: 0,
    mirrorThaws: 0,
    mirrorGrowths: 0,
    mirrorPeersReplaced: 0,
  };
  readonly #state: () => ClusterState | undefined;
  readonly #drivers: () => SimulatedMirrors;
  readonly #isLeaseTrusted: boolean;
  readonly #histories = new Map<string, MirrorHistory>();

  /** Without `isLeaseTrusted`, clocks are so wrong that a guest may still run after its failover. */
  constructor(state: () => ClusterState | undefined, drivers: () => SimulatedMirrors, isLeaseTrusted: boolean) {
    this.#state = state;
    this.#drivers = drivers;
    this.#isLeaseTrusted = isLeaseTrusted;
  }

  /**
   * Checks that a guest which starts on the mirror finds every acknowledged write, and is the only one that can write.
   */
  opened(writer: Writer): void {
    const { host, name, engine, epoch } = writer;
    const history = this.#historyOf(name);
    const data = this.#drivers().engines[engine].data(host.id, name);
    if (data === undefined || history.acknowledged.some((id) => !data.has(id))) {
      throw new Violation(MIRROR_START, `a guest starts on ${host.name}, where ${name} lacks acknowledged writes`);
    }
    this.#assertOnlyWriter(writer);
    if (history.handOver?.epoch === epoch && history.newest?.epoch !== epoch) this.counts.mirrorHandOvers++;
    else if (history.acknowledged.length > 0 && history.newest?.host !== host) this.counts.mirrorTakeovers++;
    if (epoch >= (history.newest?.epoch ?? 0)) history.newest = writer;
  }

  /**
   * Called when a write has reached a disk. Checks that no write of an earlier epoch reaches the data of the newest
   * guest, and that the images have an acknowledged write.
   */
  stored({ host, name, engine, epoch }: Writer, id: number, isAcknowledged: boolean): void {
    const history = this.#historyOf(name);
    const { newest, failedFrom } = history;
    if (
      newest !== undefined &&
      epoch < newest.epoch &&
      this.#drivers().engines[engine].data(newest.host.id, name)?.has(id)
    ) {
      const message = `a write of epoch ${epoch} on ${host.name} reaches ${name}, which ${newest.host.name} has for epoch ${newest.epoch}`;
      throw new Violation(MIRROR_WRITER, message);
    }
    if (!isAcknowledged) return;
    const isFormerHostUnreachable = failedFrom !== undefined && this.#state()?.host(failedFrom)?.reachable === false;
    if (isFormerHostUnreachable && failedFrom !== host.id && history.acknowledged.length > 0)
      this.counts.mirrorFailovers++;
    if (this.#recordOf(name)?.link.peer?.inSync === false) this.counts.mirrorWritesAlone++;
    this.counts.mirrorWrites++;
    history.failedFrom = undefined;
    history.isWritten = true;
    history.acknowledged.push(id);
    this.#assertHasWrites(name, [id]);
  }

  thawed(writer: Writer, ids: readonly number[]): void {
    this.counts.mirrorThaws++;
    for (const id of ids) this.stored(writer, id, true);
  }

  unmapped({ host, name, epoch }: Writer): void {
    const assignment = this.#recordOf(name)?.vm?.assignment;
    if (assignment?.hostId === host.id && assignment.epoch === epoch)
      throw new Violation(MIRROR_MAPPED, `${host.name} unmaps ${name} under its guest`);
  }

  changed(name: string): void {
    this.#assertHasWrites(name, this.#historyOf(name).acknowledged);
  }

  destroyed(name: string): void {
    this.#historyOf(name).hasLostImage = true;
    this.counts.mirrorImagesLost++;
  }

  /** Call this with the changes of each committed entry. */
  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const command = applied?.proposal.command;
    if (command?.type === 'volumeGrown' && changes.length > 0) this.#assertGrown(command.uid);
    if (command?.type === 'mirrorPair' && changes.some(({ before }) => before?.kind === 'mirror' && before.nextPeer))
      this.counts.mirrorPeersReplaced++;
    for (const { before, object } of changes) {
      const epochBeforeHandOver =
        command?.type === 'vmHandedOver' && before?.kind === 'vm' ? before.assignment?.epoch : undefined;
      const volumes = object?.kind === 'vm' ? vmVolumes(object) : object?.kind === 'volume' ? [object] : [];
      for (const { mirror, place, writer } of volumes) {
        if (mirror === undefined || place === undefined) continue;
        if (command?.type === 'vmFailover') this.#historyOf(mirror.name).failedFrom = command.hostId;
        if (epochBeforeHandOver !== undefined && writer > epochBeforeHandOver)
          this.#historyOf(mirror.name).handOver = { epoch: writer, from: epochBeforeHandOver };
        this.changed(mirror.name);
        const other = this.#drivers()
          .users(mirror.name)
          .find(({ host, state }) => host.id !== place.hostId && state === 'runs');
        if (other === undefined || !this.#isLeaseTrusted) continue;
        throw new Violation(
          MIRROR_FENCED,
          `${place.host} gets ${mirror.name}, to which a guest writes on ${other.host.name}`,
        );
      }
    }
  }

  /** Call this when the faults end. From then on, every guest must write again before its mirror counts as healed. */
  faultsEnded(): void {
    for (const history of this.#histories.values()) history.isWritten = false;
  }

  /**
   * Whether a fault has destroyed an image, and none that the log relies on is whole. The mirror's VM must then wait
   * for ever.
   */
  isLost(name: string): boolean {
    const record = this.#recordOf(name);
    if (record?.volume.created !== true || this.#historyOf(name).hasLostImage !== true) return false;
    return reliedOn(record).every(({ hostId }) => this.#drivers().engines.drbd.data(hostId, name) === undefined);
  }

  /** Why a mirror is not whole and in use again. Undefined when it is. */
  whyNotHealed(name: string): string | undefined {
    const record = this.#recordOf(name);
    if (record === undefined) return `mirror ${name} has no volume`;
    const { link, mirror, vm } = record;
    if (link.peer?.inSync === false) return `${link.peer.host} is still behind with mirror ${name}`;
    const engine = this.#drivers().engines[link.engine];
    const partial = reliedOn(record).find(({ hostId }) => engine.data(hostId, name) === undefined);
    if (partial !== undefined) return `${partial.host} has no whole image of mirror ${name}`;
    // Each host stamps its image with an epoch. Find a host whose stamp is older than the log's epoch for it.
    const outdatedMember = mirror.members.find(({ hostId, epoch }) =>
      engine.inspect(hostId).some((one) => one.name === name && one.epoch < epoch),
    );
    if (outdatedMember !== undefined)
      return `host ${outdatedMember.hostId} could not take mirror ${name} over, because its stamp is old`;
    if (record.volume.growing === true && vm !== undefined) return `mirror ${name} has not grown`;
    const second = this.#whySecondWriter(record);
    if (second !== undefined) return second;
    if (vm !== undefined && this.#historyOf(name).isWritten !== true)
      return `VM ${vm.name} does not write to mirror ${name}`;
    const problem = mirror.members.find((one) => one.problem !== undefined)?.problem;
    return problem === undefined ? undefined : `mirror ${name} still has a problem: ${problem}`;
  }

  /** Checks that the device of a mirror has the size to which the log says that it has grown. */
  #assertGrown(uid: string): void {
    const state = this.#state();
    const { mirror, place, sizeMib = 0, growing } = (state && volumeOf(state, uid)?.volume) ?? {};
    if (mirror === undefined || place === undefined || growing === true) return;
    this.counts.mirrorGrowths++;
    const actualMib = this.#drivers().engines[mirror.engine].sizeMib(place.hostId, mirror.name);
    // An image that a fault has destroyed since has no size.
    if (actualMib && actualMib < sizeMib)
      throw new Violation(MIRROR_GROWN, `${mirror.name} has ${actualMib} MiB on ${place.host}, and not ${sizeMib}`);
  }

  /** Reports a second host that could still write to the mirror. */
  #whySecondWriter({ mirror: { name, engine }, place }: Mirrored): string | undefined {
    for (const { id, name: host } of this.#state()?.hosts() ?? []) {
      const found = this.#drivers()
        .engines[engine].inspect(id)
        .find((one) => one.name === name);
      if (found?.drbd?.allowsSecond === true) return `${host} still allows two primaries of mirror ${name}`;
      if (found?.isOpen === true && id !== place.hostId) return `${host} still has mirror ${name} open`;
    }
    return undefined;
  }

  /**
   * Checks that no process of an earlier epoch can reach this writer's data, except for the source of its live
   * migration.
   */
  #assertOnlyWriter({ host, name, engine, epoch }: Writer): void {
    const { handOver } = this.#historyOf(name);
    const drivers = this.#drivers();
    for (const other of drivers.users(name)) {
      const isSource = handOver?.epoch === epoch && handOver.from === other.epoch;
      if (other.epoch >= epoch || isSource || other.host === host) continue;
      if (!drivers.engines[engine].reaches(other.host.id, host.id, name)) continue;
      throw new Violation(
        MIRROR_ALONE,
        `a guest executes on ${host.name}, and one on ${other.host.name} could write to ${name}`,
      );
    }
  }

  #historyOf(name: string): MirrorHistory {
    const history = this.#histories.get(name) ?? { acknowledged: [] };
    this.#histories.set(name, history);
    return history;
  }

  #recordOf(name: string): Mirrored | undefined {
    const state = this.#state();
    return state && findMirrored(state, name);
  }

  /**
   * Checks that every image that the log relies on has these writes, unless the engine itself refuses to use that
   * image.
   */
  #assertHasWrites(name: string, writes: readonly number[]): void {
    const record = this.#recordOf(name);
    if (record === undefined) return;
    for (const { hostId, host } of reliedOn(record)) {
      const data = this.#drivers().engines[record.link.engine].data(hostId, name);
      if (data === undefined || writes.every((id) => data.has(id))) continue;
      throw new Violation(
        MIRROR_WRITES,
        `the log relies on ${host} for ${name}, which lacks acknowledged writes there`,
      );
    }
  }
}
