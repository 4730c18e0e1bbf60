/** S5 for mirrors. This sees every start and write of a guest, and the data of every image, whatever the daemons say. */
import { type Mirrored, mirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { vmVolumes } from '@n3x/core/model/vm';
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
  summary: 'a mirror gets another owner only after the process of its guest has ended',
  broken: 'That process still has the device. Look at the lease of its host, and at the fencing watchdog.',
  shows: ['clients', 'applies'],
});

/** What has happened to one mirror. */
interface Story {
  readonly acknowledged: number[];
  /** The guest with the highest epoch so far. */
  newest?: Writer;
  /** The host whose lease has ended, until a guest writes again. */
  failedFrom?: number | undefined;
  hasLostImage?: true;
  /** Whether a write was acknowledged after the end of the faults. */
  isWritten?: boolean;
}

/** The hosts whose images the log relies on. */
function reliedOn({ place, link: { peer } }: Mirrored): readonly { readonly hostId: number; readonly host: string }[] {
  return peer?.inSync === true ? [place, peer] : [place];
}

/** Watches the data on mirrors. */
export class MirrorRules implements MirrorObserver {
  /** A failover counts when the new guest has the old data and writes, while its former host is still away. */
  readonly counts = {
    mirrorWrites: 0,
    mirrorWritesAlone: 0,
    mirrorTakeovers: 0,
    mirrorFailovers: 0,
    mirrorImagesLost: 0,
  };
  readonly #state: () => ClusterState | undefined;
  readonly #drivers: () => SimulatedMirrors;
  readonly #isLeaseTrusted: boolean;
  readonly #stories = new Map<string, Story>();

  /** Without `isLeaseTrusted`, clocks are so wrong that a guest may still run after its failover. */
  constructor(state: () => ClusterState | undefined, drivers: () => SimulatedMirrors, isLeaseTrusted: boolean) {
    this.#state = state;
    this.#drivers = drivers;
    this.#isLeaseTrusted = isLeaseTrusted;
  }

  opened(writer: Writer): void {
    const { host, name, engine, epoch } = writer;
    const story = this.#story(name);
    const data = this.#drivers().engines[engine].data(host.id, name);
    if (data === undefined || story.acknowledged.some((id) => !data.has(id))) {
      throw new Violation(MIRROR_START, `a guest starts on ${host.name}, where ${name} lacks acknowledged writes`);
    }
    if (story.acknowledged.length > 0 && story.newest?.host !== host) this.counts.mirrorTakeovers++;
    if (epoch >= (story.newest?.epoch ?? 0)) story.newest = writer;
  }

  stored({ host, name, engine, epoch }: Writer, id: number, isAcknowledged: boolean): void {
    const story = this.#story(name);
    const { newest, failedFrom } = story;
    if (
      newest !== undefined &&
      epoch < newest.epoch &&
      this.#drivers().engines[engine].data(newest.host.id, name)?.has(id)
    ) {
      const message = `a write of epoch ${epoch} on ${host.name} reaches ${name}, which ${newest.host.name} has for epoch ${newest.epoch}`;
      throw new Violation(MIRROR_WRITER, message);
    }
    if (!isAcknowledged) return;
    const isAway = failedFrom !== undefined && this.#state()?.host(failedFrom)?.reachable === false;
    if (isAway && failedFrom !== host.id && story.acknowledged.length > 0) this.counts.mirrorFailovers++;
    if (this.#known(name)?.link.peer?.inSync === false) this.counts.mirrorWritesAlone++;
    this.counts.mirrorWrites++;
    story.failedFrom = undefined;
    story.isWritten = true;
    story.acknowledged.push(id);
    this.#need(name, [id]);
  }

  changed(name: string): void {
    this.#need(name, this.#story(name).acknowledged);
  }

  destroyed(name: string): void {
    this.#story(name).hasLostImage = true;
    this.counts.mirrorImagesLost++;
  }

  /** Call this with the changes of each agreed entry. */
  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const command = applied?.proposal.command;
    for (const { object } of changes) {
      const volumes = object?.kind === 'vm' ? vmVolumes(object) : object?.kind === 'volume' ? [object] : [];
      for (const { mirror, place } of volumes) {
        if (mirror === undefined || place === undefined) continue;
        if (command?.type === 'vmFailover') this.#story(mirror.name).failedFrom = command.hostId;
        this.changed(mirror.name);
        const other = this.#drivers()
          .users(mirror.name)
          .find(({ host }) => host.id !== place.hostId);
        if (other === undefined || !this.#isLeaseTrusted) continue;
        throw new Violation(
          MIRROR_FENCED,
          `${place.host} gets ${mirror.name}, which a guest has open on ${other.host.name}`,
        );
      }
    }
  }

  /** Call this when the faults end. Every guest must write again. */
  relent(): void {
    for (const story of this.#stories.values()) story.isWritten = false;
  }

  /** Whether a fault has destroyed an image, and the log can rely on no whole one. Such a VM must wait for ever. */
  isLost(name: string): boolean {
    const known = this.#known(name);
    if (known?.volume.created !== true || this.#story(name).hasLostImage !== true) return false;
    return reliedOn(known).every(({ hostId }) => this.#drivers().engines.drbd.data(hostId, name) === undefined);
  }

  /** Why a mirror is not whole and in use again. Undefined when it is. */
  whyNotHealed(name: string): string | undefined {
    const known = this.#known(name);
    if (known === undefined) return `mirror ${name} has no volume`;
    const { link, mirror, vm } = known;
    if (link.peer?.inSync === false) return `${link.peer.host} is still behind with mirror ${name}`;
    const engine = this.#drivers().engines[link.engine];
    const partial = reliedOn(known).find(({ hostId }) => engine.data(hostId, name) === undefined);
    if (partial !== undefined) return `${partial.host} has no whole image of mirror ${name}`;
    const old = mirror.members.find(({ hostId, epoch }) =>
      engine.inspect(hostId).some((one) => one.name === name && one.epoch < epoch),
    );
    if (old !== undefined) return `host ${old.hostId} could not take mirror ${name} over, because its stamp is old`;
    if (vm !== undefined && this.#story(name).isWritten !== true)
      return `VM ${vm.name} does not write to mirror ${name}`;
    const problem = mirror.members.find((one) => one.problem !== undefined)?.problem;
    return problem === undefined ? undefined : `mirror ${name} still has a problem: ${problem}`;
  }

  #story(name: string): Story {
    const story = this.#stories.get(name) ?? { acknowledged: [] };
    this.#stories.set(name, story);
    return story;
  }

  #known(name: string): Mirrored | undefined {
    const state = this.#state();
    return state && mirrored(state, name);
  }

  /** Every image that the log relies on has these writes, unless the engine itself refuses to use it. */
  #need(name: string, writes: readonly number[]): void {
    const known = this.#known(name);
    if (known === undefined) return;
    for (const { hostId, host } of reliedOn(known)) {
      const data = this.#drivers().engines[known.link.engine].data(hostId, name);
      if (data === undefined || writes.every((id) => data.has(id))) continue;
      throw new Violation(
        MIRROR_WRITES,
        `the log relies on ${host} for ${name}, which lacks acknowledged writes there`,
      );
    }
  }
}
