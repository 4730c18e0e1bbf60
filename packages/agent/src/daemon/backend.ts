/** Implements the API server's backend interface on top of the daemon. */

import { dirname } from 'node:path';
import { type Duplex, Readable, type Writable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { ClusterRestoreRequest, ClusterRestoreView } from '@n3x/core/api/cluster-restore';
import type { LocalStatus } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { NONE } from '@n3x/core/base/none';
import { TAKEN_OUT } from '@n3x/core/loop/exclusion';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { HostRole } from '@n3x/core/model/host/host';
import type { ObjectChange } from '@n3x/core/model/object';
import { asRunning } from '@n3x/core/model/vm/running-links';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { AccessNote } from '../access/access-host.ts';
import type {
  ApiBackend,
  ChangeListener,
  HostAdoption,
  HostSystems,
  JoinOptions,
  LogOptions,
  RequestOptions,
  Timeline,
} from '../api/calls/backend.ts';
import type { Sight } from '../api/calls/sight.ts';
import type { AuditLog } from '../audit/audit-log.ts';
import { exec } from '../base/exec.ts';
import { DriverFailure } from '../base/failure.ts';
import { N3X_VERSION } from '../base/version.ts';
import { deviceHostOf } from '../drivers/devices/vm-devices.ts';
import { HostPower } from '../drivers/host/host-shutdown.ts';
import { addressProblem } from '../drivers/network/cluster-address.ts';
import { describeRoutes } from '../drivers/network/kernel-routes.ts';
import { largestPacket } from '../drivers/network/largest-packet.ts';
import { findNeighbours } from '../drivers/network/neighbours.ts';
import type { Pool } from '../drivers/storage/pools/pool.ts';
import type { SnapshotDriver } from '../drivers/storage/snapshots/snapshot-driver.ts';
import type { SystemDriver } from '../drivers/system/system-driver.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import { PoolMeter } from '../observe/metrics/pool-meter.ts';
import type { Tracing } from '../observe/traces/tracing.ts';
import { hostAdoption } from './adoption.ts';
import { type DiagnosedDaemon, hostDiagnosis } from './diagnosis.ts';
import { createToken } from './joining.ts';
import type { Journal } from './journal.ts';
import type { Member } from './member.ts';
import { progressOf } from './progress.ts';
import { hostSystems } from './systems.ts';

/** The parts of a daemon that its API needs. */
export interface BackendDaemon extends DiagnosedDaemon {
  readonly config: Parameters<typeof deviceHostOf>[0] & {
    readonly pools: readonly Pool[];
    readonly raft: { readonly reads: 'quorum' | 'lease' };
    readonly api: { readonly socket: string };
  };
  /**
   * The parts that run only while this host belongs to a cluster; null otherwise. Its `shell` runs the loop,
   * and has the state.
   */
  readonly member: Member | null;
  readonly journal: Journal;
  readonly audit: AuditLog;
  readonly metrics: { readonly exporter: ApiBackend['metrics'] };
  readonly driver: MicrovmDriver;
  readonly system: SystemDriver;
  readonly snapshots: SnapshotDriver;
  readonly tracing: Tracing;
  readonly handOvers: ApiBackend['handOvers'];
  readonly peerId: string;
  readonly addresses: string[];
  readonly uptimeSeconds: number;
  /** Returns the member. Throws when this host belongs to no cluster. */
  requireMember(): Member;
  init(clusterName: string): Promise<{ clusterId: string; hostId: number }>;
  join(token: string, options: JoinOptions): Promise<{ clusterId: string; hostId: number }>;
  restore(
    request: ClusterRestoreRequest,
    limits: Pick<RequestOptions, 'timeoutMs' | 'signal'>,
  ): Promise<ClusterRestoreView>;
  leave: ApiBackend['leave'];
  /** What the join of this host waits for, while its own cluster is stopped for that. */
  readonly joining: string | undefined;
}

/** Connects the API with the daemon, whether or not it is currently a member. */
export class DaemonBackend implements ApiBackend {
  readonly #daemon: BackendDaemon;
  readonly #poolMeter: PoolMeter;
  readonly diagnosis: ApiBackend['diagnosis'];
  readonly power = new HostPower(exec, process.env);

  constructor(daemon: BackendDaemon) {
    this.#daemon = daemon;
    this.#poolMeter = new PoolMeter(exec, { log: (...line) => daemon.journal.log(...line) });
    this.diagnosis = hostDiagnosis(daemon, this);
  }

  local(): LocalStatus {
    const { member, config, peerId, addresses, driver, uptimeSeconds, joining } = this.#daemon;
    const status = member?.shell.status;
    const relay = member?.shell.state.host(status?.relayId)?.name;
    return {
      version: N3X_VERSION,
      initialised: member !== null,
      name: config.name,
      secretsDirectory: `${dirname(config.api.socket)}/secrets`,
      hostId: member?.membership.hostId ?? null,
      peerId,
      addresses,
      role: status?.role ?? 'none',
      leaderId: status?.leaderId ?? NONE,
      term: status?.term ?? 0,
      commitIndex: status?.commitIndex ?? 0,
      appliedIndex: status?.appliedIndex ?? 0,
      supervisor: driver.choice.kind,
      reads: config.raft.reads,
      uptimeSeconds,
      // `superseded`: the cluster was recovered without this host. `takenOut`: the other members say that it was
      // removed.
      ...(member?.superseded === true ? { superseded: true } : {}),
      ...(member?.takenOut === true ? { takenOut: true } : {}),
      ...(member?.shell.runsAlone === true ? { runsAlone: true } : {}),
      ...(status?.isOverloaded === true ? { overloaded: true } : {}),
      ...(relay === undefined ? {} : { relay }),
      ...(joining === undefined ? {} : { joining }),
    };
  }

  /** Asks the loop to run this host's VMs without a quorum. Returns whether it does. */
  async runAlone(): Promise<boolean> {
    const { shell } = this.#daemon.requireMember();
    shell.handle({ type: 'runAlone' });
    // The loop handles the request in the next turn of the event loop.
    await setImmediate();
    if (!shell.runsAlone) return false;
    const message = 'an operator says that all other hosts are off: this host runs its VMs without a quorum';
    this.#daemon.journal.log('warn', 'lease.runsAlone', { message });
    return true;
  }

  /**
   * Returns what this host can observe by itself: its connections and its VMs' processes. Null unless it is a member
   * that knows no leader.
   */
  sight(): Sight | null {
    const { member } = this.#daemon;
    if (member === null || member.shell.status.leaderId !== 0) return null;
    return {
      hostId: member.membership.hostId,
      withoutQuorumMs: Math.min(member.shell.withoutQuorumMs, process.uptime() * 1000),
      contact: (id) => member.contacts.to(id),
      endedSinceMs: (vm) => member.processes.endedSinceMs(vm),
      frozenSinceMs: (vm) => member.processes.frozenSinceMs(vm),
    };
  }

  state(): ClusterState | null {
    return this.#daemon.member?.shell.state ?? null;
  }

  withoutQuorumMs(): number {
    return this.#daemon.member?.shell.withoutQuorumMs ?? Number.POSITIVE_INFINITY;
  }

  get metrics(): ApiBackend['metrics'] {
    return this.#daemon.metrics.exporter;
  }

  get audit(): AuditLog {
    return this.#daemon.audit;
  }

  get spans(): ApiBackend['spans'] {
    return this.#daemon.tracing.tracer?.requests;
  }

  note(note: AccessNote): Promise<void> {
    return this.audit.note(note);
  }

  async readBarrier(options: Omit<RequestOptions, 'requestId'>): Promise<number> {
    const member = this.#daemon.requireMember();
    try {
      return await member.shell.readBarrier(options);
    } catch (error) {
      throw explainRemoval(member, error);
    }
  }

  async command(command: Command, options: RequestOptions): Promise<CommandResult & { ok: true }> {
    const member = this.#daemon.requireMember();
    try {
      return await member.shell.command(command, options);
    } catch (error) {
      throw explainRemoval(member, error);
    }
  }

  timeline(): Timeline {
    return this.#daemon.requireMember().shell.timeline();
  }

  changesSince(from: number): readonly ObjectChange[] | null {
    return this.#daemon.requireMember().shell.changesSince(from);
  }

  subscribe(listener: ChangeListener): () => void {
    return this.#daemon.requireMember().shell.subscribe(listener);
  }

  init(clusterName: string): Promise<{ clusterId: string; hostId: number }> {
    return this.#daemon.init(clusterName);
  }

  restore(
    request: ClusterRestoreRequest,
    limits: Pick<RequestOptions, 'timeoutMs' | 'signal'>,
  ): Promise<ClusterRestoreView> {
    return this.#daemon.restore(request, limits);
  }

  join(token: string, options: JoinOptions): Promise<{ clusterId: string; hostId: number }> {
    return this.#daemon.join(token, options);
  }

  leave(host: string | undefined, options: RequestOptions): ReturnType<ApiBackend['leave']> {
    return this.#daemon.leave(host, options);
  }

  async createToken(
    request: { role?: HostRole; ttlSeconds: number },
    options: RequestOptions,
  ): Promise<{ token: string; id: string; expiresAtMs: number }> {
    const { shell, membership } = this.#daemon.requireMember();
    return createToken(shell, { id: membership.hostId, addresses: this.#daemon.addresses }, request, options);
  }

  async vmLog(name: string, options: LogOptions): Promise<Readable> {
    const { kind, lines, follow, signal } = options;
    const reading = this.#daemon.driver.readLog(name, { which: kind, lines, follow, signal });
    return Readable.from(await this.#explainMissingVm(name, reading));
  }

  async vmConsole(name: string, signal: AbortSignal): Promise<{ output: Readable; input: Writable | null }> {
    return this.#explainMissingVm(name, this.#daemon.driver.openConsole(name, signal));
  }

  async vmScreen(name: string): Promise<Duplex> {
    return this.#explainMissingVm(name, this.#daemon.driver.openScreen(name));
  }

  poolUsage(): ReturnType<ApiBackend['poolUsage']> {
    return this.#poolMeter.measure(this.#daemon.config.pools);
  }

  readonly askGuest: ApiBackend['askGuest'] = (vm) => this.#daemon.driver.agents.report(vm);
  readonly guestMemory: ApiBackend['guestMemory'] = (vm) => this.#daemon.driver.agents.usedMemory(vm);

  get usage(): ApiBackend['usage'] {
    return this.#daemon.driver.usage;
  }

  get history(): ApiBackend['history'] {
    return this.#daemon.requireMember().history;
  }

  async vmPort(vm: Vm, port: number): Promise<{ stream: Duplex; startedAtMs: number }> {
    return this.#explainMissingVm(vm.name, this.#daemon.driver.openPort(asRunning(vm), port));
  }

  /**
   * Awaits `work` on a VM that is assigned to this host. A driver failure becomes a not-found error that says why the
   * host does not have the VM yet.
   */
  async #explainMissingVm<T>(name: string, work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (cause) {
      if (!(cause instanceof DriverFailure)) throw cause;
      const status = this.state()?.vm(name)?.status.message ?? '';
      const why = status === '' ? '' : `: ${status}`;
      const details = { kind: 'log', name, reason: cause.reason };
      throw new N3xError(ERROR_CODES.notFound, `VM ${name} is not on host ${this.#daemon.config.name} yet${why}`, {
        details,
        cause,
      });
    }
  }

  async keyring(): ReturnType<ApiBackend['keyring']> {
    return await this.#daemon.requireMember().secrets.keyring();
  }

  get backups(): ApiBackend['backups'] {
    return this.#daemon.requireMember().backups;
  }

  get files(): ApiBackend['files'] {
    return this.#daemon.requireMember().files;
  }

  get netboot(): ApiBackend['netboot'] {
    return this.#daemon.member?.netboot;
  }

  get uploads(): ApiBackend['uploads'] {
    return this.#daemon.requireMember().uploads;
  }

  get systems(): HostSystems {
    return hostSystems(this.#daemon.system, this.#daemon.config.name);
  }

  readonly deviceHost = () => deviceHostOf(this.#daemon.config);

  readonly networks: ApiBackend['networks'] = {
    problemOf: (network) => this.#daemon.requireMember().networks.problemOf(network),
    largestPacket: (address, most, signal) => largestPacket(exec, { address, most, signal }),
    addressProblem: (address) => addressProblem(exec, address),
    routes: (local, peers) => describeRoutes(exec, local, peers),
    neighbours: (network, signal) => findNeighbours(exec, network, signal),
  };

  readonly progress: ApiBackend['progress'] = (subject) =>
    progressOf(this.#daemon.requireMember(), this.#daemon.snapshots, subject);

  readonly findSources: ApiBackend['findSources'] = (asked, nix) => this.#daemon.driver.sources.latest(asked, nix);

  get handOvers(): ApiBackend['handOvers'] {
    return this.#daemon.handOvers;
  }

  get adoption(): HostAdoption {
    return hostAdoption(this.#daemon.driver, this.#daemon.config.pools);
  }

  async tunnel(hostId: number): Promise<Duplex> {
    return this.#daemon.requireMember().tunnel(hostId);
  }
}

/**
 * Replaces a no-quorum error with a clearer refusal if this host has been removed from its cluster. Other errors are
 * returned unchanged.
 */
function explainRemoval(member: Member, error: unknown): unknown {
  if (!(error instanceof N3xError) || error.code !== ERROR_CODES.noQuorum || !member.takenOut) return error;
  return new N3xError(ERROR_CODES.refused, TAKEN_OUT, { details: { ...error.details } });
}
