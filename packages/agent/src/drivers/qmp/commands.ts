/** The commands of QEMU that n3x uses (qemu-qmp-ref(7)). Schemas name only the fields that n3x reads. */
import { z } from 'zod';

/**
 * One command of the table below. `result` is the schema of its result. `given` never has a value: it only carries the
 * type of the arguments.
 */
interface Command<Given, Result> {
  readonly result: z.ZodType<Result>;
  readonly given?: [Given];
}

/** A command with arguments of the type `Given`. Its result is ignored, unless `returns` follows. */
export function takes<Given extends object | undefined>() {
  const returns = <Result>(result: z.ZodType<Result>): Command<Given, Result> => ({ result });
  return { ...returns(z.unknown()), returns };
}
const noArguments = takes<undefined>();

type Id = { id: string };
/** Further options, which depend on QEMU's driver for the device or block node. */
type Options = Readonly<Record<string, unknown>>;

interface Mirror {
  'job-id': string;
  device: string;
  target: string;
  sync: 'full' | 'none';
  granularity?: number;
  /** Bytes per second. */
  speed?: number;
  'copy-mode'?: 'write-blocking';
  'on-source-error'?: 'stop';
  'on-target-error'?: 'stop';
  'auto-dismiss'?: boolean;
}

interface MigrationParameters {
  /** Bytes per second. */
  'max-bandwidth'?: number;
  /** In ms. */
  'downtime-limit'?: number;
  'cpu-throttle-initial'?: number;
  'cpu-throttle-increment'?: number;
}

const names = z.array(z.object({ name: z.string() }));
const medium = z.object({
  file: z.string(),
  ro: z.boolean(),
  'node-name': z.string(),
  image: z.object({ 'virtual-size': z.number() }),
});
const bitmap = z.object({
  name: z.string().optional(),
  granularity: z.number(),
  count: z.number(),
  recording: z.boolean(),
});
const blockNode = z.object({
  'node-name': z.string(),
  drv: z.string(),
  file: z.string(),
  ro: z.boolean(),
  image: z.object({ 'virtual-size': z.number() }),
  'dirty-bitmaps': z.array(bitmap).optional(),
});
const blockJob = z.object({
  /** The id of the job. */
  device: z.string(),
  status: z.string(),
  paused: z.boolean(),
  /** Bytes that are done, and all bytes. */
  offset: z.number(),
  len: z.number(),
  'io-status': z.string(),
  error: z.string().optional(),
});
const migration = z.object({
  status: z.string().default('none'),
  'error-desc': z.string().optional(),
  downtime: z.number().optional(),
  ram: z.object({ total: z.number(), remaining: z.number(), transferred: z.number() }).optional(),
});

/** For each command: the type of its arguments (`takes`), and the schema of its result (`returns`). */
const TABLE = {
  qmp_capabilities: noArguments,
  'query-version': noArguments.returns(
    z.object({ qemu: z.object({ major: z.number(), minor: z.number(), micro: z.number() }) }),
  ),
  'human-monitor-command': takes<{ 'command-line': string }>().returns(z.string()),

  'query-status': noArguments.returns(z.object({ status: z.string().regex(/^[\w-]{1,64}$/), running: z.boolean() })),
  stop: noArguments,
  cont: noArguments,

  'query-iothreads': noArguments.returns(z.array(z.unknown())),
  'query-cpus-fast': noArguments.returns(z.array(z.object({ 'qom-path': z.string() }))),
  'query-chardev': noArguments.returns(
    z.array(z.object({ label: z.string(), filename: z.string(), 'frontend-open': z.boolean() })),
  ),
  'qom-list': takes<{ path: string }>().returns(names),
  'qom-get': takes<{ path: string; property: string }>().returns(z.unknown()),
  'qom-set': takes<{ path: string; property: 'drive'; value: string }>(),
  device_add: takes<Options>(),
  device_del: takes<Id>(),

  'query-block': noArguments.returns(
    z.array(z.object({ device: z.string(), qdev: z.string().optional(), inserted: medium.optional() })),
  ),
  'query-named-block-nodes': takes<{ flat: true }>().returns(z.array(blockNode)),
  block_resize: takes<{ device: string; size: number }>(),
  'blockdev-add': takes<{ driver: string; 'node-name': string } & Options>(),
  'blockdev-create': takes<{ 'job-id': string; options: Options }>(),
  'blockdev-reopen': takes<{ options: readonly Options[] }>(),
  'blockdev-del': takes<{ 'node-name': string }>(),
  'blockdev-change-medium': takes<Id & { filename: string; format: 'raw'; force: boolean }>(),
  eject: takes<Id & { force: boolean }>(),

  transaction: takes<{ actions: readonly { type: string; data: Options }[] }>(),
  'block-dirty-bitmap-remove': takes<{ node: string; name: string }>(),

  'query-jobs': noArguments.returns(
    z.array(z.object({ id: z.string(), status: z.string(), error: z.string().optional() })),
  ),
  'query-block-jobs': noArguments.returns(z.array(blockJob)),
  'blockdev-mirror': takes<Mirror>(),
  'block-job-cancel': takes<{ device: string }>(),
  'block-job-change': takes<Id & { type: 'mirror'; 'copy-mode': 'write-blocking' }>(),
  'block-job-set-speed': takes<{ device: string; speed: number }>(),
  'job-pause': takes<Id>(),
  'job-resume': takes<Id>(),
  'job-cancel': takes<Id>(),
  'job-dismiss': takes<Id>(),

  'nbd-server-start': takes<{ addr: { type: 'unix' | 'inet'; data: Options } }>(),
  'nbd-server-stop': noArguments,
  'block-export-add': takes<
    Id & { 'node-name': string; writable: boolean } & (
        | { type: 'nbd'; name: string; bitmaps?: string[] }
        | { type: 'vhost-user-blk'; addr: Options }
      )
  >(),
  'block-export-del': takes<Id & { mode: 'hard' }>(),
  'query-block-exports': noArguments.returns(z.array(z.object({ id: z.string() }))),

  'query-migrate': noArguments.returns(migration),
  'migrate-set-capabilities': takes<{ capabilities: readonly { capability: string; state: boolean }[] }>(),
  'migrate-set-parameters': takes<MigrationParameters>(),
  migrate: takes<{ uri: string }>(),
  'migrate-incoming': takes<{ uri: string }>(),
  'migrate-continue': takes<{ state: 'pre-switchover' }>(),
  migrate_cancel: noArguments,
  'announce-self': takes<{ initial: number; step: number; max: number; rounds: number }>(),
};

export type CommandName = keyof typeof TABLE;
/** The arguments of a command. Undefined if it has none. */
export type CommandArguments<Name extends CommandName> = NonNullable<(typeof TABLE)[Name]['given']>[0];
/** The result of a command. */
export type Result<Name extends CommandName> = z.output<(typeof TABLE)[Name]['result']>;

/** All commands by name. */
export const COMMANDS: { readonly [Name in CommandName]: { readonly result: z.ZodType<Result<Name>> } } = TABLE;
