/**
 * Gives the API the driver's operations for adoption, in which n3x takes over microVMs that it did not create, and for
 * cleaning up leftovers on this host. The driver's failures become API errors.
 */

import { describeError, N3xError } from '@n3x/core/base/errors';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { HostAdoption } from '../api/calls/backend.ts';
import { DriverFailure } from '../base/failure.ts';
import { measurePlaces } from '../drivers/storage/declared/measure.ts';
import type { Pool } from '../drivers/storage/pools/pool.ts';
import { type Adoptable, type FoundVm, whyNotAdoptable } from '../drivers/vm/adoption.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import type { Orphan } from '../drivers/vm/orphans.ts';
import type { NixCallContext } from '../nix/nix-calls.ts';

type Unmanaged = Exclude<FoundVm, { kind: 'managed' }>;

/** The operations of `driver` for the API. */
export function hostAdoption(driver: MicrovmDriver, pools: readonly Pool[]): HostAdoption {
  return {
    found: () =>
      withApiErrors(async () => {
        const found = await driver.findVms();
        return found.filter((vm): vm is Unmanaged => vm.kind !== 'managed').map(unmanagedView);
      }),
    adoptable: (name, source, nix) => withApiErrors(() => driver.adoptable(name, source, nix)),
    orphans: (interfaces) => withApiErrors(() => driver.findOrphans(interfaces)),
    /** Without `all`, remove only the orphans that n3x has created (`ours`). */
    clean: (interfaces, all) => withApiErrors(() => driver.cleanOrphans(interfaces, ({ ours }) => ours || all)),
    /** The data that removals have renamed instead of deleting it. */
    setAside: () => withApiErrors(() => driver.kept.list()),
    /** The volumes that another cluster or host has left here. */
    left: () =>
      withApiErrors(async () => {
        const volumes = await driver.findLeftovers();
        return volumes.map(({ path: _path, mark: _mark, pool: _pool, isOwn: _isOwn, ...volume }) => volume);
      }),
    cleanLeft: async (names) => {
      const cleaned: Orphan[] = [];
      const failed: { orphan: Orphan; message: string }[] = [];
      for (const what of names) {
        try {
          cleaned.push(await driver.cleanLeft(what));
        } catch (error) {
          // The name of a volume's image contains a slash. Any other name is a directory.
          const orphan = { kind: what.includes('/') ? 'image' : 'directory', what, why: '', ours: false } as const;
          failed.push({ orphan, message: describeError(error) });
        }
      }
      return { cleaned, failed };
    },
    adopt: (vm, examined, nix) =>
      withApiErrors(async () => driver.adopt(vm, examined ?? (await examineAgain(driver, vm, nix)))),
    measure: (name, places) => withApiErrors(() => measurePlaces(driver.layout, pools, name, places)),
    release: (name, uid) => withApiErrors(() => driver.release(name, uid)),
  };
}

/**
 * Examines a microVM again, for an adoption that an earlier request has recorded. Returns undefined if nothing is left
 * to adopt.
 */
async function examineAgain(
  driver: MicrovmDriver,
  { name, spec: { source } }: DriverVm,
  nix: NixCallContext,
): Promise<Adoptable | undefined> {
  if (source.kind !== 'flake') return undefined;
  try {
    return await driver.adoptable(name, { ref: source.ref, attributes: [source.attribute] }, nix);
  } catch (error) {
    if (error instanceof DriverFailure && error.reason === 'NotAdoptable') return undefined;
    throw error;
  }
}

/**
 * Describes an unmanaged microVM for the API. Only a `foreign` one (made by someone else) with a known flake can be
 * adopted. `leftBy` describes the cluster or host that n3x once made it for.
 */
function unmanagedView(vm: Unmanaged) {
  const flake = vm.kind === 'foreign' ? vm.flake : null;
  const adoptable = flake !== null;
  const formerOwner = vm.kind === 'declarative' || vm.leftBy === undefined ? {} : { leftBy: vm.leftBy };
  return {
    name: vm.name,
    kind: vm.kind,
    pid: vm.pid,
    flake,
    adoptable,
    reason: adoptable ? '' : whyNotAdoptable(vm),
    ...formerOwner,
  };
}

/** Runs `work`, and converts a `DriverFailure` into an API error. */
async function withApiErrors<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof DriverFailure)) throw error;
    const code = error.reason === 'NotFound' ? 'N3X_NOT_FOUND' : 'N3X_DRIVER';
    throw new N3xError(code, error.message, { details: { reason: error.reason }, cause: error });
  }
}
