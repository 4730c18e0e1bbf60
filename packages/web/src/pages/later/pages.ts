/** Re-exports the pages that the web UI loads on demand instead of at startup. */
export { AuditPage } from './audit.ts';
export { BackupFilesPage } from './backup-files.ts';
export { Backups, BackupsPage } from './backups.ts';
export { DevicesPage } from './devices.ts';
export { NewMachines } from './new-machines.ts';
export { UsersPage } from './users.ts';
