/** tofu deletes the old object of a replacement first. So a typo in a name that the new one needs must fail the plan. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { isCatalogueRef } from '@n3x/core/model/image-names';
import { DEFAULT_PROJECT, qualifiedName } from '@n3x/core/model/vm-name';
import { type ResourceType, stateKey } from './resource-types.ts';
import { namesOf, type Task } from './resources/resource.ts';
import { pathsLike, type Values, valueAt } from './values/paths.ts';

const READS = { project: 'getProject', network: 'getNetwork', secret: 'getSecret', image: 'getImage' } as const;

async function need({ cluster, id }: Task, kind: keyof typeof READS, name: string): Promise<void> {
  if (cluster.coming.has(stateKey({ kind }, namesOf(name)))) return;
  await cluster.context.call(READS[kind], { params: { name } }).catch((error) => {
    const code = error instanceof N3xError ? error.code : undefined;
    // A caller may use what it cannot read.
    if (code === ERROR_CODES.forbidden) return;
    if (code !== ERROR_CODES.notFound) throw error;
    const wayOut = 'correct the name, or refer to the resource that creates it';
    throw new N3xError(code, `${id} is not replaced, because ${kind} ${name} does not exist: ${wayOut}`);
  });
}

/** Rejects if `config` names an object that neither exists nor is planned. Unknown names pass. */
export async function checkNeeds(type: ResourceType, task: Task, config: Values): Promise<void> {
  const { project = DEFAULT_PROJECT } = config;
  if (typeof project !== 'string') return;
  if (project !== DEFAULT_PROJECT) await need(task, 'project', project);
  for (const [pattern, kind] of Object.entries(type.needs ?? {})) {
    for (const path of pathsLike(pattern.split('.'), config, config)) {
      const name = valueAt(config, path);
      // The cluster fetches an image of the catalogue on demand.
      if (typeof name !== 'string' || (kind === 'image' && isCatalogueRef(name))) continue;
      await need(task, kind, kind === 'network' ? name : qualifiedName(project, name));
    }
  }
}
