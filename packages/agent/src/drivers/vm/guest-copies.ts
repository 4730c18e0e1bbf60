/** Gives a guest's units n3x's copies of its credential files and shares of secrets, at each start. */
import { resolve } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { SECRET_NOT_READY } from '@n3x/core/host/vm/secret-blocker';
import type { SecretSource } from '@n3x/core/model/secret/carried';
import { isSecretShare } from '@n3x/core/model/volume/place-role';
import { serves } from '@n3x/core/model/volume/vm-data';
import type { DriverVm } from '@n3x/core/ports/driver';
import { DriverFailure } from '../../base/failure.ts';
import { readGuest } from '../microvm/guest-file.ts';
import type { Layout } from '../microvm/layout.ts';
import { readPlacesRecord } from '../microvm/places-file.ts';
import type { SecretDisks } from '../microvm/secrets-link.ts';
import { readShareSources } from '../microvm/virtiofs.ts';
import type { Supervisor } from './supervise/supervisor.ts';

interface Context {
  readonly layout: Layout;
  readonly secrets?: SecretDisks | undefined;
  readonly supervisor: Supervisor;
}

/** The sources of the installed build. They come from this host's own records, so no other host chooses a mount point. */
async function sourcesOf(layout: Layout, name: string, volumes: DriverVm['volumes'] = []): Promise<SecretSource[]> {
  const { places = [] } = await readPlacesRecord(layout, name);
  const { credentials = [] } = (await readGuest(layout, name)) ?? {};
  const shares = places.filter((one) => isSecretShare(one) && !volumes.some((volume) => serves(volume, one)));
  return [
    ...[...new Set(credentials.map(({ path }) => path))].map((path) => ({ type: 'file' as const, path })),
    ...shares.map(({ path }) => ({ type: 'share' as const, path })),
  ];
}

/** Rejects if a guest from another host needs copies, and this host cannot mount them. A move builds first. */
export async function refuseCopiesWithoutUnits(
  { layout, supervisor }: Context,
  { name, carriedPaths, made }: DriverVm,
): Promise<void> {
  if (made === undefined || carriedPaths === undefined || supervisor.showCopies !== undefined) return;
  if ((await readPlacesRecord(layout, name)).places !== undefined) return;
  const message = `${name} gets its secrets through the units of microvm.nix, which this host lacks: add its host module`;
  throw new DriverFailure(SECRET_NOT_READY, message, true);
}

/** Writes the copies for a start. Rejects with a `DriverFailure`. */
export async function attachCopies(
  { layout, secrets, supervisor }: Context,
  vm: DriverVm,
  runner: string,
): Promise<void> {
  if (supervisor.showCopies === undefined) return;
  try {
    const sources = await sourcesOf(layout, vm.name, vm.volumes);
    const copies = sources.length === 0 ? [] : ((await (await secrets?.())?.writeCopies(vm, sources)) ?? []);
    // virtiofsd opens its shares. The hypervisor opens the credentials, and the shares of 9p.
    const served = copies.length === 0 ? [] : await readShareSources(runner);
    const isServed = ({ path }: SecretSource) => served.some((one) => resolve(one) === path);
    await supervisor.showCopies(vm.name, {
      virtiofsd: copies.filter(isServed),
      hypervisor: copies.filter((one) => !isServed(one)),
    });
  } catch (error) {
    throw new DriverFailure(SECRET_NOT_READY, describeError(error), true);
  }
}

/** Removes the copies of a guest that has stopped. */
export async function detachCopies({ secrets, supervisor }: Context, name: string): Promise<void> {
  if (await supervisor.showCopies?.(name, { virtiofsd: [], hypervisor: [] }))
    await (await secrets?.())?.removeCopies(name);
}
