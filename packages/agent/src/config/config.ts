/**
 * The configuration of one n3xd in the form that the daemon uses, and its conversion from the parsed file.
 * docs/reference/configuration.md describes the keys of that file.
 */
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
  /** For each group, how many machines may reboot at the same time. The lock of a group has the same name. */
  readonly groups: Readonly<Record<string, number>>;
  /** Lifetime of a claim that is not renewed. */
  readonly lifetimeSeconds: number;
}

/** The settings of a boot server. */
export interface NetbootConfig {
  /** The interface on the network of the new machines. */
  readonly interface: string;
  /** The TCP port for boot scripts and images. */
  readonly port: number;
  /** The folder with the builds of iPXE. */
  readonly ipxe: string;
}

/** The metrics settings. `listen` and `textfile` are null when that output is off. */
export interface MetricsConfig {
  readonly listen: FleetlockConfig['listen'] | null;
  /** A file with the token that readers of the port must send. */
  readonly tokenFile: string | null;
  /** The file for the textfile collector of node_exporter. */
  readonly textfile: string | null;
  /** Whether the metrics include the CPU, memory, disk and network of each VM. */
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
  /** Whether clients recognise the host by its own TLS key. It is false behind a proxy with another certificate. */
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
  /** The share of changes and of VMs' traces to record, from 0 to 1. */
  readonly sampleChanges: number;
  /** The share of reads to record, from 0 to 1. */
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
  /**
   * Where this host listens for other hosts, as multiaddrs such as `/ip4/0.0.0.0/tcp/7420`. Without `announce`, other
   * hosts are told the addresses in use.
   */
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
    /** False lets guests with user networking act as this host, so that they start without a firewall. */
    readonly filterUserNetworking: boolean;
  };
  readonly api: {
    readonly socket: string;
    readonly socketGroup: string | null;
    readonly sockets: readonly UserSocket[];
    /** The average rate at which one API key may send requests to this host. */
    readonly requestsPerSecond: number;
  };
  readonly remote: RemoteConfig;
  /**
   * With `kernelWatchdog`, the kernel resets this host when a guest executes past its lease. With `auto`, fenced VMs
   * also run where the kernel cannot.
   */
  readonly fence: { readonly kernelWatchdog: boolean | 'auto' };
  /** The server for machines that ask before they reboot. Null when it is off. */
  readonly fleetlock: FleetlockConfig | null;
  /** Null unless this host is a boot server. */
  readonly netboot: NetbootConfig | null;
  readonly metrics: MetricsConfig;
  readonly microvm: {
    /** Has one directory for each VM. */
    readonly stateDir: string;
    /** Has the links that protect runners from Nix's garbage collection. */
    readonly gcrootsDir: string;
    /** What starts and supervises VMs: systemd, or n3xd itself (`direct`). */
    readonly supervisor: 'auto' | 'systemd' | 'direct';
  };
  /** Speed limit for volume copies that leave this host; 0 means none. */
  readonly volumes: { readonly copyMibPerSecond: number };
  readonly audit: {
    readonly directory: string;
    readonly retentionMs: number;
    readonly maxBytes: number;
    /** Whether the lines also go to the journal. */
    readonly journal: boolean;
  };
  readonly nix: {
    readonly binary: string;
    /** User that evaluates flakes; null for n3xd's own. */
    readonly user: string | null;
    /** The flake references of nixpkgs and microvm.nix, for VMs that are created without a flake. */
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
    /** Ticks without a leader before an election. */
    readonly electionTicks: number;
    /** The log is compacted after this many applied entries, or bytes of them. */
    readonly compactAfterEntries: number;
    readonly compactAfterBytes: number;
    /** Entries that a compaction keeps, for hosts that were down for a short time. */
    readonly keepEntries: number;
    /** The maximum entries and bytes that are kept for a slow host. Beyond that it gets the whole state. */
    readonly lagEntries: number;
    readonly lagBytes: number;
    readonly maxPendingRequests: number;
    /**
     * How the leader makes sure that a read is current: it asks a majority each time, or relies on their recent promise
     * to elect no other leader.
     */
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
  values: ConfigFile,
  origin: { readonly file: string | null; readonly base: string; readonly hostname: string },
): AgentConfig {
  const base = origin.file === null ? origin.base : dirname(resolve(origin.base, origin.file));
  const { vcpu, memory } = values.overcommit;
  const absolute = (path: string): string => resolve(base, path);
  const pools = poolsOf(values.pools, join(absolute(values.microvm.state_dir), '.volumes'), absolute);
  return {
    file: origin.file,
    name: values.name ?? nameFromHostname(origin.hostname),
    dataDir: absolute(values.data_dir),
    features: values.features,
    shareRoots: values.shares.roots.map(absolute),
    settings: {
      role: values.role,
      labels: values.labels,
      capacity: {
        ...(values.capacity.vcpu === undefined ? {} : { vcpu: values.capacity.vcpu }),
        ...(values.capacity.memory === undefined ? {} : { memoryMib: values.capacity.memory }),
      },
      reserve: { vcpu: values.reserve.vcpu, memoryMib: values.reserve.memory },
      // Leave `overcommit` out if it has the default values.
      ...(vcpu === undefined && memory === 1 ? {} : { overcommit: { ...(vcpu && { vcpu }), memory } }),
      pools,
      ...(values.cost === 0 ? {} : { cost: values.cost }),
    },
    pools: pools.map((pool) => {
      const keys = values.pools.find(({ name }) => name === pool.name);
      return keys === undefined ? pool : { ...pool, keys };
    }),
    cluster: {
      tokenFile: values.cluster.token_file === undefined ? null : absolute(values.cluster.token_file),
      init: values.cluster.init,
      name: values.cluster.name,
      others: values.cluster.others,
    },
    listen: {
      addresses: values.listen.addresses,
      announce: values.listen.announce ?? null,
      discovery: values.listen.discovery,
    },
    network: {
      trunk: values.network.trunk ?? null,
      cluster: values.network.cluster ?? null,
      storage: values.network.storage ?? null,
      storagePort: values.network.storage_port,
      filterUserNetworking: values.network.filter_user_networking,
    },
    api: {
      socket: absolute(values.api.socket),
      socketGroup: values.api.socket_group ?? null,
      sockets: values.api.sockets.map(({ path, group, user }) => ({
        path: absolute(path),
        group: group ?? null,
        user,
      })),
      requestsPerSecond: values.api.requests_per_second,
    },
    remote: remoteOf(values.api, absolute),
    fence: { kernelWatchdog: values.fence.kernel_watchdog },
    fleetlock: fleetlockOf(values.fleetlock),
    netboot: netbootOf(values.netboot, absolute),
    metrics: metricsOf(values.metrics, absolute),
    microvm: {
      stateDir: absolute(values.microvm.state_dir),
      gcrootsDir: absolute(values.microvm.gcroots_dir),
      supervisor: values.microvm.supervisor,
    },
    volumes: { copyMibPerSecond: values.volumes.copy_mib_per_second },
    audit: {
      directory: absolute(values.audit.directory ?? `${values.data_dir}/audit`),
      retentionMs: values.audit.retention_days * 86_400_000,
      maxBytes: values.audit.max_size * 1_048_576,
      journal: values.audit.journal,
    },
    nix: {
      // A bare name is looked up on PATH.
      binary: values.nix.binary.includes('/') ? absolute(values.nix.binary) : values.nix.binary,
      user: values.nix.user ?? null,
      nixpkgs: values.nix.nixpkgs,
      microvm: values.nix.microvm,
      extraConfig: values.nix.extra_config,
      buildTimeoutSeconds: values.nix.build_timeout,
      maxBuilds: values.nix.max_builds,
      standbySpaceMib: values.nix.standby_space,
    },
    raft: {
      tickMs: values.raft.tick_ms,
      heartbeatTicks: values.raft.heartbeat_ticks,
      electionTicks: values.raft.election_ticks,
      compactAfterEntries: values.raft.snapshot_entries,
      compactAfterBytes: values.raft.snapshot_size * 1_048_576,
      keepEntries: values.raft.keep_entries,
      lagEntries: values.raft.lag_entries,
      lagBytes: values.raft.lag_size * 1_048_576,
      maxPendingRequests: values.raft.max_pending_requests,
      reads: values.raft.reads,
    },
    trace: traceOf(values.trace, absolute),
    log: values.log,
  };
}

function remoteOf(api: ConfigFile['api'], absolute: (path: string) => string): RemoteConfig {
  const { listen, names, urls, pinned, certificate_file: certificate, key_file: key } = api;
  const files =
    certificate === undefined || key === undefined ? null : { certificate: absolute(certificate), key: absolute(key) };
  return { listen, names, urls, pinned, files, trustedProxies: api.trusted_proxies };
}

function metricsOf(metrics: ConfigFile['metrics'], absolute: (path: string) => string): MetricsConfig {
  const optionalPath = (path: string | undefined): string | null => (path === undefined ? null : absolute(path));
  return {
    listen: metrics.listen ?? null,
    tokenFile: optionalPath(metrics.token_file),
    textfile: optionalPath(metrics.textfile),
    vmUsage: metrics.vm_usage,
    history: metrics.history,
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

function netbootOf(netboot: ConfigFile['netboot'], absolute: (path: string) => string): NetbootConfig | null {
  return netboot.interface === undefined
    ? null
    : { interface: netboot.interface, port: netboot.port, ipxe: absolute(netboot.ipxe) };
}

function fleetlockOf({ listen, groups, lifetime }: ConfigFile['fleetlock']): FleetlockConfig | null {
  return listen === undefined ? null : { listen, groups, lifetimeSeconds: lifetime };
}

/** Space that a pool keeps free when its table sets none: enough for the logs of a host. */
const POOL_RESERVE_MIB = 1024;

/** The pools of the file. The default pool comes first, unless the file configures it. */
function poolsOf(pools: ConfigFile['pools'], fallbackPath: string, absolute: (path: string) => string): PoolSettings[] {
  const defaultPool: ConfigFile['pools'][number] = { name: DEFAULT_POOL, type: 'directory' };
  const all = pools.some(({ name }) => name === DEFAULT_POOL) ? pools : [defaultPool, ...pools];
  return all.map(({ name, path, capacity, reserve, overcommit, replicate, replicas, type, allow_tmpfs }) => ({
    name,
    path: path === undefined ? fallbackPath : absolute(path),
    ...(capacity === undefined ? {} : { capacityMib: capacity }),
    reserveMib: reserve ?? POOL_RESERVE_MIB,
    ...(overcommit === undefined ? {} : { overcommit }),
    ...(replicate === undefined ? {} : { replicateSeconds: replicate }),
    ...(replicas === undefined ? {} : { replicas }),
    ...(allow_tmpfs === true && { allowsTmpfs: true }),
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
