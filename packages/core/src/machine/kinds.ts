/** Every kind that the state machine has rules for. To add one, add a line here and one in `model/object-kinds.ts`. */
import { BACKUP } from './backup/kind.ts';
import { CHANNEL } from './channel/kind.ts';
import { CLUSTER } from './cluster/kind.ts';
import { COLLECTION } from './collection/kind.ts';
import { DEPLOY } from './deploy/kind.ts';
import { DEVICE } from './device/kind.ts';
import { FOLLOW } from './follow/kind.ts';
import { HOST } from './host/kind.ts';
import { IMAGE } from './image/kind.ts';
import { LOCK } from './lock/kind.ts';
import { MERGE } from './merge/kind.ts';
import { MIRROR } from './mirror/kind.ts';
import { NEEDS } from './needs/kind.ts';
import { NETBOOT_KIND } from './netboot/kind.ts';
import { NETWORK } from './network/kind.ts';
import { PROJECT } from './project/kind.ts';
import { ROLLOUT } from './rollout/kind.ts';
import { SECRET } from './secret/kind.ts';
import { VM_SET } from './set/kind.ts';
import { SNAPSHOT } from './snapshot/kind.ts';
import { STANDBY } from './standby/kind.ts';
import { USER } from './user/kind.ts';
import { VM } from './vm/kind.ts';
import { VOLUME } from './volume/kind.ts';

export const KINDS = [
  CLUSTER,
  HOST,
  VM,
  VM_SET,
  STANDBY,
  NEEDS,
  VOLUME,
  SNAPSHOT,
  IMAGE,
  BACKUP,
  CHANNEL,
  DEVICE,
  MIRROR,
  NETWORK,
  LOCK,
  PROJECT,
  SECRET,
  ROLLOUT,
  NETBOOT_KIND,
  USER,
  COLLECTION,
  FOLLOW,
  DEPLOY,
  MERGE,
] as const;
