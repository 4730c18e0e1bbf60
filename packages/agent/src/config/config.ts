/** The configuration of one n3xd in the form that the daemon uses: one name per thing, one unit per quantity. */
import { dirname, join, resolve } from 'node:path';
import type { HostSettings } from '@n3x/core/model/host/host';
import type { PoolSettings } from '@n3x/core/model/volume/pool';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import type { PoolKeys } from './pool-keys.ts';
import type { AddressRange } from './remote-keys.ts';
import type { ConfigFile } from './schema.ts';

/** The FleetLock server. */
export interface FleetlockConfig {
  readonly listen: { readonly host: string; readonly port: number };
  /** Slots by group. The lock of a group has the same name. */
  readonly groups: Readonly<Record<string, number>>;
  /** Lifetime of a claim that is not renewed. */
  readonly lifetimeSeconds: number;
}

/** The settings of a boot server. */
export interface NetbootConfig {
  readonly interface: string;
  readonly port: number;
  /** The folder with the builds of iPXE. */
  readonly ipxe: string;
}

/** The metrics settings. `listen` and `textfile` are null when that output is off. */
export interface MetricsConfig {
  readonly listen: FleetlockConfig['listen'] | null;
  readonly tokenFile: string | null;
  readonly textfile: string | null;
  readonly vmUsage: boolean;
  /** Whether the host records its usage history. */
  readonly history: boolean;
}

/** A further Unix socket of the API. Its callers act as `user`, a user of the cluster. */
export interface UserSocket {
  readonly path: string;
  readonly group: string | null;
  readonly user: string;
}

/** The remote API. It is off while `listen` is empty. */
export interface RemoteConfig {
  readonly listen: readonly { readonly host: string; readonly port: number }[];
  /** Further names and addresses of this host, in lower case. */
  readonly names: readonly string[];
  /** URLs to announce. If empty, the host announces its own addresses. */
  readonly urls: readonly string[];
  /** Whether clients see this host's own key at the announced URLs. */
  readonly pinned: boolean;
  /** A certificate from a CA. Null when the host makes its own. */
  readonly files: { readonly certificate: string; readonly key: string } | null;
  readonly trustedProxies: readonly AddressRange[];
}

/** The export of traces. */
export interface TraceConfig {
  /** The URL that gets the spans, with its path. */
  readonly endpoint: string;
  readonly headersFile: string | null;
  readonly caFile: string | null;
  /** Shares from 0 to 1. */
  readonly sampleChanges: number;
  readonly sampleReads: number;
}

/** The configuration of one n3xd. */
export interface AgentConfig {
  /** The file that it was read from, or null. */
  readonly file: string | null;
  readonly name: string;
  readonly dataDir: string;
  /** Features in addition to the detected ones. */
  readonly features: readonly string[];
  /** Shared folders must lie in one of these. */
  readonly shareRoots: readonly string[];
  /** Role, labels, capacity and reserve, in the form the cluster keeps. */
  readonly settings: HostSettings;
  /** The pools of `settings`, with the keys that only this host needs. */
  readonly pools: readonly (PoolSettings & { readonly keys?: PoolKeys })[];
  /** How a host that belongs to no cluster joins or creates one automatically. */
  readonly cluster: {
    /** File with a join token. */
    readonly tokenFile: string | null;
    /** Whether to create a cluster when there is no token. */
    readonly init: boolean;
    readonly name: string;
    /** Multiaddrs of the other hosts. The cluster is created only when none of them belongs to one. */
    readonly others: readonly string[];
  };
  /** Multiaddrs. Without `announce`, other hosts are told the addresses in use. */
  readonly listen: {
    readonly addresses: readonly string[];
    readonly announce: readonly string[] | null;
    /** Whether members may find each other by multicast. */
    readonly discovery: boolean;
  };
  readonly network: {
    /** The link on which n3xd makes the VLANs of networks. Null when the host has none. */
    readonly trunk: string | null;
    /** The only interface whose addresses are announced. Null for all but the one of `storage`. */
    readonly cluster: string | null;
    /** IP address or interface for copies of volumes. Null when they use the cluster's connections. */
    readonly storage: string | null;
    readonly storagePort: number;
  };
  readonly api: {
    readonly socket: string;
    readonly socketGroup: string | null;
    readonly sockets: readonly UserSocket[];
    readonly requestsPerSecond: number;
  };
  readonly remote: RemoteConfig;
  readonly fence: { readonly kernelWatchdog: boolean };
  /** The server for machines that ask before they reboot. Null when it is off. */
  readonly fleetlock: FleetlockConfig | null;
  /** Null unless this host is a boot server. */
  readonly netboot: NetbootConfig | null;
  readonly metrics: MetricsConfig;
  readonly microvm: {
    readonly stateDir: string;
    readonly gcrootsDir: string;
    readonly supervisor: 'auto' | 'systemd' | 'direct';
  };
  /** Speed limit for volume copies that leave this host; 0 means none. */
  readonly volumes: { readonly copyMibPerSecond: number };
  readonly audit: {
    readonly directory: string;
    readonly retentionMs: number;
    readonly maxBytes: number;
    readonly journal: boolean;
  };
  readonly nix: {
    readonly binary: string;
    /** User that evaluates flakes; null for n3xd's own. */
    readonly user: string | null;
    readonly nixpkgs: string;
    readonly microvm: string;
    /** Lines for `NIX_CONFIG`. */
    readonly extraConfig: string;
    readonly buildTimeoutSeconds: number;
    readonly maxBuilds: number;
    /** Maximum disk space for the runners of other hosts' VMs. */
    readonly standbySpaceMib: number;
  };
  readonly raft: {
    readonly tickMs: number;
    readonly heartbeatTicks: number;
    readonly electionTicks: number;
    readonly compactAfterEntries: number;
    readonly compactAfterBytes: number;
    readonly keepEntries: number;
    readonly lagEntries: number;
    readonly lagBytes: number;
    readonly maxPendingRequests: number;
    readonly reads: 'quorum' | 'lease';
  };
  /** Null when traces are off. */
  readonly trace: TraceConfig | null;
  readonly log: { readonly level: 'debug' | 'info' | 'warn' | 'error'; readonly format: 'json' | 'pretty' };
}

/**
 * Converts a parsed configuration file to the daemon's form. Relative paths start at the folder of `file`, or at `base`
 * when there is no file. `hostname` supplies the name when the file has none.
 */
export function toAgentConfig(
  read: ConfigFile,
  origin: { readonly file: string | null; readonly base: string; readonly hostname: string },
): AgentConfig {
  const base = origin.file === null ? origin.base : dirname(resolve(origin.base, origin.file));
  const { vcpu, memory } = read.overcommit;
  const absolute = (path: string): string => resolve(base, path);
  const pools = poolsOf(read.pools, join(absolute(read.microvm.state_dir), '.volumes'), absolute);
  return {
    file: origin.file,
    name: read.name ?? nameFromHostname(origin.hostname),
    dataDir: absolute(read.data_dir),
    features: read.features,
    shareRoots: read.shares.roots.map(absolute),
    settings: {
      role: read.role,
      labels: read.labels,
      capacity: {
        ...(read.capacity.vcpu === undefined ? {} : { vcpu: read.capacity.vcpu }),
        ...(read.capacity.memory === undefined ? {} : { memoryMib: read.capacity.memory }),
      },
      reserve: { vcpu: read.reserve.vcpu, memoryMib: read.reserve.memory },
      ...(vcpu === undefined && memory === 1 ? {} : { overcommit: { ...(vcpu && { vcpu }), memory } }),
      pools,
      ...(read.cost === 0 ? {} : { cost: read.cost }),
    },
    pools: pools.map((pool) => {
      const keys = read.pools.find(({ name }) => name === pool.name);
      return keys === undefined ? pool : { ...pool, keys };
    }),
    cluster: {
      tokenFile: read.cluster.token_file === undefined ? null : absolute(read.cluster.token_file),
      init: read.cluster.init,
      name: read.cluster.name,
      others: read.cluster.others,
    },
    listen: {
      addresses: read.listen.addresses,
      announce: read.listen.announce ?? null,
      discovery: read.listen.discovery,
    },
    network: {
      trunk: read.network.trunk ?? null,
      cluster: read.network.cluster ?? null,
      storage: read.network.storage ?? null,
      storagePort: read.network.storage_port,
    },
    api: {
      socket: absolute(read.api.socket),
      socketGroup: read.api.socket_group ?? null,
      sockets: read.api.sockets.map(({ path, group, user }) => ({ path: absolute(path), group: group ?? null, user })),
      requestsPerSecond: read.api.requests_per_second,
    },
    remote: remoteOf(read.api, absolute),
    fence: { kernelWatchdog: read.fence.kernel_watchdog },
    fleetlock: fleetlockOf(read.fleetlock),
    netboot: netbootOf(read.netboot, absolute),
    metrics: metricsOf(read.metrics, absolute),
    microvm: {
      stateDir: absolute(read.microvm.state_dir),
      gcrootsDir: absolute(read.microvm.gcroots_dir),
      supervisor: read.microvm.supervisor,
    },
    volumes: { copyMibPerSecond: read.volumes.copy_mib_per_second },
    audit: {
      directory: absolute(read.audit.directory ?? `${read.data_dir}/audit`),
      retentionMs: read.audit.retention_days * 86_400_000,
      maxBytes: read.audit.max_size * 1_048_576,
      journal: read.audit.journal,
    },
    nix: {
      // A bare name is looked up on PATH.
      binary: read.nix.binary.includes('/') ? absolute(read.nix.binary) : read.nix.binary,
      user: read.nix.user ?? null,
      nixpkgs: read.nix.nixpkgs,
      microvm: read.nix.microvm,
      extraConfig: read.nix.extra_config,
      buildTimeoutSeconds: read.nix.build_timeout,
      maxBuilds: read.nix.max_builds,
      standbySpaceMib: read.nix.standby_space,
    },
    raft: {
      tickMs: read.raft.tick_ms,
      heartbeatTicks: read.raft.heartbeat_ticks,
      electionTicks: read.raft.election_ticks,
      compactAfterEntries: read.raft.snapshot_entries,
      compactAfterBytes: read.raft.snapshot_size * 1_048_576,
      keepEntries: read.raft.keep_entries,
      lagEntries: read.raft.lag_entries,
      lagBytes: read.raft.lag_size * 1_048_576,
      maxPendingRequests: read.raft.max_pending_requests,
      reads: read.raft.reads,
    },
    trace: traceOf(read.trace, absolute),
    log: read.log,
  };
}

function remoteOf(api: ConfigFile['api'], absolute: (path: string) => string): RemoteConfig {
  const { listen, names, urls, pinned, certificate_file: certificate, key_file: key } = api;
  const files =
    certificate === undefined || key === undefined ? null : { certificate: absolute(certificate), key: absolute(key) };
  return { listen, names, urls, pinned, files, trustedProxies: api.trusted_proxies };
}

function metricsOf(read: ConfigFile['metrics'], absolute: (path: string) => string): MetricsConfig {
  const optionalPath = (path: string | undefined): string | null => (path === undefined ? null : absolute(path));
  return {
    listen: read.listen ?? null,
    tokenFile: optionalPath(read.token_file),
    textfile: optionalPath(read.textfile),
    vmUsage: read.vm_usage,
    history: read.history,
  };
}

function traceOf(trace: ConfigFile['trace'], absolute: (path: string) => string): TraceConfig | null {
  if (trace.endpoint === undefined) return null;
  return {
    endpoint: trace.endpoint,
    headersFile: trace.headers_file === undefined ? null : absolute(trace.headers_file),
    caFile: trace.ca_file === undefined ? null : absolute(trace.ca_file),
    sampleChanges: trace.sample_changes,
    sampleReads: trace.sample_reads,
  };
}

function netbootOf(read: ConfigFile['netboot'], absolute: (path: string) => string): NetbootConfig | null {
  return read.interface === undefined
    ? null
    : { interface: read.interface, port: read.port, ipxe: absolute(read.ipxe) };
}

function fleetlockOf({ listen, groups, lifetime }: ConfigFile['fleetlock']): FleetlockConfig | null {
  return listen === undefined ? null : { listen, groups, lifetimeSeconds: lifetime };
}

/** Space that a pool keeps free when its table sets none: enough for the logs of a host. */
const POOL_RESERVE_MIB = 1024;

/** The pools of the file. The default pool comes first, unless the file configures it. */
function poolsOf(pools: ConfigFile['pools'], fallbackPath: string, absolute: (path: string) => string): PoolSettings[] {
  const plain: ConfigFile['pools'][number] = { name: DEFAULT_POOL, type: 'directory' };
  const all = pools.some(({ name }) => name === DEFAULT_POOL) ? pools : [plain, ...pools];
  return all.map(({ name, path, capacity, reserve, overcommit, replicate, replicas, type }) => ({
    name,
    path: path === undefined ? fallbackPath : absolute(path),
    ...(capacity === undefined ? {} : { capacityMib: capacity }),
    reserveMib: reserve ?? POOL_RESERVE_MIB,
    ...(overcommit === undefined ? {} : { overcommit }),
    ...(replicate === undefined ? {} : { replicateSeconds: replicate }),
    ...(replicas === undefined ? {} : { replicas }),
    ...(type === 'drbd' || type === 'rbd' ? { mirror: type } : {}),
  }));
}

/**
 * The nearest valid host name: the first label in lower case, with other characters as `-`. Gets the prefix `host-`
 * unless it begins with a letter.
 */
export function nameFromHostname(hostname: string): string {
  const label = (hostname.split('.')[0] ?? '').toLowerCase().replace(/[^a-z0-9-]/g, '-');
  const name = label.replace(/^-+/, '');
  return (/^[a-z]/.test(name) ? name : `host-${name}`).slice(0, 63).replace(/-+$/, '');
}
