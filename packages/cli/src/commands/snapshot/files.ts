/** Lists and copies individual files in a snapshot, with the code that does so for backups. */
import type { Context } from '../../invocation/context.ts';
import { files as browse, type FileFlags } from '../backup/browse.ts';
import { get as copy } from '../backup/get.ts';

/** `snapshot files VM SNAPSHOT [PATH]`. */
export function files(context: Context, [vm = '', snapshot = '', ...rest]: readonly string[], flags: FileFlags) {
  return browse(context, [vm, ...rest], { ...flags, snapshot });
}

/** `snapshot get VM SNAPSHOT PATH [COPY]`. */
export function get(context: Context, [vm = '', snapshot = '', ...rest]: readonly string[], flags: FileFlags) {
  return copy(context, [vm, ...rest], { ...flags, snapshot });
}
