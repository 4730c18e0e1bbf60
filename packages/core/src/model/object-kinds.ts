/**
 * The kinds of replicated objects. To add a kind, add a line here: its objects are then stored and replicated, clients
 * can watch them, and events can refer to them.
 */

import type { z } from 'zod';
import { backupJobSchema } from './backup/backup-job.ts';
import { backupScheduleSchema } from './backup/backup-schedule.ts';
import { backupTargetSchema } from './backup/backup-target.ts';
import { channelSchema } from './channel/channel.ts';
import { clusterSchema, tokenSchema } from './cluster/cluster.ts';
import { deviceSchema } from './device/device.ts';
import { followSchema } from './follow/follow.ts';
import { hostSchema } from './host/host.ts';
import { imageSchema } from './image/image.ts';
import { lockSchema } from './lock/lock.ts';
import { mirrorSchema } from './mirror/mirror.ts';
import { bootImageSchema } from './netboot/boot-image.ts';
import { installSchema } from './netboot/install.ts';
import { networkSchema } from './network/network.ts';
import { projectSchema } from './project/project.ts';
import { rolloutSchema } from './rollout/rollout.ts';
import { rolloutHostName, rolloutHostSchema } from './rollout/rollout-host.ts';
import { secretSchema } from './secret/secret.ts';
import { vmSetSchema } from './set/vm-set.ts';
import { snapshotSchema } from './snapshot/snapshot.ts';
import { keySchema, policySchema, userSchema } from './user/user.ts';
import { vmSchema } from './vm/vm.ts';
import { storedVolumeSchema } from './volume/volume.ts';

export interface ObjectKind<Schema extends z.ZodType> {
  readonly schema: Schema;
  /** The object's name, which is unique within its kind. */
  nameOf(object: z.infer<Schema>): string;
  /** Set if each object belongs to a project, and is named like a VM: `PROJECT.NAME`. */
  readonly inProject?: true;
}

function namedKind<Schema extends z.ZodType<{ name: string }>>(schema: Schema): ObjectKind<Schema> {
  return { schema, nameOf: ({ name }) => name };
}

function projectKind<Schema extends z.ZodType<{ name: string }>>(schema: Schema): ObjectKind<Schema> {
  return { ...namedKind(schema), inProject: true };
}

/** Every kind except events, which are about the others. */
export const OBJECT_KINDS = {
  cluster: namedKind(clusterSchema),
  host: namedKind(hostSchema),
  vm: projectKind(vmSchema),
  vmset: projectKind(vmSetSchema),
  secret: projectKind(secretSchema),
  image: projectKind(imageSchema),
  backup: projectKind(backupJobSchema),
  backupschedule: projectKind(backupScheduleSchema),
  backuptarget: namedKind(backupTargetSchema),
  channel: namedKind(channelSchema),
  device: namedKind(deviceSchema),
  follow: namedKind(followSchema),
  install: namedKind(installSchema),
  bootimage: namedKind(bootImageSchema),
  token: { schema: tokenSchema, nameOf: ({ id }) => id } satisfies ObjectKind<typeof tokenSchema>,
  user: namedKind(userSchema),
  key: { schema: keySchema, nameOf: ({ id }) => id } satisfies ObjectKind<typeof keySchema>,
  policy: namedKind(policySchema),
  lock: namedKind(lockSchema),
  mirror: namedKind(mirrorSchema),
  network: namedKind(networkSchema),
  project: namedKind(projectSchema),
  rollout: namedKind(rolloutSchema),
  rollouthost: { schema: rolloutHostSchema, nameOf: rolloutHostName } satisfies ObjectKind<typeof rolloutHostSchema>,
  snapshot: { schema: snapshotSchema, nameOf: ({ id }) => id } satisfies ObjectKind<typeof snapshotSchema>,
  volume: { schema: storedVolumeSchema, nameOf: ({ uid }) => uid } satisfies ObjectKind<typeof storedVolumeSchema>,
} as const;

type Kinds = typeof OBJECT_KINDS;

/** The kinds that an event may be about: its "subjects". */
export type SubjectKind = keyof Kinds;
/** Objects by kind. */
export type Subjects = { [K in SubjectKind]: z.infer<Kinds[K]['schema']> };

/** The names of all kinds except events. */
// Object.keys returns string[], but these are exactly the keys above.
export const SUBJECT_KINDS = Object.keys(OBJECT_KINDS) as [SubjectKind, ...SubjectKind[]];
