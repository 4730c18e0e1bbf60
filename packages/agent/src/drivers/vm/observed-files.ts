/**
 * Reads the parts of an `ObservedVm` that come from files in the VM's directory. One of them is the marker, in which
 * n3x records the VM's identity and its runs.
 */

import type { EvaluatedTap } from '@n3x/core/model/vm/revision';
import type { LastExit, ObservedVm } from '@n3x/core/ports/driver';
import { exists } from '../../base/files.ts';
import { readBuilt } from '../microvm/built-file.ts';
import { readCdroms } from '../microvm/cdroms-file.ts';
import { readGuest } from '../microvm/guest-file.ts';
import type { Layout, VmRecords } from '../microvm/layout.ts';
import type { Marker } from '../microvm/marker.ts';
import { readPlacesRecord } from '../microvm/places-file.ts';
import { readInterfaces } from '../microvm/runner-macs.ts';
import { readTaps } from '../microvm/taps-file.ts';
import { readKilled } from './supervise/killed-file.ts';
import { hasLostLease } from './supervise/run-end.ts';
import type { RunningProcess } from './supervise/supervisor.ts';

/** The runners that a VM's directory links to. */
export interface Runners {
  readonly links: Pick<ObservedVm, 'currentRunner' | 'bootedRunner'>;
  /** Whether the link `current` exists, even if its runner does not. */
  readonly isLinked: boolean;
}

/** Reads the links `current`, to the installed runner, and `booted`, to the runner of the last start. */
export async function readRunners(layout: Layout, name: string): Promise<Runners> {
  const linked = await layout.readLink(name, 'current');
  const bootedRunner = await layout.readLink(name, 'booted');
  // The runner may be missing: after a reinstallation of the host, the directory may be back while the Nix store is a
  // new one.
  const currentRunner = linked !== undefined && (await exists(linked)) ? linked : undefined;
  const links = {
    ...(currentRunner === undefined ? {} : { currentRunner }),
    ...(bootedRunner === undefined ? {} : { bootedRunner }),
  };
  return { links, isLinked: linked !== undefined };
}

/** Reads what the current build was made from, what it needs, and its CD-ROMs. */
export async function readBuild(
  layout: Layout,
  name: string,
  { evaluated }: Marker,
  { links, isLinked }: Runners,
): Promise<Pick<ObservedVm, 'evaluated' | 'built' | 'cdroms'>> {
  const built = isLinked ? (await readBuilt(layout, name))?.built : undefined;
  const guest = await readGuest(layout, name);
  // Places are the images and shares in which the guest keeps data. They are only reported if the guest's configuration
  // includes Nix code from its user, and only then does `disks` exist.
  const record = evaluated?.disks === undefined ? undefined : await readPlacesRecord(layout, name);
  // The places count only if they were recorded for the current runner, or if there is no current runner.
  const recorded = record?.runner === (links.currentRunner ?? record?.runner) ? record?.places : undefined;
  const places = recorded?.map((place) => {
    const notGrown = record?.notGrown?.find(({ path }) => path === place.path)?.why;
    return notGrown === undefined ? place : { ...place, notGrown };
  });
  const runner = record === undefined ? undefined : links.currentRunner;
  const { macs = [], taps } = runner === undefined ? {} : await readInterfaces(runner);
  return {
    ...(evaluated === undefined
      ? {}
      : {
          evaluated: {
            ...evaluatedOf(evaluated, await readTaps(layout, name, taps)),
            ...(macs.length > 0 && { macs }),
            ...(guest && { guest }),
            ...(places && { places }),
          },
        }),
    ...(built === undefined || built.runner !== links.currentRunner ? {} : { built }),
    ...(built?.machineType === undefined ? {} : { cdroms: await readCdroms(layout, name) }),
  };
}

/** The evaluated part of a configuration, without absent fields. */
function evaluatedOf(
  { vcpu, memoryMib, disks }: NonNullable<Marker['evaluated']>,
  taps: EvaluatedTap[] | undefined,
): NonNullable<ObservedVm['evaluated']> {
  return { vcpu, memoryMib, ...(disks === undefined ? {} : { disks }), ...(taps === undefined ? {} : { taps }) };
}

/** Reads how the last run ended. A lost lease counts only while the VM has no process. */
export async function readLastEnd(
  layout: Layout,
  name: string,
  { lastExit }: Marker,
  process: RunningProcess | undefined,
): Promise<Pick<ObservedVm, 'leaseLost' | 'killed' | 'lastExit'>> {
  const killed = await readKilled(layout, name);
  return {
    ...(process === undefined && (await hasLostLease(layout, name)) ? { leaseLost: true } : {}),
    ...(killed === undefined ? {} : { killed }),
    ...(lastExit === undefined ? {} : { lastExit: { ...exitOf(lastExit), atMs: layout.sinceBoot(lastExit.atMs) } }),
  };
}

/**
 * The identity and the counters in a VM's marker, with times on the boot clock. `mark` names the cluster and host that
 * own the VM. `again` has the times of restarts after its process had ended.
 */
export function managedOf({ marker, mark }: VmRecords, layout: Layout): NonNullable<ObservedVm['managed']> {
  const { uid, epoch, builtGeneration, restarts, startedGeneration, again } = marker;
  return {
    uid,
    epoch,
    builtGeneration,
    restarts,
    ...(mark === undefined ? {} : { mark }),
    ...(startedGeneration === undefined ? {} : { startedGeneration }),
    ...(again === undefined ? {} : { again: again.map((time) => layout.sinceBoot(time)) }),
  };
}

/**
 * Converts a recorded exit. For an unhealthy guest, the recorded `signal` holds the state in which QEMU had stopped it,
 * and is reported as `crashed`.
 */
function exitOf({ code, signal, atMs, unhealthy }: NonNullable<Marker['lastExit']>): LastExit {
  if (unhealthy && signal !== null) return { code, signal: null, atMs, unhealthy, crashed: signal };
  return { code, signal, atMs, ...(unhealthy === undefined ? {} : { unhealthy }) };
}
