/** Reads the folder of a snapshot. Only programs touch it, through a mount that follows no link and opens no device. */
import { join } from 'node:path';
import type { GuestFile } from '@n3x/core/api/backup-content-routes';
import { outputOf, recordsIn } from '../backups/program-output.ts';
import { confine } from '../drivers/storage/folders/confine.ts';
import { runTool } from '../drivers/storage/folders/tools.ts';
import type { ReadableFolder } from '../drivers/storage/pools/readable-folder.ts';
import { type FolderFiles, pageOf, pathsAlong, TIME_MAX } from './folder.ts';

/** A record of `find`. Only its last field, the target of a link, can contain a slash. */
const FORMAT = '%f/%y/%s/%m/%U/%G/%Ts/%l\\0';
/** `sort` moves to temporary files what exceeds its buffer. */
const LIST = 'find . -mindepth 1 -maxdepth 1 -printf "$0" | sort -z -S 32M -t / -k 1,1';
const TYPES: Readonly<Record<string, GuestFile['type']>> = { d: 'directory', f: 'file', l: 'link' };

async function* filesIn(output: AsyncIterable<Buffer>): AsyncGenerator<GuestFile> {
  for await (const record of recordsIn(output, '\0')) {
    const [name = '', type = '', bytes, mode = '', uid, gid, seconds, ...target] = record.split('/');
    yield {
      name,
      type: TYPES[type] ?? 'special',
      bytes: Number(bytes),
      mode: Number.parseInt(mode, 8),
      uid: Number(uid),
      gid: Number(gid),
      modifiedAtMs: Math.max(0, Math.min(TIME_MAX, Number(seconds) || 0)) * 1000,
      ...(type === 'l' && { target: target.join('/') }),
    };
  }
}

/** The files of a folder, until the signal fires. Nothing stays mounted between requests, so the snapshot can be deleted. */
export function snapshotFolder(folder: Omit<ReadableFolder, 'index'>, signal: AbortSignal): FolderFiles {
  async function* run(names: readonly string[], argv: readonly [string, ...string[]], mayBeMissing = false) {
    await using confined = await confine({ source: await folder.source() });
    const within = join(confined.source, ...names);
    yield* outputOf((output, ended) =>
      runTool(argv, { output, within, signal: AbortSignal.any([signal, ended]), isLive: mayBeMissing }),
    );
    await folder.confirm();
  }
  return {
    along: (names) =>
      Array.fromAsync(filesIn(run([], ['find', ...pathsAlong('.', names), '-maxdepth', '0', '-printf', FORMAT], true))),
    page: (names, offset, limit) => pageOf(filesIn(run(names, ['/bin/sh', '-c', LIST, FORMAT])), offset, limit),
    content: (names) => run([], ['dd', `if=./${names.join('/')}`, 'iflag=nofollow,nonblock', 'bs=128K', 'status=none']),
    archive: (names) =>
      run(names, ['tar', '--create', '--file=-', '--format=gnu', '--numeric-owner', '--warning=no-file-ignored', '.']),
  };
}
