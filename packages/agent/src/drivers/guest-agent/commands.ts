/**
 * The commands of qemu-ga that n3x uses (qemu-ga-ref(7)). The results come from an untrusted guest, so the schemas
 * truncate and sanitise them.
 */
import { GUEST_TEXT_MAX } from '@n3x/core/api/guest-routes';
import { z } from 'zod';
import { takes } from '../qmp/commands.ts';

/** Maximum number of items of a list that are read at all. A guest with containers has hundreds of links and mounts. */
export const ITEMS_MAX = 2048;

/**
 * Sanitises a guest's output to one short line, without control characters or marks that change the direction of text.
 */
export function guestText(raw: string): string {
  return raw
    .slice(0, GUEST_TEXT_MAX)
    .replace(/[\p{C}\p{Zl}\p{Zp}]+/gu, ' ')
    .trim();
}

function list<Item extends z.ZodType>(item: Item, maxItems = ITEMS_MAX) {
  return z.preprocess((all) => (Array.isArray(all) ? all.slice(0, maxItems) : all), z.array(item));
}

const noArguments = takes<undefined>();
const text = z.string().transform(guestText);
const byteCount = z.number().min(0).optional();
const base64 = z.string().transform((data) => Buffer.from(data, 'base64').toString('utf8'));
const address = z.object({ 'ip-address': text, prefix: z.int() });

/** For each command: the type of its arguments (`takes`), and the schema of its result (`returns`). */
const TABLE = {
  'guest-sync': takes<{ id: number }>(),
  'guest-info': noArguments.returns(z.object({ version: text })),
  /** The agent sends no answer when this succeeds. */
  'guest-shutdown': noArguments,

  'guest-fsfreeze-status': noArguments.returns(text),
  /** Freeze and thaw both return the number of file systems that they affected. */
  'guest-fsfreeze-freeze': noArguments.returns(z.int()),
  'guest-fsfreeze-thaw': noArguments.returns(z.int()),

  /** In ns since 1970. */
  'guest-get-time': noArguments.returns(
    z
      .number()
      .min(-(2 ** 63))
      .max(2 ** 63),
  ),
  'guest-set-time': takes<{ time: number }>(),

  'guest-get-osinfo': noArguments.returns(
    z.object({ 'pretty-name': text.optional(), 'kernel-release': text.optional() }),
  ),
  'guest-get-host-name': noArguments.returns(z.object({ 'host-name': text })),
  'guest-network-get-interfaces': noArguments.returns(
    list(z.object({ name: text, 'ip-addresses': list(address, 16).optional() })),
  ),
  'guest-get-fsinfo': noArguments.returns(
    list(z.object({ mountpoint: text, type: text, 'used-bytes': byteCount, 'total-bytes': byteCount })),
  ),
  'guest-ssh-get-authorized-keys': takes<{ username: string }>().returns(z.object({ keys: list(z.string()) })),

  'guest-file-open': takes<{ path: string; mode?: 'w' }>().returns(z.int()),
  'guest-file-read': takes<{ handle: number; count: number }>().returns(z.object({ 'buf-b64': base64 })),
  'guest-file-write': takes<{ handle: number; 'buf-b64': string }>().returns(z.object({ count: z.int() })),
  'guest-file-close': takes<{ handle: number }>(),

  'guest-exec': takes<{ path: string; 'input-data': string; 'capture-output': true }>().returns(
    z.object({ pid: z.int() }),
  ),
  'guest-exec-status': takes<{ pid: number }>().returns(
    z.object({
      exited: z.boolean(),
      exitcode: z.int().optional(),
      'out-data': base64.optional(),
      'err-data': base64.optional(),
    }),
  ),
};

export type CommandName = keyof typeof TABLE;
/** The arguments of a command. Undefined if it has none. */
export type CommandArguments<Name extends CommandName> = NonNullable<(typeof TABLE)[Name]['given']>[0];
/** The result of a command. */
export type Result<Name extends CommandName> = z.output<(typeof TABLE)[Name]['result']>;

/** All commands by name. */
export const COMMANDS: { readonly [Name in CommandName]: { readonly result: z.ZodType<Result<Name>> } } = TABLE;
