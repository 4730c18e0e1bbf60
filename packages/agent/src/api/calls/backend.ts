/**
 * The part of the daemon that the API server uses. The daemon implements it over its loop. API tests may substitute an
 * in-memory cluster with one host.
 */

import type { Duplex, Readable, Writable } from 'node:stream';
import type { FoundVmView, LeftVolumeView, OrphanView, SetAsideView } from '@n3x/core/api/adoption-routes';
import type { ClusterRestoreRequest, ClusterRestoreView } from '@n3x/core/api/cluster-restore';
import type { Examination } from '@n3x/core/api/doctor-routes';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import type { HostRoutes } from '@n3x/core/api/host-network-routes';
import type { GenerationsView } from '@n3x/core/api/host-system-routes';
import type { HostProgress, ProgressSubject } from '@n3x/core/api/progress-routes';
import type { LocalStatus } from '@n3x/core/api/schemas';
import type { SupportPart } from '@n3x/core/api/support-routes';
import type { PoolUsage } from '@n3x/core/api/usage-routes';
import type { JoinToken } from '@n3x/core/join/token';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { HostRole } from '@n3x/core/model/host/host';
import type { Note } from '@n3x/core/model/note';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Permit } from '@n3x/core/model/user/actor';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { HostNetwork, Neighbours } from '@n3x/core/ports/networks';
import type { AccessHost } from '../../access/access-host.ts';
import type { AuditLog } from '../../audit/audit-log.ts';
import type { BackupDriver } from '../../backups/backup-driver.ts';
import type { Clients } from '../../base/clients.ts';
import type { HandOvers } from '../../deploy/hand-overs.ts';
import type { DeviceHost } from '../../drivers/devices/host-needs.ts';
import type { HostPower } from '../../drivers/host/host-shutdown.ts';
import type { Adopted } from '../../drivers/storage/declared/measure.ts';
import type { Compared, Comparison, SystemFacts } from '../../drivers/system/inspection.ts';
import type { HostMeter } from '../../drivers/usage/usage-meter.ts';
import type { Adoptable, AdoptionSource } from '../../drivers/vm/adoption.ts';
import type { BootServer } from '../../netboot/boot-server.ts';
import type { NixCallContext } from '../../nix/nix-calls.ts';
import type { SourceKeeper } from '../../nix/source-keeper.ts';
import type { UsageHistory } from '../../observe/history/usage-history.ts';
import type { HostMetrics } from '../../observe/metrics/scope.ts';
import type { RequestSpans } from '../../observe/traces/request-spans.ts';
import type { Keyring } from '../../secrets/keyring.ts';
import type { FileReaders } from '../../single-files/readers.ts';
import type { Sight } from './sight.ts';

/** Time limit and id of a request. */
export interface RequestOptions {
  readonly requestId: string;
  /** The requesting user. Absent when a host asks on its own account. */
  readonly principal?: string;
  /** How the request was allowed. */
  readonly permit?: Permit;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** The result of a join. The notes say what a host has brought from its own cluster. */
export interface Joined {
  readonly clusterId: string;
  readonly hostId: number;
  readonly notes?: readonly Note[];
}

export interface JoinOptions extends Omit<RequestOptions, 'requestId'> {
  /** Join the recovered version of this host's cluster even though the old cluster still has a quorum. */
  readonly abandon: boolean;
}

/** A subscriber to applied changes. */
export interface ChangeListener {
  changed(changes: readonly ObjectChange[]): void;
  /** The state was replaced as a whole, so the subscriber must list everything again. */
  reset(index: number): void;
}

/** A VM's log, on the VM's host. */
export interface LogOptions {
  readonly kind: 'console' | 'build';
  readonly lines: number;
  readonly follow: boolean;
  readonly signal: AbortSignal;
}

/** Result of a cleaning request. */
export interface Cleaned {
  readonly cleaned: OrphanView[];
  readonly failed: { readonly orphan: OrphanView; readonly message: string }[];
}

/** Operations on microVMs that existed on this host before n3x. Methods reject with `N3xError`. */
export interface HostAdoption {
  /** MicroVMs that n3x does not manage. */
  found(): Promise<FoundVmView[]>;
  /** An adoptable microVM: its flake, its process and its resource needs. */
  adoptable(name: string, source: AdoptionSource, nix: NixCallContext): Promise<Adoptable>;
  /** Remains of deleted microVMs. `interfaces` are in use by VMs of this host. */
  orphans(interfaces: ReadonlySet<string>): Promise<OrphanView[]>;
  /** Volumes that another cluster or another host left here. */
  left(): Promise<LeftVolumeView[]>;
  /** Data that removals have set aside. */
  setAside(): Promise<SetAsideView[]>;
  /** Deletes things that were set aside or that others left, by name, with their data. */
  cleanLeft(what: readonly string[]): Promise<Cleaned>;
  /** Removes remains: either only what n3x created, or everything. */
  clean(interfaces: ReadonlySet<string>, all: boolean): Promise<Cleaned>;
  /**
   * Starts to manage a microVM as `vm` without touching its process, unless it is managed already. Examines it first if
   * `examined` is absent.
   */
  adopt(vm: DriverVm, examined: Adoptable | undefined, nix: NixCallContext): Promise<void>;
  /**
   * Checks that these places of a VM (images and shares that its Nix code declares) can become volumes. `mib` is the
   * size of an image.
   */
  measure(
    name: string,
    places: readonly (DataPlace & Adopted)[],
    signal: AbortSignal,
  ): Promise<{ path: string; mib: number }[]>;
  /** Stops managing a VM, whose process keeps running. */
  release(name: string, uid: string): Promise<void>;
}

/** The checks and logs of this host. `sees` says which VMs the caller may see. */
export interface HostDiagnosis {
  /** With a token, it also checks whether the host could join. */
  examine(sees: (vm: string) => boolean, token?: JoinToken): Promise<Examination>;
  /** `logs` names the VMs whose consoles are wanted. */
  collect(sees: (vm: string) => boolean, logs: readonly string[]): Promise<SupportPart>;
  /** Records a complete cluster backup. Never rejects. */
  backedUp(clusterId: string): Promise<void>;
}

/** The log of a rollout on this host. */
export interface RolloutLogOptions extends Omit<LogOptions, 'kind'> {
  readonly createdIndex: number;
  readonly createdAtMs: number;
  /** Aborts when the host has built its system. */
  readonly built: AbortSignal;
}

/** The NixOS systems of this host. Methods reject with `N3xError`. */
export interface HostSystems {
  /** Empty when nothing is known of the rollout here. */
  log(options: RolloutLogOptions): Readable;
  generations(): Promise<Omit<GenerationsView, 'host'>>;
  compare(what: Comparison, nix: NixCallContext): Promise<Compared>;
  facts(flake: string | undefined, nix: NixCallContext): Promise<SystemFacts>;
}

/** The daemon from the API server's point of view. Methods reject with `N3xError`. */
export interface ApiBackend extends AccessHost {
  local(): LocalStatus;
  /** Undefined while traces are off. */
  readonly spans?: RequestSpans | undefined;
  /**
   * What this host itself observes of the other hosts and its own VMs. Null while it knows a leader, whose view counts
   * for all.
   */
  sight(): Sight | null;
  /** The applied state of this host. Null until it belongs to a cluster. Never change it. */
  state(): ClusterState | null;
  /** Waits until the state has everything that was committed at the time of the call. Returns the index. */
  readBarrier(options: Omit<RequestOptions, 'requestId'>): Promise<number>;
  /** Makes a command take effect once and returns its result. Rejects with the error when it is refused. */
  command(command: Command, options: RequestOptions): Promise<CommandResult & { ok: true }>;
  /** Changes after `from`, or null when some of them are no longer kept. */
  changesSince(from: number): readonly ObjectChange[] | null;
  timeline(): Timeline;
  subscribe(listener: ChangeListener): () => void;
  init(clusterName: string): Promise<{ clusterId: string; hostId: number }>;
  join(token: string, options: JoinOptions): Promise<Joined>;
  restore(
    request: ClusterRestoreRequest,
    limits: Pick<RequestOptions, 'timeoutMs' | 'signal'>,
  ): Promise<ClusterRestoreView>;
  leave(
    host: string | undefined,
    options: RequestOptions,
  ): Promise<{ changed: boolean; index: number; notes?: readonly Note[] }>;
  /** Creates a token. Its text is returned once and never stored. */
  createToken(
    request: { role?: HostRole; ttlSeconds: number },
    options: RequestOptions,
  ): Promise<{ token: string; id: string; expiresAtMs: number }>;
  /** Log of a VM on this host. Throws `N3X_NOT_FOUND` when there is none yet. */
  vmLog(name: string, options: LogOptions): Promise<Readable>;
  /** Console of a VM on this host. `input` is null when the console is read-only. */
  vmConsole(name: string, signal: AbortSignal): Promise<{ output: Readable; input: Writable | null }>;
  /** A connection to the VNC server of a VM on this host. */
  vmScreen(name: string): Promise<Duplex>;
  /** A connection to a TCP port of a guest on this host, and the start time of the guest (wall clock, ms). */
  vmPort(vm: Vm, port: number): Promise<{ stream: Duplex; startedAtMs: number }>;
  /** The keys with which this member opens secrets. */
  keyring(): Promise<Keyring>;
  readonly adoption: HostAdoption;
  readonly handOvers: Pick<HandOvers, 'set'>;
  /** Looks up the latest sources for guests on this host. */
  readonly findSources: SourceKeeper['latest'];
  readonly backups: Pick<BackupDriver, 'restic' | 'clients'>;
  readonly files: Pick<FileReaders, 'images' | 'list' | 'send'>;
  /** Takes the files of images, by their id. */
  readonly uploads: Clients;
  readonly diagnosis: HostDiagnosis;
  readonly audit: AuditLog;
  readonly metrics: HostMetrics;
  readonly usage: HostMeter;
  readonly history: Pick<UsageHistory, 'read'>;
  /** The real space in this host's pools. A pool that does not answer is left out. */
  poolUsage(): Promise<PoolUsage[]>;
  /** What the guest of a VM on this host reports about itself; null without a process. Never rejects. */
  askGuest(vm: Vm): Promise<GuestReport | null>;
  /** The bytes of memory that the guest reports as used through its balloon device, if it does. Never rejects. */
  guestMemory(vm: Vm): Promise<number | undefined>;
  /** Only on a boot server. */
  readonly netboot?: Pick<BootServer, 'machines' | 'builds'> | undefined;
  readonly systems: HostSystems;
  readonly networks: NetworkProbes;
  /** Where this host's hardware and folders are. */
  deviceHost(): DeviceHost;
  readonly power: HostPower;
  /** Lets this host run its VMs without a quorum. Returns false if it has a quorum by now, or is not a member. */
  runAlone(): Promise<boolean>;
  /** How far this host has brought an object to what the state asks for. */
  progress(subject: ProgressSubject): Promise<HostProgress>;
  /** A raw byte stream to the API server of another member, for requests that only that host can answer. */
  tunnel(hostId: number): Promise<Duplex>;
}

/** What this host can find out about its networks. */
export interface NetworkProbes {
  /** Why guests cannot use a network on this host; empty if they can. */
  problemOf(network: string): string;
  /** Size in bytes of the largest packet from this host that arrives at an address, up to `maxBytes`. 0 when none does. */
  largestPacket(address: string, maxBytes: number, signal: AbortSignal): Promise<number>;
  /** The subnets that this host routes, and its paths to `peers`. Without any, the link of its address `local`. */
  routes(local: string | undefined, peers: readonly string[]): Promise<Omit<HostRoutes, 'host'>>;
  /** Why this host could not take a new virtual IP; undefined when it could. */
  addressProblem(address: string): Promise<string | undefined>;
  neighbours(network: HostNetwork, signal: AbortSignal): Promise<Neighbours>;
}

/** When this host applied the changes that it keeps. Times are ms since 1970 by its own clock. */
export interface Timeline {
  /** The oldest state that it can restore. */
  readonly oldest: { readonly index: number; readonly atMs: number };
  /** The index of the last change up to a time. Null before the oldest state. */
  indexAt(atMs: number): number | null;
}
