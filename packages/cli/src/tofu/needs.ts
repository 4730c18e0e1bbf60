/**
 * Checks, while a replacement is planned, that the objects which the new one refers to exist. tofu deletes the old
 * object first, so a typo in such a name must already fail the plan.
 */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { catalogueEntry } from '@n3x/core/model/image/image-catalogue';
import { isCatalogueRef } from '@n3x/core/model/image/image-names';
import { DEFAULT_PROJECT, qualifiedName } from '@n3x/core/model/vm/vm-name';
import { type ResourceType, stateKey } from './resource-types.ts';
import { namesOf, type Task } from './resources/resource.ts';
import { matchingPaths, type Values, valueAt } from './values/paths.ts';

const READS = { project: 'getProject', network: 'getNetwork', secret: 'getSecret', image: 'getImage' } as const;

function notReplacedError({ id }: Task, code: N3xError['code'], why: string): N3xError {
  return new N3xError(code, `${id} is not replaced, because ${why}`);
}

/** Rejects unless the named object is usable, or this run plans to create it. */
async function requireObject(task: Task, kind: keyof typeof READS, name: string): Promise<void> {
  if (task.cluster.coming.has(stateKey({ kind }, namesOf(name)))) return;
  const found = await task.cluster.context.call(READS[kind], { params: { name } }).catch((error): undefined => {
    const code = error instanceof N3xError ? error.code : undefined;
    // A caller may be allowed to use an object that it cannot read.
    if (code === ERROR_CODES.forbidden) return;
    if (code !== ERROR_CODES.notFound) throw error;
    throw notReplacedError(
      task,
      code,
      `${kind} ${name} does not exist: correct the name, or refer to the resource that creates it`,
    );
  });
  if (found?.kind === 'image' && found.state !== 'ready' && found.state !== 'pending')
    throw notReplacedError(
      task,
      ERROR_CODES.refused,
      `image ${name} cannot be used: see \`n3xctl image show ${name}\``,
    );
}

/**
 * Rejects if another object has the new name. That object may be deleted in the same run, but tofu does not order the
 * two operations.
 */
async function requireFreeName(type: ResourceType, task: Task, id: string): Promise<void> {
  if (id === task.id || (await type.find({ ...task, id, state: {} })) === undefined) return;
  throw notReplacedError(
    task,
    ERROR_CODES.conflict,
    `${type.kind} ${id} exists already: choose another name, or free this one in an earlier apply`,
  );
}

/**
 * Throws unless the catalogue has this entry. The image need not exist yet, because the cluster fetches it on demand.
 */
function requireCatalogueEntry(task: Task, ref: string): void {
  if (catalogueEntry(ref) !== undefined) return;
  throw notReplacedError(
    task,
    ERROR_CODES.notFound,
    `the catalogue has no image ${ref}: see \`n3xctl image list --catalogue\``,
  );
}

/**
 * Rejects if the name in `config` is taken, or if `config` refers to an object that neither exists nor is planned.
 * Names that tofu does not know yet are not checked.
 */
export async function checkNeeds(type: ResourceType, task: Task, config: Values): Promise<void> {
  const { project = DEFAULT_PROJECT, name: own } = config;
  if (typeof project !== 'string') return;
  if (project !== DEFAULT_PROJECT) await requireObject(task, 'project', project);
  if (typeof own === 'string') await requireFreeName(type, task, qualifiedName(project, own));
  for (const [pattern, kind] of Object.entries(type.needs ?? {})) {
    for (const path of matchingPaths(pattern.split('.'), config, config)) {
      const name = valueAt(config, path);
      if (typeof name !== 'string') continue;
      if (kind === 'image' && isCatalogueRef(name)) requireCatalogueEntry(task, name);
      else await requireObject(task, kind, kind === 'network' ? name : qualifiedName(project, name));
    }
  }
}
