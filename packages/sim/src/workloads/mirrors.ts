/**
 * Exercises and checks mirrors. After the faults, every VM must write to complete mirrors again. Then the users delete
 * everything, and nothing may be left in the log, on a host or in Ceph.
 */

import { NONE } from '@n3x/core/base/none';
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { findMirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { MirrorComparisonChecker } from '../checkers/mirror-comparisons.ts';
import { MirrorChecker } from '../checkers/mirrors.ts';
import type { Trace } from '../trace/trace.ts';
import { SimulatedMirrors } from '../world/simulated-mirrors.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import { nextChange, nextRequest, tidyRequests } from './mirror-users.ts';
import type { Workload } from './operation.ts';
import type { WorkloadFeature } from './parts.ts';

/** The size of volumes in runs that damage them. The two images of such a volume are then compared in three chunks. */
const DAMAGED_MIB = 300;

/** What a run needs to exercise and check mirrors. */
export class MirrorFeature implements WorkloadFeature {
  readonly observer: SimulatedMirrors;
  readonly #dataChecker: MirrorChecker;
  readonly #comparisonChecker: MirrorComparisonChecker;
  readonly #world: () => World;
  readonly #workload: Workload;
  readonly #random: Random;
  /** The uids of the VMs that were stopped after lost writes. */
  readonly #stopped = new Set<string>();
  /**
   * `load` lasts until the faults end. In `healing` the mirrors must become complete again, and in `clearing` the users
   * delete everything.
   */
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
    this.#dataChecker = new MirrorChecker(state, () => this.observer, isLeaseTrusted);
    this.#comparisonChecker = new MirrorComparisonChecker(state, () => this.observer.engines.drbd);
    this.observer = new SimulatedMirrors(world, random.fork('mirrors'), this.#dataChecker);
  }

  get checker(): WorkloadFeature['checker'] {
    return {
      counts: { ...this.#dataChecker.counts, ...this.#comparisonChecker.counts },
      applied: (changes, applied) => {
        this.#dataChecker.applied(changes, applied);
        this.#comparisonChecker.applied(changes);
      },
    };
  }

  around(inner: Tampering): Tampering {
    return this.observer.around(inner);
  }

  start(trace: Trace): void {
    this.observer.work();
    new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'mirrors',
      pauseMs: 250,
      choose: (state, _through, pick) => this.#requests(state, pick),
      text: ({ type, ...fields }) => `asks for ${type} ${JSON.stringify({ ...fields, spec: undefined })}`,
    }).start();
  }

  finish(): void {
    this.#phase = 'healing';
    this.observer.isFlaky = false;
    this.#dataChecker.faultsEnded();
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#phase === 'load') return undefined;
    const why = this.#phase === 'healing' ? this.#whyNotHealed(state) : undefined;
    if (why !== undefined) return why;
    this.#phase = 'clearing';
    return this.#whyLeftOver(state);
  }

  #requests(state: ClusterState, pick: PickRandom): Command[] {
    const restarts = this.#restartRequests(state);
    if (restarts.length > 0) return restarts;
    if (this.#phase === 'load') {
      const { mirrors = [], live, mirrorChanges, mirrorDamage } = this.#workload;
      if (mirrorDamage) this.#damage(state, pick);
      // The users of live migrations create their own VMs.
      const request = live ? undefined : nextRequest(state, mirrors, pick, this.#random, mirrorDamage && DAMAGED_MIB);
      return [request ?? (mirrorChanges && nextChange(state, pick, this.#random)) ?? []].flat();
    }
    return tidyRequests(
      state,
      ({ mirror }) => this.#phase === 'clearing' || this.#dataChecker.isLost(mirror?.name ?? ''),
    );
  }

  /**
   * Returns commands that stop each VM whose mirror has lost writes, and start it again afterwards. The mirror's
   * problem message tells users to do this.
   */
  #restartRequests(state: ClusterState): Command[] {
    if (this.#workload.mirrorDamage !== true) return [];
    return [...state.vms()].flatMap((vm): Command[] => {
      const { name, uid, power, deleting } = vm;
      const { drbd } = this.observer.engines;
      const hasLostWrites = vmVolumes(vm).some(({ mirror, place }) =>
        drbd.hasLostWrites(place?.hostId ?? NONE, mirror?.name ?? ''),
      );
      if (hasLostWrites) this.#stopped.add(uid);
      // Skip a VM that already has the right power: stopped while its mirror has lost writes, and running afterwards.
      if (deleting || !this.#stopped.has(uid) || power === (hasLostWrites ? 'stopped' : 'running')) return [];
      return [
        { type: 'vmSetPower', name, ...(hasLostWrites ? { power: 'stopped', force: true } : { power: 'running' }) },
      ];
    });
  }

  /**
   * Sometimes damages a random DRBD mirror: makes the disk of the peer or of the primary refuse a write, or makes a
   * block differ between the two images.
   */
  #damage(state: ClusterState, pick: PickRandom): void {
    const known = findMirrored(state, pick([...state.table('mirror').all()])?.name ?? '');
    const { peer } = known?.link ?? {};
    if (known?.volume.created !== true || peer === undefined) return;
    const { drbd } = this.observer.engines;
    const { name, sizeMib } = known.mirror;
    const roll = this.#random.below(40);
    if (roll === 0) drbd.failWrite(peer.hostId, name);
    else if (roll >= 30) drbd.failSource(known.place.hostId, name);
    else if (roll < 20)
      drbd
        .differences(name, known.place.hostId, peer.hostId)
        .push({ mib: this.#random.below(sizeMib), isMarked: false });
  }

  #whyNotHealed(state: ClusterState): string | undefined {
    const down = [...state.vms()].find(({ status }) => status.phase !== 'running');
    if (down !== undefined) return `VM ${down.name} is ${down.status.phase}: ${down.status.message}`;
    return [...state.table('mirror').all()]
      .map((one) => this.#dataChecker.whyNotHealed(one.name) ?? this.#comparisonChecker.whyNotHealed(one))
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
