/** `n3x_image`. */
import { shownSource } from '@n3x/core/model/image';
import type { z } from 'zod';
import { waitUntilReady } from '../../wait/image-wait.ts';
import { DECLARED, declared, findInProject } from './declared.ts';
import { IN_PROJECT, type Resource } from './resource.ts';

const schema = DECLARED.image.omit({ kind: true }).extend(IN_PROJECT);
type Settings = z.infer<typeof schema>;

/** An image. It never changes, and the cluster forgets the credentials of its URL. */
export const IMAGE: Resource<Settings> = {
  kind: 'image',
  schema,
  fixed: ['name', 'project', 'source.*', 'format', 'system', 'spares'],
  ...declared<Settings>(
    ({ id }, { project: _project, ...rest }) => ({ ...rest, kind: 'image', name: id }),
    async ({ cluster: { context }, id }) =>
      waitUntilReady(context, await context.call('getImage', { params: { name: id } })),
  ),
  find: (task) => findInProject(task, 'image'),
  expected: (settings) => ({ ...settings, source: shownSource(settings.source) }),
  delete: ({ cluster, id }) => cluster.context.call('deleteImage', { params: { name: id } }),
};
