/** Reads the folder of a backup, which is a restic snapshot of its own. */
import { posix } from 'node:path';
import type { GuestFile } from '@n3x/core/api/backup-content-routes';
import { parseJson } from '@n3x/core/base/json';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { z } from 'zod';
import { damagedError } from '../backups/archive.ts';
import { findPart } from '../backups/folder-parts.ts';
import { outputOf, recordsIn } from '../backups/program-output.ts';
import type { Restic } from '../backups/restic.ts';
import { type FolderFiles, type Page, pageOf, pathsAlong } from './folder.ts';
import { textOf } from './guestfish.ts';
import { ARCHIVE_END, entriesIn, topEntry } from './restic-tar.ts';

const nodeSchema = z.object({
  path: z.string(),
  type: z.string(),
  size: z.number().default(0),
  mode: z.number().default(0),
  uid: z.number(),
  gid: z.number(),
  mtime: z.string(),
});
const TYPES: Readonly<Record<string, GuestFile['type']>> = { dir: 'directory', file: 'file', symlink: 'link' };

/** Converts Go's `fs.FileMode`, which has setuid, setgid and the sticky bit in the bits 23, 22 and 20. */
const modeOf = (mode: number): number => (mode & 0o777) | ((mode >>> 12) & 0o6000) | ((mode >>> 11) & 0o1000);
/** Go and Node replace bytes that are not UTF-8 with different numbers of this character. */
const comparable = (path: string): string => path.replaceAll('\ufffd', '');

/** The folder at a position of a backup. Within this class, the name of a file is its path in the restic snapshot. */
export class BackupFolder implements FolderFiles {
  readonly #restic: Restic;
  readonly #backup: string;
  readonly #position: number;
  #part: { readonly id: string; readonly path: string } | undefined;

  constructor(restic: Restic, backup: string, position: number) {
    this.#restic = restic;
    this.#backup = backup;
    this.#position = position;
  }

  async along(names: readonly string[]): Promise<GuestFile[]> {
    const paths = pathsAlong(await this.#pathOf([]), names);
    const found: GuestFile[] = [];
    for await (const file of this.#list(paths)) {
      if (file.name !== paths[found.length]) continue;
      found.push(file);
      if (found.length === paths.length || file.type !== 'directory') break;
    }
    if (found.length === 0) throw this.#damaged('one of its folders is empty');
    return await this.#completed(found);
  }

  async page(names: readonly string[], offset: number, limit: number): Promise<Page> {
    // The directory itself comes first.
    const { files, total } = await pageOf(this.#list([await this.#pathOf(names)]), offset + 1, limit);
    return { files: await this.#completed(files), total: total - 1 };
  }

  async *content(names: readonly string[]): AsyncGenerator<Buffer> {
    yield* this.#run('dump', [await this.#pathOf(names)]);
  }

  /**
   * restic names the entries by their whole path, and leaves out the directory itself. It turns some devices and pipes into
   * empty files, and may end silently at a damaged directory. So this follows its listing, which has the same order.
   */
  async *archive(names: readonly string[]): AsyncGenerator<Buffer> {
    const top = await this.#pathOf(names);
    const cutShort = () => this.#damaged('one of its folders lacks files');
    await using entries = entriesIn(this.#run('dump', ['--archive', 'tar', top]), cutShort);
    let entry = (await entries.next()).value;
    for await (const file of this.#list(['--recursive', top])) {
      const isDumped = entry !== undefined && comparable(textOf(entry.path)) === comparable(file.name);
      if (file.name === top) yield topEntry(file);
      else if (entry !== undefined && isDumped) {
        if (file.type !== 'special') yield* entry.renamed(`.${entry.path.slice(Buffer.byteLength(top))}`);
        entry = (await entries.next()).value;
      } else if (file.type !== 'special') throw cutShort();
    }
    if (entry !== undefined) throw cutShort();
    yield ARCHIVE_END;
  }

  async #found() {
    this.#part ??= await findPart(this.#restic, this.#backup, this.#position);
    return this.#part;
  }

  async #pathOf(names: readonly string[]): Promise<string> {
    return [(await this.#found()).path, ...names].join('/');
  }

  async *#run(command: 'ls' | 'dump', args: readonly string[]): AsyncGenerator<Buffer> {
    const { id } = await this.#found();
    yield* outputOf((output, ended) =>
      this.#restic.until(ended).run([command, '--no-lock', id, ...args], { output, isImpatient: true }),
    );
  }

  /** Yields the file at each path, and the entries of those that are directories. */
  async *#list(args: readonly string[]): AsyncGenerator<GuestFile> {
    for await (const line of recordsIn(this.#run('ls', ['--json', ...args]), '\n')) {
      const node = nodeSchema.safeParse(parseJson(line)).data;
      if (node === undefined) continue;
      const { path: name, type, size: bytes, mode, uid, gid, mtime } = node;
      const modifiedAtMs = Math.max(0, Date.parse(mtime) || 0);
      yield { name, type: TYPES[type] ?? 'special', bytes, mode: modeOf(mode), uid, gid, modifiedAtMs };
    }
  }

  /** Gives files their plain names, and links their targets, which only restic's long listing has. */
  async #completed(files: readonly GuestFile[]): Promise<GuestFile[]> {
    const links = files.filter(({ type }) => type === 'link').map(({ name }) => name);
    const chunks = links.length === 0 ? [] : await Array.fromAsync(this.#run('ls', ['--long', ...links]));
    const text = Buffer.concat(chunks).toString();
    return files.map((file) => {
      const name = posix.basename(file.name);
      const label = ` ${file.name} -> `;
      const at = file.type === 'link' ? text.indexOf(label) : -1;
      if (at < 0) return { ...file, name };
      // Only the end of the text tells a line break in a target from the end of its line.
      const end = links.length === 1 ? -1 : text.indexOf('\n', at + label.length);
      return { ...file, name, target: text.slice(at + label.length, end) };
    });
  }

  #damaged(how: string) {
    return damagedError(`backup ${shortId(this.#backup)}`, how);
  }
}
