/** Re-exports the pages that the web UI loads on demand instead of at startup. */
export { AuditPage } from './audit.ts';
export { BackupFilesPage } from './backup-files.ts';
export { Backups, BackupsPage } from './backups.ts';
export { DevicesPage } from './devices.ts';
export { NetworksPage } from './networks.ts';
export { NewMachines } from './new-machines.ts';
export { SettingsPage } from './settings.ts';
export { UsersPage } from './users.ts';
export { WhatIfPage } from './whatif.ts';
