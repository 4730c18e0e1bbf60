/**
 * Collections. A collection is the group of objects that one set of files declares. Each object records the collection
 * that it belongs to.
 */
import { z } from 'zod';
import { vmNameSchema } from '../vm/vm-name.ts';

/** The kinds that files can declare. An object can depend only on the kinds before its own. */
export const DECLARED_KINDS = [
  'network',
  'project',
  'backuptarget',
  'backupschedule',
  'image',
  'device',
  'vm',
  'vmset',
] as const;
/** A kind that files can declare. */
export type DeclaredKind = (typeof DECLARED_KINDS)[number];

/** Whether an export lists this kind in `items`. The others are in `more`. */
export function isOriginalKind(kind: unknown): boolean {
  return kind === 'network' || kind === 'project' || kind === 'vm' || kind === 'vmset';
}

/** Maximum number of objects in the files of one collection. */
export const DECLARED_MAX = 1000;

/** Name of a collection. Each project has its own names, as for VMs. */
export const collectionNameSchema = vmNameSchema;

/** The collection that an object belongs to. */
export const collectionMarkSchema = z.strictObject({
  name: collectionNameSchema,
  /**
   * Hash of the object's settings after the last `n3xctl apply`. If the settings now hash differently, someone has
   * changed them since.
   */
  digest: z.int(),
});
