/** The commands of qemu-ga that n3x uses (qemu-ga-ref(7)). A guest writes the results, so the schemas cut and clean them. */
import { GUEST_TEXT_MAX } from '@n3x/core/api/guest-routes';
import { z } from 'zod';
import { takes } from '../qmp/commands.ts';

/** Maximum number of items of a list that are read at all. A guest with containers has hundreds of links and mounts. */
export const ITEMS_MAX = 2048;

/** One short line without control characters, or marks that change the direction of text. */
export function guestText(said: string): string {
  return said
    .slice(0, GUEST_TEXT_MAX)
    .replace(/[\p{C}\p{Zl}\p{Zp}]+/gu, ' ')
    .trim();
}

function list<Item extends z.ZodType>(item: Item, most = ITEMS_MAX) {
  return z.preprocess((all) => (Array.isArray(all) ? all.slice(0, most) : all), z.array(item));
}

const plain = takes<undefined>();
const text = z.string().transform(guestText);
const bytes = z.number().min(0).optional();
const base64 = z.string().transform((data) => Buffer.from(data, 'base64').toString('utf8'));
const address = z.object({ 'ip-address': text, prefix: z.int() });

const TABLE = {
  'guest-sync': takes<{ id: number }>(),
  'guest-info': plain.returns(z.object({ version: text })),
  /** It has no answer when it succeeds. */
  'guest-shutdown': plain,

  'guest-fsfreeze-status': plain.returns(text),
  /** Both count file systems. */
  'guest-fsfreeze-freeze': plain.returns(z.int()),
  'guest-fsfreeze-thaw': plain.returns(z.int()),

  /** In ns since 1970. */
  'guest-get-time': plain.returns(
    z
      .number()
      .min(-(2 ** 63))
      .max(2 ** 63),
  ),
  'guest-set-time': takes<{ time: number }>(),

  'guest-get-osinfo': plain.returns(z.object({ 'pretty-name': text.optional(), 'kernel-release': text.optional() })),
  'guest-get-host-name': plain.returns(z.object({ 'host-name': text })),
  'guest-network-get-interfaces': plain.returns(
    list(z.object({ name: text, 'ip-addresses': list(address, 16).optional() })),
  ),
  'guest-get-fsinfo': plain.returns(
    list(z.object({ mountpoint: text, type: text, 'used-bytes': bytes, 'total-bytes': bytes })),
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
export type Given<Name extends CommandName> = NonNullable<(typeof TABLE)[Name]['given']>[0];
/** The result of a command. */
export type Result<Name extends CommandName> = z.output<(typeof TABLE)[Name]['result']>;

/** All commands by name. */
export const COMMANDS: { readonly [Name in CommandName]: { readonly result: z.ZodType<Result<Name>> } } = TABLE;
