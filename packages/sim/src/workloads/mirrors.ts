/**
 * Exercises and checks mirrors. After the faults, every VM must write to complete mirrors again. Then the users delete
 * everything, and nothing may be left in the log, on a host or in Ceph.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { mirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { ComparisonRules } from '../checkers/mirror-comparisons.ts';
import { MirrorRules } from '../checkers/mirrors.ts';
import type { Trace } from '../trace/trace.ts';
import { SimulatedMirrors } from '../world/simulated-mirrors.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { Asker, type Pick } from './asker.ts';
import { nextChange, nextRequest, tidyRequests } from './mirror-users.ts';
import type { Workload } from './operation.ts';
import type { Parts } from './parts.ts';

/** The size of volumes in runs that damage them. It makes a comparison of their images take three parts. */
const DAMAGED_MIB = 300;

/** What a run needs to exercise and check mirrors. */
export class MirrorParts implements Parts {
  readonly observer: SimulatedMirrors;
  readonly #data: MirrorRules;
  readonly #comparisons: ComparisonRules;
  readonly #world: () => World;
  readonly #workload: Workload;
  readonly #random: Random;
  /** The uids of the VMs that were stopped after lost writes. */
  readonly #stopped = new Set<string>();
  #phase: 'load' | 'healing' | 'clearing' = 'load';

  constructor(
    world: () => World,
    state: () => ClusterState | undefined,
    random: Random,
    workload: Workload,
    isLeaseTrusted: boolean,
  ) {
    this.#world = world;
    this.#workload = workload;
    this.#random = random.fork('mirror users');
    this.#data = new MirrorRules(state, () => this.observer, isLeaseTrusted);
    this.#comparisons = new ComparisonRules(state, () => this.observer.engines.drbd);
    this.observer = new SimulatedMirrors(world, random.fork('mirrors'), this.#data);
  }

  get rules(): Parts['rules'] {
    return {
      counts: { ...this.#data.counts, ...this.#comparisons.counts },
      applied: (changes, applied) => {
        this.#data.applied(changes, applied);
        this.#comparisons.applied(changes);
      },
    };
  }

  around(inner: Tampering): Tampering {
    return this.observer.around(inner);
  }

  start(trace: Trace): void {
    this.observer.work();
    new Asker(this.#world(), this.#random, trace, {
      name: 'mirrors',
      pauseMs: 250,
      choose: (state, _through, pick) => this.#requests(state, pick),
      text: ({ type, ...fields }) => `asks for ${type} ${JSON.stringify({ ...fields, spec: undefined })}`,
    }).start();
  }

  finish(): void {
    this.#phase = 'healing';
    this.observer.isFlaky = false;
    this.#data.relent();
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#phase === 'load') return undefined;
    const why = this.#phase === 'healing' ? this.#whyNotHealed(state) : undefined;
    if (why !== undefined) return why;
    this.#phase = 'clearing';
    return this.#whyLeftOver(state);
  }

  #requests(state: ClusterState, pick: Pick): Command[] {
    const restarts = this.#restarts(state);
    if (restarts.length > 0) return restarts;
    if (this.#phase === 'load') {
      const { mirrors = [], live, mirrorChanges, mirrorDamage } = this.#workload;
      if (mirrorDamage) this.#damage(state, pick);
      // The users of live migrations create their own VMs.
      const own = live ? undefined : nextRequest(state, mirrors, pick, this.#random, mirrorDamage && DAMAGED_MIB);
      return [own ?? (mirrorChanges && nextChange(state, pick, this.#random)) ?? []].flat();
    }
    return tidyRequests(state, ({ mirror }) => this.#phase === 'clearing' || this.#data.isLost(mirror?.name ?? ''));
  }

  /**
   * Returns commands that stop each VM whose mirror has lost writes, and start it again afterwards. The mirror's
   * problem message tells users to do this.
   */
  #restarts(state: ClusterState): Command[] {
    if (this.#workload.mirrorDamage !== true) return [];
    return [...state.vms()].flatMap((vm): Command[] => {
      const { name, uid, power, deleting } = vm;
      const { drbd } = this.observer.engines;
      const hasLost = vmVolumes(vm).some(({ mirror, place }) =>
        drbd.hasLostWrites(place?.hostId ?? 0, mirror?.name ?? ''),
      );
      if (hasLost) this.#stopped.add(uid);
      if (deleting || !this.#stopped.has(uid) || power === (hasLost ? 'stopped' : 'running')) return [];
      return [{ type: 'vmSetPower', name, ...(hasLost ? { power: 'stopped', force: true } : { power: 'running' }) }];
    });
  }

  /**
   * Sometimes damages a random DRBD mirror: fails a write on the peer, fails the source, or makes a block differ
   * between the two images.
   */
  #damage(state: ClusterState, pick: Pick): void {
    const known = mirrored(state, pick([...state.table('mirror').all()])?.name ?? '');
    const { peer } = known?.link ?? {};
    if (known?.volume.created !== true || peer === undefined) return;
    const { drbd } = this.observer.engines;
    const { name, sizeMib } = known.mirror;
    const draw = this.#random.below(40);
    if (draw === 0) drbd.failWrite(peer.hostId, name);
    else if (draw >= 30) drbd.failSource(known.place.hostId, name);
    else if (draw < 20)
      drbd
        .differences(name, known.place.hostId, peer.hostId)
        .push({ mib: this.#random.below(sizeMib), isMarked: false });
  }

  #whyNotHealed(state: ClusterState): string | undefined {
    const down = [...state.vms()].find(({ status }) => status.phase !== 'running');
    if (down !== undefined) return `VM ${down.name} is ${down.status.phase}: ${down.status.message}`;
    return [...state.table('mirror').all()]
      .map((one) => this.#data.whyNotHealed(one.name) ?? this.#comparisons.whyNotHealed(one))
      .find(Boolean);
  }

  #whyLeftOver(state: ClusterState): string | undefined {
    const [record] = [...state.vms(), ...state.table('volume').all(), ...state.table('mirror').all()];
    if (record !== undefined) return `${record.kind} ${record.name} is left over in the log`;
    for (const { id, name } of state.hosts()) {
      const [found] = this.observer.inspect(id);
      if (found !== undefined) return `mirror ${found.name} is left over on ${name}`;
    }
    const [image] = this.observer.engines.rbd.shared();
    return image === undefined ? undefined : `mirror ${image} is left over in Ceph`;
  }
}
