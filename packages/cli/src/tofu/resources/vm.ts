/** The OpenTofu resource `n3x_vm`. */
import type { Declaration } from '@n3x/core/api/collection-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { allocatedTexts } from '@n3x/core/model/network/allocated-texts';
import { mapVolumes, type Volume } from '@n3x/core/model/vm/vm';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { DECLARED, declared, findInProject } from './declared.ts';
import { checkDelete, deleteGuests, FIXED_PARTS, GUEST_ATTRIBUTES, neededParts, waitForGuests } from './guests.ts';
import type { Resource, Task } from './resource.ts';

const schema = DECLARED.vm.omit({ kind: true }).extend(GUEST_ATTRIBUTES);
type Settings = z.infer<typeof schema>;

async function viewOf({ cluster, id }: Task): Promise<VmView | undefined> {
  return (await cluster.vms()).items.find(({ name }) => name === id);
}

function entryOf({ spec: { source } }: Pick<Settings, 'spec'>, volume: string): Volume | undefined {
  return source.kind === 'inline' ? source.volumes.find(({ name }) => name === volume) : undefined;
}

/**
 * Builds the declaration of a VM. Rejects or warns where the settings disagree with its existing volumes in a way that
 * an apply cannot fix.
 */
async function declarationOf(task: Task, settings: Settings): Promise<Declaration> {
  const { id, state } = task;
  const { project: _project, deleteData: _deletes, ...rest } = settings;
  const vm = state['id'] === undefined ? undefined : await viewOf(task);
  if (vm?.protected && state['protected'] === true && !settings.protected) {
    task.warn(`vm ${id} stays protected until you run \`n3xctl vm unprotect ${id}\``);
  }
  const spec = mapVolumes(settings.spec, (volume) => {
    const real = vm?.volumes?.find(({ name }) => name === volume.name);
    if (vm === undefined || real === undefined) return volume;
    // Refuse a size below the actual one. The cluster would accept the volume's original size without shrinking it, so
    // every plan would show this change again.
    if (real.sizeMib > volume.sizeMib) {
      const message = `volume ${real.name} of vm ${id} cannot shrink: set size_mib to at least ${real.sizeMib}`;
      throw new N3xError(ERROR_CODES.refused, message);
    }
    // The same holds for the pool that it began in.
    if (
      volume.pool !== undefined &&
      volume.pool !== real.pool &&
      volume.pool === (entryOf(vm, real.name)?.pool ?? DEFAULT_POOL)
    ) {
      const message = `volume ${real.name} of vm ${id} is in the pool ${real.pool}: set pool to that, or run \`n3xctl volume move ${real.uid} --pool ${volume.pool}\``;
      throw new N3xError(ERROR_CODES.refused, message);
    }
    if (real.sizeMib < volume.sizeMib && entryOf(vm, volume.name)?.sizeMib === volume.sizeMib) {
      task.warn(`volume ${real.name} of vm ${id} grows only by \`n3xctl volume grow ${real.uid} ${volume.sizeMib}M\``);
    }
    if (
      volume.from !== undefined &&
      real.madeFrom?.type === 'backup' &&
      ![real.uid, entryOf(vm, real.name)?.from].includes(volume.from)
    ) {
      const message = `vm ${id} has its restored ${real.name} in volume ${real.uid}, not in ${volume.from}: remove that n3x_volume from the state, and \`tofu import\` it as ${real.uid}`;
      throw new N3xError(ERROR_CODES.refused, message);
    }
    // A restore gives a volume a new uid, which the stored spec does not have.
    return volume.from === real.uid ? { ...volume, from: undefined } : volume;
  });
  return { ...rest, kind: 'vm', name: id, spec };
}

/**
 * Returns what `find` would return for these settings. As in the files of `n3xctl apply`, omitted settings outside the
 * spec keep their actual values.
 */
function expected(settings: Settings, actual: Settings): Settings {
  const spec = mapVolumes(settings.spec, ({ from: _from, ...volume }) => {
    const pool = entryOf(actual, volume.name)?.pool;
    return volume.pool === undefined || volume.pool === (pool ?? DEFAULT_POOL) ? { ...volume, pool } : volume;
  });
  return {
    ...settings,
    spec,
    deleteData: undefined,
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
  fixed: FIXED_PARTS,
  needs: neededParts('spec'),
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
  ...declared(declarationOf, waitForGuests),
  uid: async (task) => (await viewOf(task))?.uid,
  find: (task) => findInProject(task, 'vm'),
  expected,
  checkDelete,
  delete: (task) => deleteGuests(task, 'Vm'),
};
