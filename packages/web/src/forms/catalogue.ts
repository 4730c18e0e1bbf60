/** Exports all forms. They pull in n3xctl's flag parsers, so import this module lazily. */

export { addSchedule, editSchedule } from './backup-schedule.ts';
export { addTarget, rotateTarget } from './backup-target.ts';
export { backUp, restoreBackup } from './backups.ts';
export { addDevice } from './devices.ts';
export { openForm } from './dialog.ts';
export { drain, startRollout } from './hosts.ts';
export { addImage } from './images.ts';
export { createNetwork } from './networks.ts';
export { acceptMachine } from './new-machine.ts';
export { changeRole, createLink, createUser } from './users.ts';
export { switchAvailability } from './vm/availability.ts';
export { cloneVm, makeTemplate, renameVm } from './vm/clone.ts';
export { createVm } from './vm/create.ts';
export {
  addDisk,
  attachDisk,
  detachDisk,
  diskBackups,
  editDisk,
  growVolume,
  moveDisk,
  replacePeer,
} from './vm/disks.ts';
export { changeCdroms, editPart, editVm, type Part } from './vm/edit.ts';
export { editCard, editPort, editShare, type List, passDevice, removeItem, reserveAddress } from './vm/lists.ts';
export { editNotes, migrate, restoreSnapshot, snapshot } from './vm/verbs.ts';
