/** The OpenTofu resource `n3x_project`. */
import { DEFAULT_PROJECT } from '@n3x/core/model/vm/vm-name';
import type { z } from 'zod';
import { findExported } from './collection.ts';
import { collectionMethods, DECLARED } from './declared.ts';
import type { Resource } from './resource.ts';

const schema = DECLARED.project.omit({ kind: true });
type Settings = z.infer<typeof schema>;

/**
 * Returns `wanted` in the order of `actual`, with new items last. The cluster keeps approvals in its own order, which
 * must not count as drift.
 */
function inOrderOf(actual: readonly string[] = [], wanted: readonly string[] = []): string[] {
  return [...new Set([...actual.filter((one) => wanted.includes(one)), ...wanted])];
}

/** A project. `default` exists before anybody has made it. */
export const PROJECT: Resource<Settings> = {
  kind: 'project',
  schema,
  fixed: ['name'],
  ...collectionMethods<Settings>((_task, settings) => ({ kind: 'project', ...settings })),
  find: async (task) =>
    (await findExported(task, 'project')) ?? (task.id === DEFAULT_PROJECT ? { name: task.id, quotas: {} } : undefined),
  expected: (settings, { approved }) => ({
    ...settings,
    approved: {
      sources: inOrderOf(approved?.sources, settings.approved?.sources),
      networks: inOrderOf(approved?.networks, settings.approved?.networks),
      ...(settings.approved?.images?.length && { images: inOrderOf(approved?.images, settings.approved.images) }),
    },
  }),
  delete: ({ cluster, id }) => cluster.context.call('deleteProject', { params: { name: id } }),
};
