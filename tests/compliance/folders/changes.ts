/** What a guest does to its folder. A change picks among the entries that are there, so each one fits any folder. */
import { spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { type Listed, listFolder, SPARSE_BYTES } from '@n3x/agent/drivers/storage/folders/test-describe';

/** As Latin-1. They are few, so that changes meet. Some sort between a directory and its entries. */
export const NAMES = ['a', 'b', 'a b', 'a.b', '-rf', 'x\ny', '\xff\xfe', '*[?\\', '#; .', '\xc3\xa4'] as const;
/** With more entries than these, a change removes one. */
const ENTRIES_MAX = 60;
const LARGE_BYTES = 1_200_000;

export interface Change {
  readonly kind: keyof typeof KINDS;
  /** These choose an entry, a directory, and a name in that. */
  readonly entry: number;
  readonly directory: number;
  readonly name: number;
}

interface Scene {
  /** Any entry but the folder itself, a file, and a directory below the folder. Each is `fresh` if there is none. */
  readonly any: Buffer;
  readonly file: Buffer;
  readonly inner: Buffer;
  /** A directory, which may be the folder, and a path in it. */
  readonly directory: Buffer;
  readonly fresh: Buffer;
  readonly canary: string;
  readonly value: number;
}

let writes = 0;

function bytes(count: number): Buffer {
  return Buffer.alloc(count, `${process.pid} ${++writes};`);
}

function cleared(path: Buffer): Buffer {
  // Node's `rmSync` takes only names in UTF-8.
  const found = fs.lstatSync(path, { throwIfNoEntry: false });
  if (found?.isDirectory() === true) {
    for (const name of fs.readdirSync(path, 'buffer')) cleared(Buffer.concat([path, Buffer.from('/'), name]));
    fs.rmdirSync(path);
  } else if (found !== undefined) fs.unlinkSync(path);
  return path;
}

/** Runs a command with the path as `$0`. Arguments cannot have all bytes. */
function runOn(path: Buffer, command: string): void {
  const { error } = spawnSync('xargs', ['-0', 'sh', '-c', command], { input: path });
  if (error !== undefined) throw error;
}

function isFile(path: Buffer): boolean {
  return fs.lstatSync(path, { throwIfNoEntry: false })?.isFile() === true;
}

function overwrite(path: Buffer, data: Buffer, offset: number): void {
  const file = fs.openSync(path, 'r+');
  fs.writeSync(file, data, 0, data.length, offset);
  fs.closeSync(file);
}

function onFile(change: (scene: Scene, size: number) => void): (scene: Scene) => void {
  return (scene) => void (isFile(scene.file) && change(scene, fs.lstatSync(scene.file).size));
}

/** Each one that creates an entry may also change the type of an old one. */
export const KINDS = {
  file: ({ fresh, value }) => fs.writeFileSync(cleared(fresh), bytes(value * 37)),
  large: ({ fresh }) => fs.writeFileSync(cleared(fresh), bytes(LARGE_BYTES)),
  holes: ({ fresh, value }) => {
    fs.writeFileSync(cleared(fresh), '');
    fs.truncateSync(fresh, SPARSE_BYTES);
    overwrite(fresh, bytes(100), value * 30_000);
  },
  directory: ({ fresh }) => {
    fs.mkdirSync(cleared(fresh));
    for (const name of ['/a', '/b']) fs.writeFileSync(Buffer.concat([fresh, Buffer.from(name)]), bytes(64));
  },
  link: ({ fresh, canary, value }) =>
    fs.symlinkSync([canary, `${canary}/a`, '../../canary', '../../../canary/b', 'a'][value % 5] ?? '', cleared(fresh)),
  hardLink: ({ any, fresh }) => fs.linkSync(any, fresh),
  fifo: ({ fresh }) => runOn(cleared(fresh), 'mkfifo "$0"'),
  device: ({ fresh }) => runOn(cleared(fresh), 'mknod "$0" c 1 3'),
  remove: ({ any }) => void cleared(any),
  rename: ({ any, fresh }) => fs.renameSync(any, fresh),
  renameDirectory: ({ inner, fresh }) => fs.renameSync(inner, fresh),
  /** A directory makes way for a link to the canary, which has the same names in it. */
  swap: ({ inner, fresh, canary }) => {
    fs.renameSync(inner, fresh);
    fs.symlinkSync(canary, inner);
  },
  write: onFile(({ file, value }, size) => overwrite(file, bytes(50), Math.floor((size * value) / 100))),
  truncate: onFile(({ file, value }, size) => fs.truncateSync(file, Math.floor((size * (value + 30)) / 100))),
  sameSizeAndTime: onFile(({ file }, size) => {
    const { mtimeNs } = fs.lstatSync(file, { bigint: true });
    overwrite(file, bytes(Math.min(size, 20)), 0);
    runOn(file, `touch -m -d @${String(mtimeNs).replace(/\d{9}$/, '.$&')} "$0"`);
  }),
  setuid: onFile(({ file, value }) => fs.chmodSync(file, [0o4755, 0o2711, 0o000, 0o644][value % 4] ?? 0)),
  directoryMode: ({ directory, value }) => fs.chmodSync(directory, [0o2770, 0o1777, 0o500][value % 3] ?? 0),
  owner: ({ any, value }) => fs.lchownSync(any, 70 + value, 100_000 + value),
  time: ({ any, value }) => fs.lutimesSync(any, 0, value * 1_000.5),
  attribute: ({ file, directory, value }) =>
    runOn(value % 2 ? file : directory, `setfattr -h ${value % 3 ? `-v ${value} -n` : '-x'} user.note "$0"`),
  capability: onFile(({ file }) =>
    runOn(file, 'setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 "$0"'),
  ),
  acl: onFile(({ file, value }) => runOn(file, `setfacl ${value % 3 ? `-m u:${value}:rw` : '-b'} "$0"`)),
  defaultAcl: ({ directory, value }) => runOn(directory, `setfacl ${value % 3 ? `-m d:g:${value}:rx` : '-k'} "$0"`),
} satisfies Record<string, (scene: Scene) => void>;

/** What the kernel answers to a change that does not fit, such as the rename of a directory into itself. */
const MISFITS = ['EEXIST', 'EINVAL', 'EISDIR', 'ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EPERM'];

/** Makes a change. It never follows a link. */
export function applyChange(folder: string, canary: string, change: Change): void {
  const all = listFolder(folder);
  const directories = all.filter(({ stats }) => stats.isDirectory());
  const directory = directories[change.directory % directories.length]?.path ?? Buffer.from(folder);
  const fresh = Buffer.concat([directory, Buffer.from(`/${NAMES[change.name % NAMES.length]}`, 'latin1')]);
  const pick = (among: readonly Listed[]) => among[change.entry % among.length]?.path ?? fresh;
  const files = all.filter(({ stats }) => stats.isFile());
  const large = files.filter(({ stats }) => stats.size >= LARGE_BYTES / 2);
  const file = pick(large.length > 0 && change.name % 2 === 0 ? large : files);
  const scene = { any: pick(all.slice(1)), inner: pick(directories.slice(1)), file, directory, fresh, canary };
  try {
    KINDS[all.length > ENTRIES_MAX ? 'remove' : change.kind]({ ...scene, value: change.entry });
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && MISFITS.includes(String(error.code)))) throw error;
  }
}
