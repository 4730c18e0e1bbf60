/** tofu deletes the old object of a replacement first. So a typo in a name that the new one needs must fail the plan. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { catalogueEntry } from '@n3x/core/model/image/image-catalogue';
import { isCatalogueRef } from '@n3x/core/model/image/image-names';
import { DEFAULT_PROJECT, qualifiedName } from '@n3x/core/model/vm/vm-name';
import { type ResourceType, stateKey } from './resource-types.ts';
import { namesOf, type Task } from './resources/resource.ts';
import { pathsLike, type Values, valueAt } from './values/paths.ts';

const READS = { project: 'getProject', network: 'getNetwork', secret: 'getSecret', image: 'getImage' } as const;

function refusal({ id }: Task, code: N3xError['code'], why: string): N3xError {
  return new N3xError(code, `${id} is not replaced, because ${why}`);
}

async function need(task: Task, kind: keyof typeof READS, name: string): Promise<void> {
  if (task.cluster.coming.has(stateKey({ kind }, namesOf(name)))) return;
  const found = await task.cluster.context.call(READS[kind], { params: { name } }).catch((error): undefined => {
    const code = error instanceof N3xError ? error.code : undefined;
    // A caller may use what it cannot read.
    if (code === ERROR_CODES.forbidden) return;
    if (code !== ERROR_CODES.notFound) throw error;
    throw refusal(
      task,
      code,
      `${kind} ${name} does not exist: correct the name, or refer to the resource that creates it`,
    );
  });
  if (found?.kind === 'image' && found.state !== 'ready' && found.state !== 'pending')
    throw refusal(task, ERROR_CODES.refused, `image ${name} cannot be used: see \`n3xctl image show ${name}\``);
}

/** Its holder may belong to this run and be about to go. But tofu keeps no order between the two. */
async function needFreeName(type: ResourceType, task: Task, id: string): Promise<void> {
  if (id === task.id || (await type.find({ ...task, id, state: {} })) === undefined) return;
  throw refusal(
    task,
    ERROR_CODES.conflict,
    `${type.kind} ${id} exists already: choose another name, or free this one in an earlier apply`,
  );
}

/** The cluster fetches an entry of the catalogue on demand. */
function needEntry(task: Task, ref: string): void {
  if (catalogueEntry(ref) !== undefined) return;
  throw refusal(task, ERROR_CODES.notFound, `the catalogue has no image ${ref}: see \`n3xctl image list --catalogue\``);
}

/** Rejects if `config` has a taken name, or names an object that neither exists nor is planned. Unknown names pass. */
export async function checkNeeds(type: ResourceType, task: Task, config: Values): Promise<void> {
  const { project = DEFAULT_PROJECT, name: own } = config;
  if (typeof project !== 'string') return;
  if (project !== DEFAULT_PROJECT) await need(task, 'project', project);
  if (typeof own === 'string') await needFreeName(type, task, qualifiedName(project, own));
  for (const [pattern, kind] of Object.entries(type.needs ?? {})) {
    for (const path of pathsLike(pattern.split('.'), config, config)) {
      const name = valueAt(config, path);
      if (typeof name !== 'string') continue;
      if (kind === 'image' && isCatalogueRef(name)) needEntry(task, name);
      else await need(task, kind, kind === 'network' ? name : qualifiedName(project, name));
    }
  }
}
