/** The OpenTofu resource `n3x_image`. */
import { shownSource } from '@n3x/core/model/image/image';
import type { z } from 'zod';
import { waitForImage } from '../../wait/image-wait.ts';
import { WrongAttribute } from '../values/check.ts';
import { valueAt } from '../values/paths.ts';
import { collectionMethods, DECLARED, findInProject } from './declared.ts';
import { IN_PROJECT, type Resource } from './resource.ts';

const schema = DECLARED.image.omit({ kind: true }).extend(IN_PROJECT);
type Settings = z.infer<typeof schema>;

/** An image. It never changes, and the cluster forgets the credentials of its URL. */
export const IMAGE: Resource<Settings> = {
  kind: 'image',
  schema,
  fixed: ['name', 'project', 'source.*', 'format', 'system', 'spares'],
  ...collectionMethods<Settings>(
    ({ id }, { project: _project, ...rest }) => ({ ...rest, kind: 'image', name: id }),
    ({ cluster: { context }, id }) =>
      async () =>
        waitForImage(context, await context.call('getImage', { params: { name: id } })),
  ),
  checkNew(config) {
    const path = ['source', 'type'];
    const type = valueAt(config, path);
    if (type !== 'upload' && type !== 'vm') return;
    const limitation = type === 'vm' ? 'copies no disk' : 'uploads nothing';
    throw new WrongAttribute(
      path,
      `source.type: the provider ${limitation}: run \`n3xctl image create\`, and import the image`,
    );
  },
  uid: async ({ cluster, id }) => (await cluster.images()).items.find(({ name }) => name === id)?.id,
  find: (task) => findInProject(task, 'image'),
  expected: (settings) => ({ ...settings, source: shownSource(settings.source) }),
  delete: ({ cluster, id }) => cluster.context.call('deleteImage', { params: { name: id } }),
};
