/**
 * Checks clones and renames. Each volume of a clone comes from the source's volume of the same name, and
 * `volume-data.ts` checks the content. A renamed VM keeps all that it has, and no snapshot is taken while its guest
 * still runs under the old name.
 */

import type { Command } from '@n3x/core/machine/command';
import { same } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { isPending } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { lineOf } from '@n3x/core/model/volume/volume';
import { type ObservedHost, type SnapshotEvent, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { DataWorld } from './snapshots.ts';

export const CLONE_RENAME = rule('S5 clone-rename', {
  summary: 'a clone gets the volumes of its source, and a renamed VM keeps all that it has',
  broken: 'Look at the entry that cloned or renamed the VM, and at the next reports of its host.',
  shows: ['clients', 'applies'],
});

function checkClone(state: ClusterState, source: Vm, clone: Vm): void {
  for (const { name, origin } of vmVolumes(clone)) {
    const original = vmVolumes(source).find((one) => one.name === name);
    if (original?.created === false) continue;
    const from = origin?.type === 'snapshot' ? origin : undefined;
    const part = state
      .table('snapshot')
      .get(from?.snapshot)
      ?.parts.find(({ uid }) => uid === from?.uid);
    // A `line` identifies the history of a volume, across restores and failovers.
    if (original !== undefined && part?.line === lineOf(original)) continue;
    throw new Violation(
      CLONE_RENAME,
      `volume ${name} of the clone ${clone.name} does not come from that of ${source.name}`,
    );
  }
}

function checkRename(state: ClusterState, before: Vm, vm: Vm): void {
  const wrong = (what: string) => new Violation(CLONE_RENAME, `${before.name} is renamed to ${vm.name}, but ${what}`);
  for (const field of ['uid', 'allocation', 'assignment', 'volumes', 'replication'] as const) {
    if (!same(before[field], vm[field])) throw wrong(`its ${field} has changed`);
  }
  for (const { id, vm: owner } of state.table('snapshot').all()) {
    if (owner === before.name) throw wrong(`snapshot ${id} has the old name`);
  }
  for (const { uid, formerVm } of state.table('volume').all()) {
    if (formerVm === before.name) throw wrong(`volume ${uid} has the old name`);
  }
}

/** Watches clones and renames. */
export class CloneChecker implements WorldObserver {
  readonly counts = { clones: 0, clonesFromSnapshots: 0, renames: 0, renamesWhileRunning: 0 };
  readonly #view: DataWorld;

  constructor(view: DataWorld) {
    this.#view = view;
  }

  /** An entry was applied. `command` is undefined unless it has succeeded. */
  applied(state: ClusterState, changes: readonly ObjectChange[], command: Command | undefined): void {
    if ((command?.type !== 'vmClone' && command?.type !== 'vmRename') || changes.length === 0) return;
    const vm = state.vm(command.to);
    const from =
      state.vm(command.name) ?? changes.find(({ kind, name }) => kind === 'vm' && name === command.name)?.before;
    if (vm === undefined || from?.kind !== 'vm') throw new Violation(CLONE_RENAME, `${command.to} does not exist`);
    if (command.type === 'vmClone') {
      checkClone(state, from, vm);
      this.counts[command.snapshot === undefined ? 'clones' : 'clonesFromSnapshots'] += 1;
    } else {
      checkRename(state, from, vm);
      this.counts[from.status.pid === undefined ? 'renames' : 'renamesWhileRunning'] += 1;
    }
  }

  /**
   * Checks that no snapshot is taken while the guest runs under its old name. A real driver finds the guest by name, so
   * it would not pause that guest.
   */
  snapshot(host: ObservedHost, { type, id }: SnapshotEvent): void {
    const snapshot = type === 'taken' ? this.#view.state()?.table('snapshot').get(id) : undefined;
    if (snapshot === undefined || !isPending(snapshot)) return;
    for (const [name, vm] of this.#view.hosts().find((one) => one.id === host.id)?.driver.vms ?? []) {
      if (vm.uid !== snapshot.of?.uid || name === snapshot.vm || vm.process === undefined || vm.frozen) continue;
      throw new Violation(
        CLONE_RENAME,
        `${host.name} takes snapshot ${id} of ${snapshot.vm}, which still runs as ${name}`,
      );
    }
  }
}
