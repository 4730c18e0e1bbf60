/** Schemas of the commands with which hosts report about the needs of guests. */

import { z } from 'zod';
import { setupSchema, unmetNeedsSchema } from '../../model/needs/setup.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';

export const NEEDS_COMMANDS = [
  /** Ignored unless the VM is on this host, and that is its origin. Without `setup`, the guest needs nothing of it. */
  z.strictObject({
    type: z.literal('vmSetupSeen'),
    hostId: z.int().min(1),
    name: vmNameSchema,
    uid: z.string().max(128),
    setup: setupSchema.omit({ hostId: true }).optional(),
  }),
  z.strictObject({ type: z.literal('hostNeeds'), hostId: z.int().min(1), unmet: unmetNeedsSchema }),
] as const;

export type NeedsCommand<T extends z.infer<(typeof NEEDS_COMMANDS)[number]>['type']> = Extract<
  z.infer<(typeof NEEDS_COMMANDS)[number]>,
  { type: T }
>;
