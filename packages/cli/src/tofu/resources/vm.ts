/** The OpenTofu resource `n3x_vm`. */
import type { Declaration } from '@n3x/core/api/collection-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { allocatedTexts } from '@n3x/core/model/network/allocated-texts';
import { mapVolumes, type Volume } from '@n3x/core/model/vm/vm';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { collectionMethods, DECLARED, findInProject } from './declared.ts';
import { checkDelete, deleteGuests, FIXED_PATHS, GUEST_ATTRIBUTES, referencePaths, waitForGuests } from './guests.ts';
import type { Resource, Task } from './resource.ts';

const schema = DECLARED.vm.omit({ kind: true }).extend(GUEST_ATTRIBUTES);
type Settings = z.infer<typeof schema>;

async function viewOf({ cluster, id }: Task): Promise<VmView | undefined> {
  return (await cluster.vms()).items.find(({ name }) => name === id);
}

function specVolume({ spec: { source } }: Pick<Settings, 'spec'>, volume: string): Volume | undefined {
  return source.kind === 'inline' ? source.volumes.find(({ name }) => name === volume) : undefined;
}

/**
 * Builds the declaration of a VM. Rejects or warns where the settings disagree with its existing volumes in a way that
 * an apply cannot fix.
 */
async function declarationOf(task: Task, settings: Settings): Promise<Declaration> {
  const { id, state } = task;
  const { project: _project, deleteData: _deletes, accept: _accept, ...rest } = settings;
  const vm = state['id'] === undefined ? undefined : await viewOf(task);
  if (vm?.protected && state['protected'] === true && !settings.protected) {
    task.warn(`vm ${id} stays protected until you run \`n3xctl vm unprotect ${id}\``);
  }
  const spec = mapVolumes(settings.spec, (volume) => {
    const actualVolume = vm?.volumes?.find(({ name }) => name === volume.name);
    if (vm === undefined || actualVolume === undefined) return volume;
    // Refuse a size below the actual one. The cluster would accept the volume's original size without shrinking it, so
    // every plan would show this change again.
    if (actualVolume.sizeMib > volume.sizeMib) {
      const message = `volume ${actualVolume.name} of vm ${id} cannot shrink: set size_mib to at least ${actualVolume.sizeMib}`;
      throw new N3xError(ERROR_CODES.refused, message);
    }
    // Likewise refuse the pool in the stored spec if the volume has since moved to another pool. An apply would not
    // move it back.
    if (
      volume.pool !== undefined &&
      volume.pool !== actualVolume.pool &&
      volume.pool === (specVolume(vm, actualVolume.name)?.pool ?? DEFAULT_POOL)
    ) {
      const message = `volume ${actualVolume.name} of vm ${id} is in the pool ${actualVolume.pool}: set pool to that, or run \`n3xctl volume move ${actualVolume.uid} --pool ${volume.pool}\``;
      throw new N3xError(ERROR_CODES.refused, message);
    }
    // If the stored spec already has the larger size, an apply sees no change and does not grow the volume.
    if (actualVolume.sizeMib < volume.sizeMib && specVolume(vm, volume.name)?.sizeMib === volume.sizeMib) {
      task.warn(
        `volume ${actualVolume.name} of vm ${id} grows only by \`n3xctl volume grow ${actualVolume.uid} ${volume.sizeMib}M\``,
      );
    }
    // After a restore from a backup, `from` must name the restored volume, or the one that the stored spec names.
    if (
      volume.from !== undefined &&
      actualVolume.madeFrom?.type === 'backup' &&
      ![actualVolume.uid, specVolume(vm, actualVolume.name)?.from].includes(volume.from)
    ) {
      const message = `vm ${id} has its restored ${actualVolume.name} in volume ${actualVolume.uid}, not in ${volume.from}: remove that n3x_volume from the state, and \`tofu import\` it as ${actualVolume.uid}`;
      throw new N3xError(ERROR_CODES.refused, message);
    }
    // A restore gives a volume a new uid, which the stored spec does not have.
    return volume.from === actualVolume.uid ? { ...volume, from: undefined } : volume;
  });
  return { ...rest, kind: 'vm', name: id, spec };
}

/**
 * Returns what `find` would return for these settings. As in the files of `n3xctl apply`, omitted settings outside the
 * spec keep their actual values.
 */
function expected(settings: Settings, actual: Settings): Settings {
  // Ignore `from`, and use the actual spec's spelling of the pool if the settings name no pool or the same one.
  const spec = mapVolumes(settings.spec, ({ from: _from, ...volume }) => {
    const pool = specVolume(actual, volume.name)?.pool;
    return volume.pool === undefined || volume.pool === (pool ?? DEFAULT_POOL) ? { ...volume, pool } : volume;
  });
  return {
    ...settings,
    spec,
    deleteData: undefined,
    accept: undefined,
    atNextStart: undefined,
    power: settings.power ?? actual.power,
    protected: settings.protected ?? actual.protected,
    volumes: { ...actual.volumes, ...settings.volumes },
  };
}

/** A VM. Its host and its phase are not attributes, so a migration or a crash does not count as drift. */
export const VM: Resource<Settings> = {
  kind: 'vm',
  schema,
  fixed: FIXED_PATHS,
  needs: referencePaths('spec'),
  outputs: {
    schemas: { addresses: z.array(z.string()) },
    renewed: ['network', 'ipv4', 'ipv6'].flatMap((field) =>
      ['interfaces', 'networks'].map((list) => `spec.source.${list}.*.${field}`),
    ),
    async read(task) {
      const vm = await viewOf(task);
      const leased = (vm?.seenAddresses ?? []).flatMap((one) => one.leased ?? []);
      return { addresses: [...allocatedTexts(vm?.allocation.addresses), ...leased] };
    },
  },
  ...collectionMethods(declarationOf, waitForGuests),
  uid: async (task) => (await viewOf(task))?.uid,
  find: (task) => findInProject(task, 'vm'),
  expected,
  checkDelete,
  delete: (task) => deleteGuests(task, 'Vm'),
};
