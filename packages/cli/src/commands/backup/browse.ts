/** `backup files` lists the files in a backup or a snapshot. `backup get` shares its lookup of a path. */
import type { BackupFiles, GuestFile } from '@n3x/core/api/backup-content-routes';
import type { RouteQueryInput } from '@n3x/core/api/routes';
import type { Context } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { fileName, filesystemText, sourceText } from '../../sdk/texts/guest-files.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** Flags of the verbs for single files. */
export interface FileFlags {
  readonly target?: string;
  readonly snapshot?: string;
  readonly filesystem?: string;
  readonly force?: true;
}

const COLUMNS: Column<GuestFile>[] = [
  { head: 'TYPE', cell: ({ type }) => type },
  { head: 'MODE', cell: ({ mode }) => mode.toString(8).padStart(4, '0') },
  { head: 'OWNER', cell: ({ uid, gid }) => `${uid}:${gid}` },
  { head: 'SIZE', cell: ({ type, bytes }) => (type === 'file' ? formatBytes(bytes) : '-') },
  { head: 'MODIFIED', cell: ({ modifiedAtMs }) => formatTime(modifiedAtMs) },
  { head: 'NAME', cell: fileName },
];

/** Builds the query for the arguments `BACKUP PATH`. `BACKUP` is the id of a backup or the name of a VM. */
export function fileQueryOf(context: Context, [given = '', path = '/']: readonly string[], flags: FileFlags) {
  const { target, snapshot, filesystem } = flags;
  const isId = snapshot === undefined && /^[0-9a-f]{8,}$/.test(given);
  return { backup: isId ? given : vmNameIn(context.project, given), target, snapshot, filesystem, path };
}

/** Looks up a path in a backup or snapshot. The call is pinned to one host, which keeps the backup open for the next one. */
export function lookUp(context: Context, query: RouteQueryInput<'listBackupFiles'>): Promise<BackupFiles> {
  return context.call('listBackupFiles', { pinned: true, query });
}

/** `backup files BACKUP [PATH]`. */
export async function files(context: Context, args: readonly string[], flags: FileFlags): Promise<void> {
  const place = fileQueryOf(context, args, flags);
  const list = await lookUp(context, place);
  // Fetch further pages until the list is complete. `source` makes them come from the same backup or snapshot.
  for (let page = list; page.files.length > 0 && list.files.length < list.total;) {
    page = await lookUp(context, { ...place, ...list.source, offset: list.files.length });
    list.files.push(...page.files);
  }
  const rows = list.file.type === 'directory' ? list.files : [list.file];
  await context.show(list, {
    names: rows.map(({ name }) => printable(name)),
    text: () => renderTable(COLUMNS, rows, false),
  });
  context.tell(`this is ${sourceText(list)}`);
  if (list.file.name === '/' && list.filesystems.length > 1)
    context.tell(`--filesystem takes ${list.filesystems.map(filesystemText).join(', ')}`);
  context.warn(list.notes.map(printable));
}
