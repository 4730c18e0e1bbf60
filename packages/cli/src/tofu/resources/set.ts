/** The OpenTofu resource `n3x_vm_set`. */
import type { z } from 'zod';
import { collectionMethods, DECLARED, findInProject } from './declared.ts';
import { checkDelete, deleteGuests, FIXED_PATHS, GUEST_ATTRIBUTES, referencePaths, waitForGuests } from './guests.ts';
import type { Resource } from './resource.ts';

const schema = DECLARED.set.omit({ kind: true }).extend(GUEST_ATTRIBUTES);
type Settings = z.infer<typeof schema>;

/** A set of VMs. */
export const SET: Resource<Settings> = {
  kind: 'vmset',
  schema,
  fixed: FIXED_PATHS,
  needs: referencePaths('template'),
  ...collectionMethods<Settings>(
    ({ id }, { project: _project, deleteData: _deletes, accept: _accept, ...rest }) => ({
      ...rest,
      kind: 'vmset',
      name: id,
    }),
    waitForGuests,
  ),
  uid: async ({ cluster, id }) => (await cluster.sets()).items.find(({ name }) => name === id)?.uid,
  find: (task) => findInProject(task, 'vmset'),
  expected: (settings, actual) => ({
    ...settings,
    deleteData: undefined,
    accept: undefined,
    power: settings.power ?? actual.power,
  }),
  checkDelete,
  delete: (task) => deleteGuests(task, 'Set'),
};
