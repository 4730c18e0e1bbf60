/**
 * The OpenTofu resource `n3x_volume`. It tracks a line: the history of a volume, which continues under a new uid when a
 * restore or a failover replaces the volume.
 */

import { VOLUME_ROUTES, type VolumeView } from '@n3x/core/api/volume-routes';
import { assert } from '@n3x/core/base/assert';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { DEFAULT_POOL, holdsFiles, lineOf } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { waitForVolumeWork } from '../../wait/volume-wait.ts';
import { existsAlready, IN_PROJECT, type Resource, showNotes, type Task, type Written } from './resource.ts';

const schema = VOLUME_ROUTES.createDetachedVolume.body.extend({ ...IN_PROJECT, deleteData: z.boolean().optional() });
type Settings = z.infer<typeof schema>;

/**
 * Returns the current volume of the resource's line, or of the later line that `vm recreate-volumes` began. The
 * resource follows these replacements, so that no VM gets the old data.
 */
async function viewOf({ cluster, id, state }: Task): Promise<VolumeView | undefined> {
  const all = (await cluster.volumes()).items.filter((one) => one.state !== 'deleting');
  const newestOf = (line: unknown): VolumeView | undefined => {
    const volume = all.find((one) => lineOf(one) === line && !one.replaced);
    return volume?.recreatedAs === undefined ? volume : (newestOf(volume.recreatedAs) ?? volume);
  };
  return newestOf(state['line']) ?? all.find(({ uid }) => uid === id);
}

async function find(task: Task): Promise<Settings | undefined> {
  const volume = await viewOf(task);
  if (volume === undefined) return undefined;
  const { name, sizeMib, fsType, pool, vm, formerVm } = volume;
  if (holdsFiles(fsType))
    throw new N3xError(ERROR_CODES.refused, `volume ${name} holds a share, which its guest's configuration declares`);
  return { name, project: projectOf(vm ?? formerVm ?? ''), sizeMib, fsType, pool };
}

/**
 * Returns what `find` would return for these settings. A VM renames the volume and takes it to other hosts, so `name`
 * and `host` apply only at creation.
 */
function expected({ project, sizeMib, fsType, pool = DEFAULT_POOL }: Settings, { name }: Settings): Settings {
  return { name, project, sizeMib, fsType, pool };
}

/** Whether the volume must grow. Rejects for any other change, because a replacement would be empty. */
async function mustGrow(task: Task, settings: Settings): Promise<boolean> {
  const actual = await find(task);
  if (actual === undefined) throw new N3xError(ERROR_CODES.notFound, `volume ${task.id} is gone: plan again`);
  const { project, fsType, pool, sizeMib } = actual;
  const wanted = expected(settings, actual);
  if (wanted.project === project && wanted.fsType === fsType && wanted.pool === pool && wanted.sizeMib >= sizeMib) {
    return wanted.sizeMib > sizeMib;
  }
  const currentSettings = `project = "${project}", fs_type = "${fsType}", pool = "${pool}" and at least size_mib = ${sizeMib}`;
  const moveHint =
    wanted.pool === pool ? '' : `. \`n3xctl volume move ${task.id} --pool ${wanted.pool}\` changes its pool`;
  throw new N3xError(
    ERROR_CODES.refused,
    `volume ${task.id} can only grow: keep ${currentSettings}, or add another volume${moveHint}`,
  );
}

async function create({ cluster, id: name }: Task, { sizeMib, fsType, pool, host }: Settings): Promise<Written> {
  const body = { name, sizeMib, fsType, pool, host };
  const { volume, changed } = await cluster.context.call('createDetachedVolume', { body });
  assert(volume !== null, 'a new volume exists');
  const id = volume.uid;
  if (!changed) throw existsAlready('volume', id);
  cluster.clearCache();
  return { id, finish: () => waitForVolumeWork(cluster.context, 'restoring', id, cluster.deadline(), 'created') };
}

async function grow(task: Task, settings: Settings): Promise<Written> {
  const { cluster, id } = task;
  if (await mustGrow(task, settings)) {
    const answer = await cluster.context.call('growVolume', {
      params: { ref: id },
      body: { sizeMib: settings.sizeMib },
    });
    showNotes(task, `volume ${id}`, answer);
    cluster.clearCache();
  }
  return { finish: () => waitForVolumeWork(cluster.context, 'growing', id, cluster.deadline()) };
}

/** A volume that is created without a VM. Its id is its uid. */
export const VOLUME: Resource<Settings> = {
  kind: 'volume',
  schema,
  fixed: [],
  outputs: {
    schemas: { line: z.string() },
    async read(task) {
      const volume = await viewOf(task);
      return volume === undefined ? {} : { id: volume.uid, line: lineOf(volume) };
    },
  },
  find,
  expected,
  async preview(task, settings) {
    await mustGrow(task, settings);
    const isAsBefore = settings.name === task.state['name'] && settings.host === task.state['host'];
    return { isRefused: false, notes: isAsBefore ? [] : ['name and host count only for a new volume'] };
  },
  write: (task, settings, isNew) => (isNew ? create : grow)(task, settings),
  async checkDelete({ id, state, warn }) {
    const kept = `is kept in the cluster: \`n3xctl volume delete ${id}\` deletes it`;
    warn(`volume ${id} ${state['deleteData'] === true ? 'is deleted with its data' : kept}`);
  },
  async delete({ cluster, id, state }) {
    if (state['deleteData'] !== true) return;
    await cluster.context.call('deleteVolume', { params: { ref: id } });
    // Poll the list, because a key that is limited to one project may not ask for a uid that does not exist.
    await cluster.until({ what: `volume ${id} to be gone`, show: `n3xctl volume show ${id}` }, async () =>
      (await cluster.context.call('listVolumes')).items.every(({ uid }) => uid !== id),
    );
  },
};
