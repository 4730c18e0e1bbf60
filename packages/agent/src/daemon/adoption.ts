/** MicroVMs that existed on this host before n3x, for the API. Converts the driver's failures into API errors. */

import { describeError, N3xError } from '@n3x/core/base/errors';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { HostAdoption } from '../api/calls/backend.ts';
import { DriverFailure } from '../base/failure.ts';
import { measurePlaces } from '../drivers/storage/declared/measure.ts';
import { type Adoptable, type FoundVm, whyNot } from '../drivers/vm/adoption.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import type { Orphan } from '../drivers/vm/orphans.ts';

type Unmanaged = Exclude<FoundVm, { kind: 'managed' }>;

/** The operations of `driver` for the API. */
export function hostAdoption(driver: MicrovmDriver): HostAdoption {
  return {
    found: () =>
      explained(async () => {
        const found = await driver.findVms();
        return found.filter((vm): vm is Unmanaged => vm.kind !== 'managed').map(view);
      }),
    adoptable: (name, source) => explained(() => driver.adoptable(name, source)),
    orphans: (interfaces) => explained(() => driver.findOrphans(interfaces)),
    clean: (interfaces, all) => explained(() => driver.cleanOrphans(interfaces, ({ ours }) => ours || all)),
    setAside: () => explained(() => driver.kept.list()),
    left: () =>
      explained(async () => {
        const volumes = await driver.findLeft();
        return volumes.map(({ path: _path, mark: _mark, pool: _pool, isOwn: _isOwn, ...volume }) => volume);
      }),
    cleanLeft: async (names) => {
      const cleaned: Orphan[] = [];
      const failed: { orphan: Orphan; message: string }[] = [];
      for (const what of names) {
        try {
          cleaned.push(await driver.cleanLeft(what));
        } catch (error) {
          const orphan = { kind: what.includes('/') ? 'image' : 'directory', what, why: '', ours: false } as const;
          failed.push({ orphan, message: describeError(error) });
        }
      }
      return { cleaned, failed };
    },
    adopt: (vm, examined) => explained(async () => driver.adopt(vm, examined ?? (await examineAgain(driver, vm)))),
    measure: (name, places) => explained(() => measurePlaces(driver.vmHost.layout, name, places)),
    release: (name, uid) => explained(() => driver.release(name, uid)),
  };
}

/** For an adoption that an earlier request has recorded. Undefined if nothing is left to take over. */
async function examineAgain(
  driver: MicrovmDriver,
  { name, spec: { source } }: DriverVm,
): Promise<Adoptable | undefined> {
  if (source.kind !== 'flake') return undefined;
  try {
    return await driver.adoptable(name, { ref: source.ref, attributes: [source.attribute] });
  } catch (error) {
    if (error instanceof DriverFailure && error.reason === 'NotAdoptable') return undefined;
    throw error;
  }
}

function view(vm: Unmanaged) {
  const flake = vm.kind === 'foreign' ? vm.flake : null;
  const adoptable = flake !== null;
  const by = vm.kind === 'declarative' || vm.leftBy === undefined ? {} : { leftBy: vm.leftBy };
  return { name: vm.name, kind: vm.kind, pid: vm.pid, flake, adoptable, reason: adoptable ? '' : whyNot(vm), ...by };
}

async function explained<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof DriverFailure)) throw error;
    const code = error.reason === 'NotFound' ? 'N3X_NOT_FOUND' : 'N3X_DRIVER';
    throw new N3xError(code, error.message, { details: { reason: error.reason }, cause: error });
  }
}
