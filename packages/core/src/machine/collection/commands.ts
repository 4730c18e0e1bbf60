/**
 * The schema of `collectionApply`, the command that carries out the plan of `n3xctl apply`. A plan has one item for
 * each object, and an item is a list of steps, which are ordinary commands.
 */
import { z } from 'zod';
import { assert } from '../../base/assert.ts';
import {
  collectionNameSchema,
  DECLARED_KINDS,
  DECLARED_MAX,
  type DeclaredKind,
} from '../../model/collection/collection.ts';
import { nameSchema } from '../../model/names.ts';
import { VOLUMES_MAX } from '../../model/vm/vm.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { protectionChangesSchema } from '../../model/volume/protection.ts';
import { volumeSizeSchema } from '../../model/volume/volume.ts';
import { BACKUP_COMMANDS } from '../backup/commands.ts';
import { DEVICE_COMMANDS } from '../device/commands.ts';
import { IMAGE_COMMANDS } from '../image/commands.ts';
import { NETWORK_COMMANDS } from '../network/commands.ts';
import { PROJECT_COMMANDS } from '../project/commands.ts';
import { VM_SET_COMMANDS } from '../set/commands.ts';
import { VM_COMMANDS } from '../vm/commands.ts';
import { VOLUME_COMMANDS } from '../volume/commands.ts';

/** The commands that a plan consists of, with the kind of object that each one changes. */
const STEP_KINDS = {
  networkCreate: 'network',
  networkSet: 'network',
  networkDelete: 'network',
  projectCreate: 'project',
  projectSet: 'project',
  projectDelete: 'project',
  backupTargetAdd: 'backuptarget',
  backupTargetRemove: 'backuptarget',
  backupScheduleAdd: 'backupschedule',
  backupScheduleSet: 'backupschedule',
  backupScheduleRemove: 'backupschedule',
  imageCreate: 'image',
  imageDelete: 'image',
  devicePut: 'device',
  deviceDelete: 'device',
  vmProtect: 'vm',
  vmCreate: 'vm',
  volumeCreate: 'vm',
  vmUpdate: 'vm',
  vmSetPower: 'vm',
  vmDelete: 'vm',
  vmSetCreate: 'vmset',
  vmSetUpdate: 'vmset',
  vmSetScale: 'vmset',
  vmSetRun: 'vmset',
  vmSetDelete: 'vmset',
} as const satisfies Record<string, DeclaredKind>;

const SCHEMAS = [
  ...NETWORK_COMMANDS,
  ...PROJECT_COMMANDS,
  ...BACKUP_COMMANDS,
  ...IMAGE_COMMANDS,
  ...DEVICE_COMMANDS,
  ...VM_COMMANDS,
  ...VM_SET_COMMANDS,
  ...VOLUME_COMMANDS,
];
type StepSchema = Extract<(typeof SCHEMAS)[number], { shape: { type: { value: keyof typeof STEP_KINDS } } }>;

const [first, ...others] = SCHEMAS.filter((schema): schema is StepSchema => schema.shape.type.value in STEP_KINDS);
assert(first !== undefined, 'there are steps');

/** One command within a plan. */
export type Step = z.infer<StepSchema>;

/** Maximum steps of one object, apart from its new volumes. */
const STEPS_MAX = 4;

const stepSchema = z.discriminatedUnion('type', [first, ...others]);

const volumeChangeSchema = z.strictObject({
  name: nameSchema,
  sizeMib: volumeSizeSchema.optional(),
  settings: protectionChangesSchema.optional(),
});
/** A new size or new settings for one volume of a VM. */
export type VolumeChange = z.infer<typeof volumeChangeSchema>;

const itemSchema = z
  .strictObject({
    kind: z.enum(DECLARED_KINDS),
    name: vmNameSchema,
    steps: z.array(stepSchema).max(STEPS_MAX + VOLUMES_MAX),
    /** Changes to the volumes of a VM. They are applied after the steps. */
    volumes: z.array(volumeChangeSchema).max(VOLUMES_MAX).optional(),
    /** Whether the object belongs to the collection afterwards. If not, it keeps its owner. */
    owns: z.boolean(),
  })
  .refine(
    ({ kind, name, steps }) => steps.every((step) => step.name === name && STEP_KINDS[step.type] === kind),
    'a step must change the object of its item',
  );
/** The part of a plan that is about one object. */
export type Item = z.infer<typeof itemSchema>;

/** Commands about collections. */
export const COLLECTION_COMMANDS = [
  /** Applies all steps in order, or none of them. */
  z.strictObject({
    type: z.literal('collectionApply'),
    name: collectionNameSchema,
    /** Hash of the user's request. A retry has the same one, even if its plan differs. */
    request: z.int(),
    /** A hash of the objects that the plan relies on, from `baseOf`. The command is refused if they have changed. */
    base: z.int(),
    /** The declared objects, and the objects to prune. */
    items: z.array(itemSchema).max(2 * DECLARED_MAX),
  }),
] as const;

/** The command that carries out a plan. */
export type CollectionApply = z.infer<(typeof COLLECTION_COMMANDS)[number]>;

/** All steps of a plan. */
export function stepsOf({ items }: CollectionApply): Step[] {
  return items.flatMap(({ steps }) => steps);
}
