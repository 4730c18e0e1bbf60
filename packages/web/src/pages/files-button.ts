/** The button that opens the files of a backup or a snapshot. */
import type { RouteQuery } from '@n3x/core/api/routes';
import { h } from 'preact';
import { go } from '../live/address.ts';
import { useMay } from '../live/caller.ts';
import { button, type View } from '../parts/elements.ts';
import { projectTarget } from '../parts/objects.ts';

/** A path in a backup or a snapshot. */
export type FileLocation = RouteQuery<'getBackupFile'>;

/** The URL of the page that shows this path. */
export function filesAddress({ backup, ...rest }: FileLocation & { offset?: number }): string {
  const parameters = Object.entries(rest).flatMap(([name, value]) => (value ? [[name, String(value)]] : []));
  return `/backups/${backup}?${new URLSearchParams(parameters)}`;
}

function FilesButton({ vm, place }: { vm: string; place: FileLocation }): View {
  return useMay('backup.download', projectTarget(vm)) && button('Files', () => go(filesAddress(place)));
}

/** The button, if the user may read the files of this VM. */
export const filesButton = (vm: string, source: Omit<FileLocation, 'path'>): View =>
  h(FilesButton, { vm, place: { ...source, path: '/' } });
