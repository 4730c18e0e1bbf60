/** The keys of the configuration file, as users write them. docs/reference/configuration.md describes every key. */

import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { hostCostSchema, hostRoleSchema, overcommitSchema } from '@n3x/core/model/host/host';
import { lockSlotsSchema } from '@n3x/core/model/lock/lock';
import { LOCK_TTL_MS_RANGE } from '@n3x/core/model/lock/lock-timing';
import { flakeRefSchema, labelsSchema, nameSchema } from '@n3x/core/model/names';
import { EMULATES } from '@n3x/core/model/placement/emulation';
import { featureSchema } from '@n3x/core/model/placement/placement';
import { parseSizeMib } from '@n3x/core/model/quantity';
import { userNameSchema } from '@n3x/core/model/user/user';
import { POOLS_MAX, poolOvercommitSchema } from '@n3x/core/model/volume/pool';
import { INTERVAL_MIN_SECONDS, replicaCountSchema } from '@n3x/core/model/volume/protection';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { addressProblem, parseHostAddress, parseSocketAddress } from './address.ts';
import { parseDurationSeconds } from './duration.ts';
import { poolTable } from './pool-keys.ts';
import { apiName, apiUrl, proxyRange } from './remote-keys.ts';

/** Longest path of a Unix socket: `sun_path` of Linux holds 108 bytes, including the terminating NUL (unix(7)). */
export const SOCKET_PATH_BYTES_MAX = 107;

const path = z
  .string()
  .min(1)
  .max(1024)
  .refine((text) => !text.includes('\0'), 'a path cannot contain NUL')
  .refine((text) => !/^~(?:\/|$)/.test(text), 'n3xd does not know a home directory: write the whole path instead of ~');

const userName = z.string().regex(/^[A-Za-z_][A-Za-z0-9_.-]{0,31}$/, 'this is not a valid user name');

/** Linux takes 15 characters (IFNAMSIZ), and neither `.` nor `..`. `ip` would read a leading `-` as an option. */
const linkName = z
  .string()
  .regex(
    /^(?!-|\.\.?$)[A-Za-z0-9._-]{1,15}$/,
    'this is not a valid interface name: write 1 to 15 letters, digits, ".", "_" or "-", for example "eno1"',
  )
  .refine(
    (name) => !name.startsWith('n3-'),
    'names that begin with "n3-" belong to n3xd: name an interface of the host',
  );

const addressOrLink = z.string().transform((text, context) => {
  const ip = parseHostAddress(text);
  if (ip !== null) return ip;
  // Digits and dots alone are a mistyped address.
  if (/[^\d.]/.test(text) && linkName.safeParse(text).success) return text;
  const message = `"${text}" is neither an address of a host nor an interface: write for example "10.0.20.1" or "eno2"`;
  context.issues.push({ code: 'custom', message, input: text });
  return z.NEVER;
});

/** Accepts a string with a unit, and refuses a bare number, which could mean anything. */
function textWithUnit(example: string) {
  return z.union([z.string(), z.number()]).transform((given, context) => {
    if (typeof given === 'string') return given;
    const message = `${given} has no unit: write text with one, for example "${example}"`;
    context.issues.push({ code: 'custom', message, input: given });
    return z.NEVER;
  });
}

/** A size such as `512M`, converted to MiB. */
const size = textWithUnit('512M').transform((text, context) => {
  const parsed = parseSizeMib(text);
  if (parsed.ok) return parsed.mib;
  context.issues.push({ code: 'custom', message: parsed.reason, input: text });
  return z.NEVER;
});

/** A duration such as `30m`, converted to seconds. Without `hoursMax`, the limit is 24 hours. */
function durationUpTo(hoursMax: number | undefined) {
  return textWithUnit('30m').transform((text, context) => {
    const parsed = parseDurationSeconds(text, hoursMax);
    if (parsed.ok) return parsed.seconds;
    context.issues.push({ code: 'custom', message: parsed.reason, input: text });
    return z.NEVER;
  });
}

const duration = durationUpTo(undefined);
const replicaInterval = durationUpTo(366 * 24).refine(
  (seconds) => seconds >= INTERVAL_MIN_SECONDS,
  `replicas need at least ${INTERVAL_MIN_SECONDS}s between them: write for example "5m"`,
);
/**
 * The maximum and default time in hours for which a FleetLock client holds its lock without renewing it. It is the
 * limit of all locks.
 */
const CLAIM_HOURS_MAX = LOCK_TTL_MS_RANGE[1] / 3_600_000;

function socketAddress(examplePort: number) {
  return z.string().transform((text, context) => {
    const parsed = parseSocketAddress(text);
    if (parsed !== null) return parsed;
    const message = `"${text}" is not an IP address with a port: write for example "0.0.0.0:${examplePort}" or "[::]:${examplePort}"`;
    context.issues.push({ code: 'custom', message, input: text });
    return z.NEVER;
  });
}

const group = z.string().regex(/^(?:[a-z_][a-z0-9_-]{0,31}|\d{1,9})$/, 'a group is a name or a number');

function address(use: 'listen' | 'announce') {
  return z.string().superRefine((text, context) => {
    const reason = addressProblem(text, use);
    if (reason !== null) context.addIssue({ code: 'custom', message: reason });
  });
}

/**
 * The URL of the trace collector, completed with `/v1/traces`. Error messages do not quote it, because it may contain a
 * password.
 */
const collectorUrl = z
  .string()
  .max(1024)
  .transform((text, context) => {
    const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : null;
    if (url !== null && url.href === url.origin + url.pathname)
      return url.href.replace(/(\/v1\/traces)?\/?$/, '/v1/traces');
    const message =
      url === null
        ? 'this is not an http or https URL: write for example "http://127.0.0.1:4318"'
        : 'the URL cannot have a user, a query or a fragment: write credentials into trace.headers_file';
    context.issues.push({ code: 'custom', message, input: '' });
    return z.NEVER;
  });

/** Features that n3xd detects itself. n3x relies on them, so the configuration may not claim them. */
const DETECTED_FEATURES = [
  'kvm',
  'microvm',
  'nix',
  'nixos',
  'systemd',
  'networks',
  'bridge-helper',
  'netboot',
  EMULATES,
];

/** Maximum number of groups of FleetLock clients. */
const GROUPS_MAX = 64;

/** The configuration file. */
export const fileSchema = z.strictObject({
  name: nameSchema.optional(),
  data_dir: path.default('/var/lib/n3x'),
  role: hostRoleSchema.default('auto'),
  labels: labelsSchema.default({}),
  features: z
    .array(
      featureSchema.refine((one) => !DETECTED_FEATURES.includes(one), 'n3xd detects this feature itself: leave it out'),
    )
    .max(32)
    .default([]),
  cluster: z
    .strictObject({
      token_file: path.optional(),
      init: z.boolean().default(false),
      name: nameSchema.default('n3x'),
      others: z.array(address('announce')).max(64).default([]),
    })
    .prefault({}),
  listen: z
    .strictObject({
      addresses: z.array(address('listen')).min(1).max(8).default(['/ip4/0.0.0.0/tcp/7420', '/ip6/::/tcp/7420']),
      announce: z.array(address('announce')).min(1).max(8).optional(),
      discovery: z.boolean().default(true),
    })
    .prefault({}),
  network: z
    .strictObject({
      trunk: linkName.optional(),
      cluster: linkName
        .refine((name) => /[^\d.]/.test(name), 'name an interface here, or an address in listen.announce')
        .optional(),
      storage: addressOrLink.optional(),
      storage_port: z.int().min(1).max(65_535).default(7422),
      filter_user_networking: z.boolean().default(true),
    })
    .refine(({ cluster, storage }) => storage === undefined || storage !== cluster, {
      path: ['storage'],
      message: 'this is the interface of network.cluster: name another one, or leave the key out',
    })
    .prefault({}),
  api: z
    .strictObject({
      socket: path.default('/run/n3x/n3xd.sock'),
      socket_group: group.optional(),
      sockets: z
        .array(z.strictObject({ path, group: group.optional(), user: userNameSchema }))
        .max(16)
        .default([]),
      listen: z.array(socketAddress(7443)).max(8).default([]),
      names: z.array(apiName).max(32).default([]),
      urls: z.array(apiUrl).max(16).default([]),
      pinned: z.boolean().default(true),
      certificate_file: path.optional(),
      key_file: path.optional(),
      trusted_proxies: z.array(proxyRange).max(32).default([]),
      requests_per_second: z.int().min(1).max(1_000_000).default(50),
    })
    .superRefine((api, context) => {
      // Accept both keys, or neither.
      if ((api.certificate_file === undefined) === (api.key_file === undefined)) return;
      const given = api.key_file === undefined ? 'certificate_file' : 'key_file';
      context.addIssue({
        code: 'custom',
        path: [given],
        message: 'set both certificate_file and key_file, or neither',
      });
    })
    .prefault({}),
  netboot: z
    .strictObject({
      interface: linkName.optional(),
      port: z.int().min(1).max(65_535).default(7424),
      ipxe: path.default('/usr/lib/ipxe'),
    })
    .prefault({}),
  fence: z
    .strictObject({ kernel_watchdog: z.literal([true, false, 'auto'], 'must be true, false or "auto"').default(false) })
    .prefault({}),
  fleetlock: z
    .strictObject({
      listen: socketAddress(7430).optional(),
      groups: z
        .record(nameSchema, lockSlotsSchema)
        .refine((groups) => Object.keys(groups).length <= GROUPS_MAX, `at most ${GROUPS_MAX} groups`)
        .default({ default: 1 }),
      lifetime: durationUpTo(CLAIM_HOURS_MAX).default(CLAIM_HOURS_MAX * 3600),
    })
    .prefault({}),
  metrics: z
    .strictObject({
      listen: socketAddress(9420).optional(),
      token_file: path.optional(),
      textfile: path
        .refine((text) => text.endsWith('.prom'), 'must end in .prom, because node_exporter reads no other files')
        .optional(),
      vm_usage: z.boolean().default(true),
      history: z.boolean().default(true),
    })
    .prefault({}),
  capacity: z.strictObject({ vcpu: z.int().min(0).max(65_536).optional(), memory: size.optional() }).prefault({}),
  reserve: z.strictObject({ vcpu: z.int().min(0).max(65_536).default(0), memory: size.default(512) }).prefault({}),
  overcommit: z.strictObject({ vcpu: overcommitSchema.optional(), memory: overcommitSchema.default(1) }).prefault({}),
  cost: hostCostSchema.default(0),
  microvm: z
    .strictObject({
      state_dir: path.default('/var/lib/microvms'),
      gcroots_dir: path.default('/nix/var/nix/gcroots/microvm'),
      supervisor: z.enum(['auto', 'systemd', 'direct']).default('auto'),
    })
    .prefault({}),
  pools: z
    .array(
      poolTable({
        name: nameSchema,
        path: path.optional(),
        capacity: size.optional(),
        reserve: size.optional(),
        overcommit: poolOvercommitSchema.optional(),
        replicate: replicaInterval.optional(),
        replicas: replicaCountSchema.optional(),
        allow_tmpfs: z.boolean().optional(),
      }).refine((pool) => pool.path !== undefined || pool.name === DEFAULT_POOL, {
        path: ['path'],
        message: `a pool needs a path; only ${DEFAULT_POOL} has a default`,
      }),
    )
    // Leave room for the default pool, which is added if the file lacks it.
    .max(POOLS_MAX - 1)
    .refine((pools) => new Set(pools.map(({ name }) => name)).size === pools.length, 'two pools have the same name')
    .default([]),
  volumes: z.strictObject({ copy_mib_per_second: z.int().min(0).max(1_048_576).default(0) }).prefault({}),
  shares: z.strictObject({ roots: z.array(path).max(32).default([]) }).prefault({}),
  nix: z
    .strictObject({
      binary: path.default('nix'),
      user: userName.optional(),
      nixpkgs: flakeRefSchema.default('github:NixOS/nixpkgs/nixos-unstable'),
      microvm: flakeRefSchema.default('github:microvm-nix/microvm.nix'),
      extra_config: z.string().max(16_384).default(''),
      build_timeout: duration.default(3600),
      max_builds: z.int().min(1).max(64).default(2),
      standby_space: size.default(20 * 1024),
    })
    .prefault({}),
  raft: z
    .strictObject({
      tick_ms: z.int().min(10).max(1000).default(DEFAULT_LOOP_OPTIONS.tickMs),
      heartbeat_ticks: z.int().min(1).max(100).default(DEFAULT_LOOP_OPTIONS.heartbeatTicks),
      election_ticks: z.int().min(2).max(1000).default(DEFAULT_LOOP_OPTIONS.electionTicks),
      snapshot_entries: z.int().min(100).max(10_000_000).default(DEFAULT_LOOP_OPTIONS.compactAfterEntries),
      snapshot_size: size.default(DEFAULT_LOOP_OPTIONS.compactAfterBytes / 1_048_576),
      keep_entries: z.int().min(0).max(10_000_000).default(DEFAULT_LOOP_OPTIONS.keepEntries),
      lag_entries: z.int().min(100).max(10_000_000).default(DEFAULT_LOOP_OPTIONS.lagEntries),
      lag_size: size.default(DEFAULT_LOOP_OPTIONS.lagBytes / 1_048_576),
      max_pending_requests: z.int().min(1).max(1_000_000).default(DEFAULT_LOOP_OPTIONS.maxPendingRequests),
      reads: z.enum(['quorum', 'lease']).default(DEFAULT_LOOP_OPTIONS.reads),
    })
    .superRefine((raft, context) => {
      if (raft.election_ticks < 3 * raft.heartbeat_ticks) {
        context.addIssue({
          code: 'custom',
          path: ['election_ticks'],
          message: `must be at least three times heartbeat_ticks (got ${raft.election_ticks} with ${raft.heartbeat_ticks})`,
        });
      }
      if (raft.keep_entries > raft.snapshot_entries) {
        context.addIssue({
          code: 'custom',
          path: ['keep_entries'],
          message: `must be at most snapshot_entries (got ${raft.keep_entries} with ${raft.snapshot_entries})`,
        });
      }
      if (raft.lag_entries < raft.snapshot_entries) {
        context.addIssue({
          code: 'custom',
          path: ['lag_entries'],
          message: `must be at least snapshot_entries (got ${raft.lag_entries} with ${raft.snapshot_entries})`,
        });
      }
      if (raft.lag_size < raft.snapshot_size) {
        context.addIssue({
          code: 'custom',
          path: ['lag_size'],
          message: `must be at least snapshot_size (got ${raft.lag_size}M with ${raft.snapshot_size}M)`,
        });
      }
    })
    .prefault({}),
  audit: z
    .strictObject({
      directory: path.optional(),
      retention_days: z.int().min(1).max(3650).default(90),
      max_size: size.refine((mib) => mib >= 16, 'must be at least 16M').default(1024),
      journal: z.boolean().default(true),
    })
    .prefault({}),
  trace: z
    .strictObject({
      endpoint: collectorUrl.optional(),
      headers_file: path.optional(),
      ca_file: path.optional(),
      sample_changes: z.number().min(0).max(1).default(1),
      sample_reads: z.number().min(0).max(1).default(0),
    })
    .prefault({}),
  log: z
    .strictObject({
      level: z.enum(['debug', 'info', 'warn', 'error']).default('info'),
      format: z.enum(['json', 'pretty']).default('json'),
    })
    .prefault({}),
});

/** The configuration file, with defaults filled in. */
export type ConfigFile = z.output<typeof fileSchema>;

/** Keys that take effect at a reload (SIGHUP). All others need a restart. `labels` covers all keys of that table. */
export const RELOADABLE_KEYS: readonly string[] = [
  'labels',
  'capacity.vcpu',
  'capacity.memory',
  'reserve.vcpu',
  'reserve.memory',
  'overcommit.vcpu',
  'overcommit.memory',
  'cost',
  'api.listen',
  'api.names',
  'api.urls',
  'api.pinned',
  'api.certificate_file',
  'api.key_file',
  'api.trusted_proxies',
  'metrics.listen',
  'metrics.token_file',
  'metrics.textfile',
  'metrics.vm_usage',
  'volumes.copy_mib_per_second',
  'nix.binary',
  'nix.user',
  'nix.nixpkgs',
  'nix.microvm',
  'nix.extra_config',
  'nix.build_timeout',
  'nix.max_builds',
  'nix.standby_space',
  'trace.endpoint',
  'trace.headers_file',
  'trace.ca_file',
  'trace.sample_changes',
  'trace.sample_reads',
  'log.level',
];

/** One key of the file. */
export interface ConfigKey {
  /** The dotted name, for example `listen.addresses`. */
  readonly key: string;
  /** Its default as it would be written; undefined when it has none. */
  readonly fallback: unknown;
  /** Whether a reload applies it. */
  readonly reloadable: boolean;
}

/** Every key of the file, in the file's order. */
export function configKeys(): ConfigKey[] {
  const keys: ConfigKey[] = [];
  for (const [name, schema] of Object.entries(fileSchema.shape)) {
    const table = schema instanceof z.ZodPrefault ? schema.unwrap() : schema;
    if (table instanceof z.ZodObject) {
      for (const [inner, value] of Object.entries(table.shape)) keys.push(configKey(`${name}.${inner}`, value));
    } else keys.push(configKey(name, schema));
  }
  return keys;
}

function configKey(key: string, schema: z.core.$ZodType): ConfigKey {
  const fallback = schema instanceof z.ZodDefault ? schema.def.defaultValue : undefined;
  return { key, fallback, reloadable: RELOADABLE_KEYS.includes(key) };
}
