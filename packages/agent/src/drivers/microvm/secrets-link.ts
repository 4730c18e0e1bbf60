/** Manages the link from a VM's state directory to the disk with its secrets. The runner names only the link. */

import { describeError } from '@n3x/core/base/errors';
import { SECRETS_DISK } from '@n3x/core/guest/secrets';
import { SECRET_NOT_READY } from '@n3x/core/host/vm/secret-blocker';
import type { DriverVm } from '@n3x/core/ports/driver';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { discard, replaceLink } from '../../base/guarded-files.ts';
import type { Keyring } from '../../secrets/keyring.ts';
import type { Layout } from './layout.ts';

/** Returns this host's store of disks and copies with secrets. Undefined while the host belongs to no cluster. */
export type SecretDisks = () => Promise<
  Pick<Keyring, 'writeDisk' | 'removeDisk' | 'writeCopies' | 'removeCopies'> | undefined
>;

interface Context {
  readonly layout: Layout;
  readonly secrets?: SecretDisks | undefined;
}

/** Removes the disk and its link, if the VM has them. */
export async function detachSecrets({ layout, secrets }: Context, name: string): Promise<void> {
  const link = layout.path(name, SECRETS_DISK);
  if (await exists(link)) await (await secrets?.())?.removeDisk(name);
  await discard(link);
}

/** Prepares the disk for a start, if the VM has secrets. Rejects with a `DriverFailure`. */
export async function attachSecrets(context: Context, vm: DriverVm): Promise<void> {
  await detachSecrets(context, vm.name);
  if (vm.spec.secrets === undefined) return;
  const disks = await context.secrets?.();
  if (disks === undefined) throw new DriverFailure(SECRET_NOT_READY, 'this host belongs to no cluster', true);
  const disk = await disks.writeDisk(vm).catch((error: unknown) => {
    throw new DriverFailure(SECRET_NOT_READY, describeError(error), true);
  });
  await replaceLink(context.layout.path(vm.name, SECRETS_DISK), disk);
}
