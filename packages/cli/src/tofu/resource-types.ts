/** The table of the provider's resource types, each with the attributes that tofu sees. */

import { normalized } from '@n3x/core/api/normalize';
import { DEFAULT_PROJECT } from '@n3x/core/model/vm/vm-name';
import { z } from 'zod';
import { BACKUP_TARGET } from './resources/backup-target.ts';
import { IMAGE } from './resources/image.ts';
import { NETWORK } from './resources/network.ts';
import { PROJECT } from './resources/project.ts';
import type { Named, Resource } from './resources/resource.ts';
import { SCHEDULE } from './resources/schedule.ts';
import { SECRET } from './resources/secret.ts';
import { SET } from './resources/set.ts';
import { VM } from './resources/vm.ts';
import { VOLUME } from './resources/volume.ts';
import { toInput } from './values/convert.ts';
import type { Values } from './values/paths.ts';
import { fieldsOf, type ObjectShape } from './values/shape.ts';

/** A resource with all its attributes. */
export interface ResourceType extends Resource {
  readonly shape: ObjectShape;
}

function withShape(resource: Resource): ResourceType {
  const ids = { id: z.string(), clusterId: z.string(), ...(resource.uid && { uid: z.string() }) };
  const computed = fieldsOf({ ...ids, ...resource.outputs?.schemas }, 'computed');
  return { ...resource, shape: { type: 'object', fields: [...fieldsOf(resource.schema.shape), ...computed] } };
}

/** The types, by their names in tofu. */
export const RESOURCE_TYPES: ReadonlyMap<string, ResourceType> = new Map([
  ['n3x_vm', withShape(VM)],
  ['n3x_vm_set', withShape(SET)],
  ['n3x_image', withShape(IMAGE)],
  ['n3x_network', withShape(NETWORK)],
  ['n3x_volume', withShape(VOLUME)],
  ['n3x_project', withShape(PROJECT)],
  ['n3x_secret', withShape(SECRET)],
  ['n3x_backup_target', withShape(BACKUP_TARGET)],
  ['n3x_backup_schedule', withShape(SCHEDULE)],
]);

/** The key of a state or a configuration in `Cluster.states`. */
export function stateKey({ kind }: Pick<ResourceType, 'kind'>, { project = DEFAULT_PROJECT, name }: Values): string {
  return [kind, project, name].map(String).join(' ');
}

/** The settings in a state or a configuration, with their defaults; undefined if the schema refuses them. */
export function settingsIn({ schema, shape }: ResourceType, values: unknown): Named | undefined {
  return schema.safeParse(normalized(toInput(shape, values))).data;
}
