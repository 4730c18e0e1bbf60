/** Shared code of the resources that `n3xctl apply` can also declare. */
import { type Declaration, declarationSchema, type PlanView } from '@n3x/core/api/collection-routes';
import { declare, findExported, preview } from './collection.ts';
import { type Named, namesOf, type Resource, type Task, type Written } from './resource.ts';

/** The two skipped kinds of declaration are not needed here. */
const [network, project, , , schedule, image, vm, set] = declarationSchema.options;

/** The schemas of the declarations. */
export const DECLARED = { network, project, schedule, image, vm, set };

/**
 * Builds a resource's `preview` and `write`, which go through a collection. `wait` returns the function that waits for
 * the hosts, if a change needs one.
 */
export function collectionMethods<T extends Named>(
  declarationOf: (task: Task, settings: T) => Declaration | Promise<Declaration>,
  wait?: (task: Task, settings: T, plan: PlanView) => Written['finish'],
): Required<Pick<Resource<T>, 'preview' | 'write'>> {
  return {
    preview: async (task, settings) => preview(task, await declarationOf(task, settings)),
    async write(task, settings, isNew) {
      const plan = await declare(task, await declarationOf(task, settings), isNew, settings.accept);
      return { finish: wait?.(task, settings, plan) };
    },
  };
}

/** Finds an object of a project. */
export async function findInProject<Kind extends Declaration['kind']>(task: Task, kind: Kind) {
  const found = await findExported(task, kind);
  return found === undefined ? undefined : { ...found, ...namesOf(task.id) };
}
