/** The files in a backup or a snapshot. The page never shows their content. */
import { fileName, filesystemText, sourceText } from '@n3x/cli/sdk/texts/guest-files';
import { formatBytes } from '@n3x/cli/sdk/texts/memory';
import type { BackupFiles, GuestFile } from '@n3x/core/api/backup-content-routes';
import { N3xError } from '@n3x/core/base/errors';
import { h } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { call, send } from '../../api/client.ts';
import { chunksOf, problemOf } from '../../api/request.ts';
import { address, go } from '../../live/address.ts';
import { useCell } from '../../live/cell.ts';
import { useRead } from '../../live/reading.ts';
import { ctl } from '../../parts/command.ts';
import { announce } from '../../parts/dialog.ts';
import { age, box, card, choice, dim, link, notice, type View } from '../../parts/elements.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { actionColumn, table } from '../../parts/table.ts';
import { type FileLocation, filesAddress } from '../files-button.ts';

const ROWS_PER_PAGE = 250;
/**
 * Maximum size of a download. A download needs the session's header, so the page fetches it, and holds all of it in
 * memory before saving it.
 */
const BYTES_MAX = 2 ** 30;
/** Time in ms that the browser gets to begin saving. */
const SAVE_MS = 60_000;

/** Downloads a file or a directory into memory. Throws if it has more than {@link BYTES_MAX} bytes. */
async function downloadToBlob(
  query: FileLocation,
  expectedBytes: number,
  controller: AbortController,
  onProgress: (bytes: number) => void,
): Promise<Blob> {
  const tooLarge = new N3xError('N3X_REFUSED', 'it has over 1 GiB: use "n3xctl backup get"');
  if (expectedBytes > BYTES_MAX) throw tooLarge;
  const answer = await send('getBackupFile', { query }, controller.signal);
  const parts: BlobPart[] = [];
  let bytes = 0;
  try {
    for await (const chunk of chunksOf(answer)) {
      bytes += chunk.length;
      if (bytes > BYTES_MAX) throw tooLarge;
      parts.push(chunk.slice());
      onProgress(bytes);
    }
  } catch (error) {
    // Ask n3xd why the download broke off. That request rejects with the real error.
    if (error !== tooLarge) await call('listBackupFiles', { query: { ...query, why: 'broken' } }, controller.signal);
    throw error;
  }
  return new Blob(parts, { type: 'application/octet-stream' });
}

/**
 * The button that downloads the file at `place`, or the directory as a tar file. A second click cancels the download.
 */
function DownloadButton({ place, file }: { place: FileLocation; file: GuestFile }): View {
  // The bytes received so far. Undefined while no download runs.
  const [bytes, setBytes] = useState<number>();
  const name = `${place.path.split('/').at(-1) || 'files'}${file.type === 'directory' ? '.tar' : ''}`;
  const running = useRef<AbortController | null>(null);
  // Abort the download when its button disappears. Otherwise the next directory listing would wait for it.
  useEffect(() => () => running.current?.abort(), []);
  const onClick = async () => {
    if (bytes !== undefined) return running.current?.abort();
    const controller = new AbortController();
    running.current = controller;
    setBytes(0);
    try {
      const href = URL.createObjectURL(await downloadToBlob(place, file.bytes, controller, setBytes));
      Object.assign(document.createElement('a'), { href, download: name }).click();
      setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
    } catch (error) {
      if (controller.signal.aborted) announce('warn', `Download ${name}: cancelled`);
      else announce('bad', `Download ${name}: failed`, [problemOf(error).message]);
    }
    controller.abort();
    setBytes(undefined);
  };
  if (file.type !== 'file' && file.type !== 'directory') return null;
  return h(
    'button',
    { type: 'button', 'aria-label': `${bytes === undefined ? 'Download' : 'Cancel'} ${name}`, onClick },
    bytes === undefined ? 'Download' : `Cancel (${formatBytes(bytes)})`,
  );
}

/** Links to the directories above a path. */
function breadcrumbs(place: FileLocation): View {
  const parts = place.path.split('/').filter(Boolean);
  const links = ['Top', ...parts].map((name, depth) => [
    depth > 0 && dim('/'),
    link(filesAddress({ ...place, path: `/${parts.slice(0, depth).join('/')}` }), name),
  ]);
  return h('nav', { class: 'actions', 'aria-label': 'Path' }, links);
}

function directoryTable(place: FileLocation, { files, total }: BackupFiles, offset: number): View {
  const locationOf = ({ name }: GuestFile): FileLocation => ({
    ...place,
    path: `${place.path.replace(/\/$/, '')}/${name}`,
  });
  const nameCell = (one: GuestFile) =>
    one.type === 'directory' || one.type === 'link'
      ? link(filesAddress(locationOf(one)), fileName(one))
      : fileName(one);
  return [
    table({
      label: 'Files',
      rows: files,
      long: false,
      id: (one) => one.name,
      empty: empty('This directory is empty'),
      columns: [
        { head: 'Name', classes: 'prose', cell: nameCell },
        { head: 'Size', cell: (one) => (one.type === 'file' ? formatBytes(one.bytes) : dim(one.type)) },
        { head: 'Modified', cell: (one) => age(one.modifiedAtMs, ' ago') },
        actionColumn<GuestFile>((file) => h(DownloadButton, { place: locationOf(file), file })),
      ],
    }),
    total > ROWS_PER_PAGE &&
      box(
        'actions',
        dim(`${offset + 1} to ${offset + files.length} of ${total}`),
        offset > 0 && link(filesAddress({ ...place, offset: Math.max(0, offset - ROWS_PER_PAGE) }), 'Previous'),
        offset + ROWS_PER_PAGE < total && link(filesAddress({ ...place, offset: offset + ROWS_PER_PAGE }), 'Next'),
      ),
  ];
}

function content(place: FileLocation, list: BackupFiles, offset: number): View {
  const { file, filesystems, notes } = list;
  const filesystemOptions = filesystems.map((one): [string, View] => [one.name, filesystemText(one)]);
  const choose = (filesystem: string) => go(filesAddress({ ...place, filesystem, path: '/' }));
  return [
    notes.map((note) => notice('warn', 'Files may be missing', note)),
    card(
      `In ${sourceText(list)}`,
      h(DownloadButton, { place, file }),
      filesystemOptions.length > 1 &&
        box(
          'toolbar',
          choice('File system', [['', 'As in the guest'], ...filesystemOptions], place.filesystem ?? '', choose),
        ),
      file.type === 'directory'
        ? directoryTable(place, list, offset)
        : h('p', null, `${file.name}, ${formatBytes(file.bytes)}`),
    ),
  ];
}

/** The page. `name` is the id of a backup, or the VM of a snapshot. */
export function BackupFilesPage({ name }: { name: string }): View {
  const { searchParams } = useCell(address);
  const queryParameter = (parameter: string) => searchParams.get(parameter) ?? undefined;
  const flags = {
    target: queryParameter('target'),
    snapshot: queryParameter('snapshot'),
    filesystem: queryParameter('filesystem'),
  };
  const place = { ...flags, backup: name, path: queryParameter('path') ?? '/' };
  const offset = Number(queryParameter('offset') ?? 0);
  const reading = useRead('listBackupFiles', { query: { ...place, offset, limit: ROWS_PER_PAGE } }, []);
  const flagArguments = Object.entries(flags).flatMap(([flag, value]) =>
    value === undefined ? [] : [`--${flag}`, value],
  );
  // A full backup id has 64 characters. The command shows only the first 8.
  const backup = name.length === 64 ? name.slice(0, 8) : name;
  return page(
    {
      title: 'Files',
      parent: ['/backups', 'Backups'],
      command: ctl('backup files', backup, place.path, ...flagArguments),
    },
    breadcrumbs(place),
    loaded(reading, (list) => content({ ...place, ...list.source }, list, offset)),
  );
}
