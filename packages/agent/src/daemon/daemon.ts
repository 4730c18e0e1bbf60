/**
 * n3xd: one host. Starts its parts in order, joins and leaves clusters, and stops without touching a VM.
 *
 * A membership is the host's stored record that it belongs to one cluster. A {@link Member} is the running part of the
 * daemon that takes part in that cluster.
 */
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ClusterRestoreRequest, ClusterRestoreView } from '@n3x/core/api/cluster-restore';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseToken } from '@n3x/core/join/token';
import { BOOTSTRAP_CONF_STATE, BOOTSTRAP_POSITION, bootstrapRecords, FIRST_HOST_ID } from '@n3x/core/machine/bootstrap';
import { SLOT_COUNT } from '@n3x/core/machine/vm/allocation';
import { lineageOf, NEW_CLUSTER_SETTINGS } from '@n3x/core/model/cluster/cluster';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { ApiBackend, Joined, JoinOptions, RequestOptions } from '../api/calls/backend.ts';
import { type FleetlockServer, startFleetlock } from '../api/fleetlock/server.ts';
import { sendOwnRequest } from '../api/own-requests.ts';
import { RemoteApi, situationOf } from '../api/remote/remote-api.ts';
import { type ApiServer, startApiServer } from '../api/server.ts';
import { AuditLog } from '../audit/audit-log.ts';
import { exec } from '../base/exec.ts';
import { Pace } from '../base/pace.ts';
import { N3X_VERSION } from '../base/version.ts';
import type { AgentConfig } from '../config/config.ts';
import { applyReload, type LoadedConfig, loadConfig, planReload, withMemberName } from '../config/load.ts';
import { configuredPorts } from '../config/ports.ts';
import { HandOvers } from '../deploy/hand-overs.ts';
import type { FenceDirectory } from '../drivers/fence/fence-directory.ts';
import { isShuttingDown } from '../drivers/host/host-shutdown.ts';
import { DiskHealth } from '../drivers/smart/disk-health.ts';
import type { VolumeDriver } from '../drivers/storage/volume-driver.ts';
import type { SystemDriver } from '../drivers/system/system-driver.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import { openMigrated } from '../migrations/data-directory.ts';
import { migrateHostFiles } from '../migrations/host-files.ts';
import { SpaceMeter } from '../observe/metrics/space-meter.ts';
import { Tracing } from '../observe/traces/tracing.ts';
import type { DataDirectory } from '../store/data-directory.ts';
import type { ClusterMembership } from '../store/identity.ts';
import { installedName } from '../store/installed.ts';
import { addressFinder, clusterExits } from '../transport/host-links.ts';
import type { JoiningHost } from '../transport/join-client.ts';
import type { LanExit } from '../transport/lan-sockets.ts';
import { PeerNode } from '../transport/node.ts';
import { askStanding, serveStanding } from '../transport/standing.ts';
import { AddressWatch } from './address-watch.ts';
import { requireJoinable, requireNoCluster } from './already-member.ts';
import { DaemonBackend } from './backend.ts';
import { becomeConfiguredMember } from './configured-membership.ts';
import { serveProbes } from './diagnosis.ts';
import { buildOptions, createDrivers, type Drivers } from './drivers.ts';
import { type Fencing, openFenceDirectory } from './fencing.ts';
import { findAndJoin, findAndMerge } from './find-and-join.ts';
import type { Journal } from './journal.ts';
import { removeHost, removeSelf } from './leaving.ts';
import { type HostInfo, Member } from './member.ts';
import { Merging } from './merging.ts';
import { createDaemonMetrics, type DaemonMetrics } from './metrics.ts';

/** Time limit in ms for another host's answer when this host joins or creates a cluster as configured. */
const JOIN_TIMEOUT_MS = 15_000;
/** Time limit in ms for another host to say whether it is a member, or is about to create a cluster. */
const STANDING_TIMEOUT_MS = 5_000;

/** A running host. */
export class Daemon {
  readonly audit: AuditLog;
  readonly #journal: Journal;
  readonly #data: DataDirectory;
  readonly #node: PeerNode;
  readonly #vmDriver: MicrovmDriver;
  readonly #fencing: Fencing;
  readonly #volumes: VolumeDriver;
  readonly snapshots: Drivers['snapshots'];
  readonly #images: Drivers['images'];
  readonly #standby: Drivers['standby'];
  readonly #mirrors: Drivers['mirrors'];
  readonly #system: SystemDriver;
  readonly #probes: Drivers['probes'];
  readonly disks: DiskHealth;
  readonly space: SpaceMeter;
  /** The host's limit on the speed of volume copies. */
  readonly #copyPace: Pace;
  readonly #addresses: AddressWatch;
  /** The API for clients on other machines. */
  readonly remote: RemoteApi;
  readonly tracing: Tracing = new Tracing(this, N3X_VERSION);
  readonly metrics: DaemonMetrics;
  readonly handOvers: HandOvers;
  readonly #startedAtMs = performance.now();
  #loadedConfig: LoadedConfig;
  #facts: HostFacts;
  #api: ApiServer | null = null;
  #fleetlock: FleetlockServer | null = null;
  #member: Member | null = null;
  /** Whether an init, join, restore or leave is running. Only one of them may. */
  #isChangingMembership = false;
  #stopping: Promise<void> | null = null;
  readonly #shutdown = new AbortController();
  readonly #merging: Merging;
  /** Why the token in the configuration does not take this host from its own cluster into another. */
  #joinProblem: string | undefined;

  private constructor(
    parts: Drivers & { loaded: LoadedConfig; journal: Journal; data: DataDirectory; node: PeerNode },
  ) {
    this.#loadedConfig = parts.loaded;
    this.#copyPace = new Pace(parts.loaded.config.volumes.copyMibPerSecond);
    this.#journal = parts.journal;
    this.audit = new AuditLog(this.config.audit, () => this.config.name, parts.journal);
    this.#data = parts.data;
    this.#node = parts.node;
    this.#vmDriver = parts.driver;
    this.#fencing = parts.fencing;
    this.#volumes = parts.volumes;
    this.snapshots = parts.snapshots;
    this.#images = parts.images;
    this.#standby = parts.standby;
    this.#mirrors = parts.mirrors;
    this.#system = parts.system;
    this.#facts = parts.facts;
    this.#probes = parts.probes;
    const kept = { path: join(parts.data.path, 'disks.json'), journal: parts.journal };
    this.disks = new DiskHealth({ exec, root: '/', kept });
    this.space = new SpaceMeter({ config: this.config, journal: parts.journal });
    this.remote = new RemoteApi(
      {
        dataDir: this.config.dataDir,
        journal: this.#journal,
        situation: () => situationOf(this.config, this.addresses, this.#member?.view),
        accept: (stream, entrance) => this.#accept(stream, entrance),
      },
      () => this.#member?.tell(this.#hostInfo()),
    );
    this.handOvers = new HandOvers(dirname(this.config.api.socket), (handOver) =>
      this.#member?.shell.handle({ type: 'handedOver', handOver }),
    );
    this.#merging = new Merging({
      data: this.#data,
      driver: this.#vmDriver,
      journal: this.#journal,
      signal: this.#shutdown.signal,
      config: () => this.config,
      self: () => this.#applicant(),
      ask: (...parts) => findAndMerge({ node: this.#node, exits: this.#exits() }, ...parts),
      stopMember: () => this.#stopMember(),
      startMember: (membership, stored) => this.#startMember(membership, stored),
    });
    this.metrics = createDaemonMetrics(this, this.#data, this.#copyPace, () => this.#facts);
    this.#addresses = new AddressWatch(addressFinder(this.config, this.#node, this.#journal), (addresses) => {
      this.#journal.log('info', 'daemon.addressesChanged', { addresses });
      this.#member?.tell(this.#hostInfo());
    });
  }

  /**
   * Starts the host: data directory, network, driver, membership (if it has one), and API. Throws when something
   * prevents that.
   */
  static async start(configured: LoadedConfig, journal: Journal): Promise<Daemon> {
    let daemon: Daemon | null = null;
    const data = await openMigrated(configured.config.dataDir, {
      n3xVersion: N3X_VERSION,
      onStored: (stored) => daemon?.member?.stored(stored),
    });
    let node: PeerNode | null = null;
    try {
      const storedMembership = data.identity.cluster;
      const loaded = withMemberName(
        configured,
        storedMembership?.name ?? configured.values.name ?? (await installedName(data.path)),
      );
      const { config } = loaded;
      node = await PeerNode.start({
        identity: { peerId: data.identity.peerId, privateKey: data.privateKey, formerKeys: data.identity.formerKeys },
        listen: config.listen.addresses,
        log: journal.log.bind(journal),
      });
      const drivers = await createDrivers(config, journal, storedMembership !== undefined, () => daemon);
      const { driver, volumes, system, fencing } = drivers;
      daemon = new Daemon({ loaded, journal, data, node, ...drivers });
      await fencing.endFormerWatchdogs();
      await daemon.disks.load();
      await daemon.tracing.refresh();
      await daemon.remote.refresh();
      await daemon.#merging.load();
      if (storedMembership !== undefined && !daemon.#merging.isPending)
        await daemon.#startMember(storedMembership, data.stored);
      await daemon.metrics.outlets.configure(config.metrics);
      const pools = config.pools.map(({ path }) => path);
      void migrateHostFiles({ layout: driver.layout, pools, member: () => daemon?.member?.view }, journal);
      driver.start();
      volumes.start();
      drivers.snapshots.start();
      void system.start();
      // Refresh again, now that the cluster's virtual IP is known. Even the first browser must get the certificate that
      // names this address, because that is the certificate which it has accepted before.
      await daemon.remote.refresh();
      daemon.#api = await startApiServer({
        backend: new DaemonBackend(daemon),
        ...config.api,
        hasName: (name) => daemon?.remote.hasName(name) === true,
        journal,
      });
      if (config.fleetlock !== null) {
        daemon.#fleetlock = await startFleetlock(new DaemonBackend(daemon), config.fleetlock, journal);
      }
      await serveProbes(node, daemon, new DaemonBackend(daemon));
      daemon.#startMonitoring();
      await daemon.#becomeConfiguredMember();
      daemon.#merging.keepTrying();
      return daemon;
    } catch (error) {
      await daemon?.metrics.outlets.close();
      await daemon?.remote.close();
      await daemon?.member?.stop();
      await node?.stop();
      await data.close();
      throw error;
    }
  }

  get loaded(): LoadedConfig {
    return this.#loadedConfig;
  }

  get config(): AgentConfig {
    return this.#loadedConfig.config;
  }

  get journal(): Journal {
    return this.#journal;
  }

  get member(): Member | null {
    return this.#member;
  }

  get system(): SystemDriver {
    return this.#system;
  }

  get driver(): MicrovmDriver {
    return this.#vmDriver;
  }

  /** Directory of the current membership's fencing watchdog. */
  get fenceDirectory(): FenceDirectory {
    return this.#fencing.directory;
  }

  get peerId(): string {
    return this.#data.identity.peerId;
  }

  get addresses(): string[] {
    return [...this.#addresses.addresses];
  }

  get uptimeSeconds(): number {
    return Math.floor((performance.now() - this.#startedAtMs) / 1000);
  }

  /** What the join of this host waits for, while its own cluster is stopped for that. */
  get joining(): string | undefined {
    return this.#merging.pendingText;
  }

  /** Returns the member. Throws when this host belongs to no cluster. */
  requireMember(): Member {
    if (this.#member !== null) return this.#member;
    throw new N3xError(
      ERROR_CODES.notInitialised,
      this.joining ??
        `host ${this.config.name} belongs to no cluster yet: create one with "n3xctl cluster init", or join one with "n3xctl cluster join TOKEN"`,
    );
  }

  /** Creates a new cluster with this host as its only member. */
  init(clusterName: string): Promise<{ clusterId: string; hostId: number }> {
    return this.#changeMembership(async () => {
      requireNoCluster(this.#data.identity.cluster);
      const clusterId = randomBytes(16).toString('hex');
      const records = bootstrapRecords({
        clusterId,
        clusterName,
        settings: NEW_CLUSTER_SETTINGS,
        macMask: randomBytes(3).readUIntBE(0, 3),
        firstVmOrdinal: randomInt(1, SLOT_COUNT / 2),
        atMs: Date.now(),
        host: { name: this.config.name, uid: randomUUID(), peerId: this.peerId, ...this.#hostInfo() },
      });
      const membership = { clusterId, hostId: FIRST_HOST_ID, name: this.config.name, peers: [] };
      await this.#volumes.beforeJoiningCluster();
      const stored = await this.#data.becomeMember(membership, {
        meta: { ...BOOTSTRAP_POSITION, confState: BOOTSTRAP_CONF_STATE },
        records,
      });
      await this.#startMember(membership, stored);
      return { clusterId, hostId: FIRST_HOST_ID };
    });
  }

  /**
   * Joins the cluster that created the token. A failed join changes nothing on this host, and a repeated join gets the
   * same answer. A member may join the recovered version of its own cluster, and the only host of a cluster any other,
   * with its objects. Its VMs keep running meanwhile.
   */
  join(tokenText: string, options: JoinOptions): Promise<Joined> {
    return this.#changeMembership(async () => {
      const parsed = parseToken(tokenText);
      if (!parsed.ok) throw new N3xError(ERROR_CODES.tokenInvalid, parsed.message);
      const { token } = parsed;
      const former = this.#data.identity.cluster;
      if (former?.joinedWith === token.id) return { clusterId: former.clusterId, hostId: former.hostId };
      const brings = !options.abandon && this.#isAlone && former?.clusterId.startsWith(token.clusterPrefix) === false;
      if (brings || this.#merging.isPending) return await this.#merging.join(this.#member, tokenText, token);
      if (former !== undefined) {
        // With `abandon`, the user leaves the old cluster even if it still has a quorum.
        const hasQuorum = !options.abandon && this.#member?.shell.status.hasQuorum === true;
        requireJoinable(former, {
          clusterPrefix: token.clusterPrefix,
          hasQuorum,
          takenOut: this.#member?.takenOut === true,
        });
      }
      const { name } = this.config;
      const self = this.#applicant();
      const accepted = await findAndJoin(
        this.#node,
        token,
        former === undefined ? self : { ...self, formerClusterId: former.clusterId },
        this.#exits(),
        options.timeoutMs,
      );
      const { clusterId, hostId } = accepted;
      const peers = accepted.peers.filter((peer) => peer.id !== hostId);
      const membership = { clusterId, hostId, name, peers, joinedWith: token.id };
      if (former === undefined) await this.#volumes.beforeJoiningCluster();
      const stored = await (former === undefined
        ? this.#data.becomeMember(membership)
        : this.#changeCluster(membership));
      await this.#startMember(membership, stored);
      return { clusterId, hostId };
    });
  }

  /** Makes this host the only member of a lost cluster, whose state is in a repository. It can be repeated. */
  restore(
    request: ClusterRestoreRequest,
    limits: Pick<RequestOptions, 'timeoutMs' | 'signal'>,
  ): Promise<ClusterRestoreView> {
    return this.#changeMembership(async () => {
      const { planRestoreInTime: planWithin, repeatedRestore } = await import('./restoring.ts');
      if (this.#data.identity.cluster !== undefined) return repeatedRestore(this.#member?.shell.state, request);
      const { config, peerId, journal } = this;
      const host = { name: config.name, uid: randomUUID(), peerId, ...this.#hostInfo(), addresses: this.addresses };
      const identity = { peerId, privateKey: this.#data.privateKey };
      const plan = await planWithin({ config, host, identity, journal }, request, limits);
      if (request.dryRun) return plan.view;
      const { hostId, meta, records } = plan.renewed;
      const membership = { clusterId: plan.clusterId, hostId, name: config.name, peers: [] };
      await plan.keep();
      // `keepsPlace`: this host replaces the lost host of the same name, so the volumes on its disks stay valid.
      if (!plan.keepsPlace) await this.#volumes.beforeJoiningCluster();
      await this.#startMember(membership, await this.#data.becomeMember(membership, { meta, records }));
      return plan.view;
    });
  }

  /** Removes a host from the cluster. If it is this host, it forgets the cluster afterwards, or cancels its merge. */
  async leave(host: string | undefined, options: RequestOptions): ReturnType<ApiBackend['leave']> {
    if (host === undefined && this.#merging.isPending)
      return { changed: true, index: 0, notes: await this.#merging.cancel() };
    const member = this.requireMember();
    const name = host ?? member.membership.name;
    if (name !== member.membership.name) return await removeHost(member, name, options);
    return await this.#changeMembership(async () => {
      const result = await removeSelf(member, options);
      await this.#forgetCluster(member);
      return result;
    });
  }

  /**
   * Reloads the configuration file and applies all keys that need no restart. Throws when the file is invalid, and then
   * changes nothing.
   */
  async reload(): Promise<void> {
    const { file } = this.config;
    if (file === null) return;
    const next = await loadConfig(file);
    const plan = planReload(this.#loadedConfig, next);
    this.#journal.log('info', 'daemon.reloaded', { applied: plan.applied, needRestart: plan.needRestart });
    this.#loadedConfig = applyReload(this.#loadedConfig, next);
    const { config } = this.#loadedConfig;
    this.#journal.setLevel(config.log.level);
    this.#vmDriver.reconfigure(buildOptions(config));
    this.#copyPace.set(config.volumes.copyMibPerSecond);
    this.#member?.tell(this.#hostInfo());
    // The host's ports may have changed.
    void this.#member?.networks.observe();
    await this.tracing.refresh();
    await Promise.all([this.remote.refresh(), this.metrics.outlets.configure(config.metrics)]);
  }

  /**
   * If the whole host is shutting down, announces that to the cluster, and shuts the VMs down under a lease that is
   * long enough for them.
   */
  async shutDownGuests(): Promise<void> {
    const shell = this.#member?.shell;
    if (shell === undefined || !(await isShuttingDown())) return;
    shell.handle({ type: 'restarting', cause: 'shutdown' });
    if (await this.#vmDriver.shutDownGuests()) shell.handle({ type: 'guestsOff' });
  }

  /** Hands over leadership and ends everything except the VMs. May be called twice. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#shutdown.abort();
    await this.#merging.stop();
    const member = this.#member;
    await member?.requestRestartLease(this.#journal);
    await member?.handOver();
    this.#addresses.stop();
    await this.#fleetlock?.close();
    await this.metrics.outlets.close();
    await this.#api?.close();
    await this.remote.close();
    await Promise.all([this.snapshots.close(), this.#images.close(), this.#standby.close(), this.#vmDriver.close()]);
    await this.#volumes.close();
    this.#mirrors.close();
    await this.#system.close();
    await this.#member?.stop();
    await this.#fencing.close();
    await this.#node.stop();
    await this.audit.close();
    await this.#data.close();
    await this.tracing.close();
  }

  /**
   * Starts to watch the host's probes, disks and free space, and tests the fencing watchdog. Each result is reported to
   * the cluster. VMs that need the watchdog wait for its test.
   */
  #startMonitoring(): void {
    this.#probes.watch(this.#shutdown.signal, () => this.#member?.tell(this.#hostInfo()));
    this.#vmDriver.kept.watch(this.#shutdown.signal, () => this.#member?.tell(this.#hostInfo()));
    this.disks.watch(this.#shutdown.signal, () => this.#member?.tell(this.#hostInfo()));
    this.space.watch(this.#shutdown.signal, () => this.#member?.tell(this.#hostInfo()));
    this.#fencing.watch(() => this.#member?.tell(this.#hostInfo()));
    this.#fencing.try((fence) => {
      this.#facts = { ...this.#facts, fence };
      this.#member?.tell(this.#hostInfo());
    });
  }

  /** Tells other hosts whether this host is a member, and starts to join or create a cluster as configured. */
  async #becomeConfiguredMember(): Promise<void> {
    const isMember = () => this.#data.identity.cluster !== undefined;
    const createsCluster = this.config.cluster.init;
    await serveStanding(this.#node, () => ({ member: isMember(), founds: createsCluster && !isMember() }));
    this.#node.allowNonMembers(true);
    const { signal } = this.#shutdown;
    const applicant = {
      config: this.config,
      journal: this.#journal,
      addresses: this.addresses,
      isMember,
      mayMerge: (clusterPrefix?: string) => this.#mayMerge(clusterPrefix),
      report: (problem: string | undefined) => {
        this.#joinProblem = problem;
        this.#member?.tell(this.#hostInfo());
      },
      join: (token: string) => this.join(token, { timeoutMs: JOIN_TIMEOUT_MS, abandon: false, signal }),
      init: (name: string) => this.init(name),
      ask: (address: string) => askStanding(this.#node, address, STANDING_TIMEOUT_MS),
      sleep: (ms: number) => setTimeout(ms, undefined, { signal }).catch(() => undefined),
    };
    void becomeConfiguredMember(applicant, signal).catch((error: unknown) =>
      this.#journal.log('error', 'cluster.notJoined', { message: describeError(error) }),
    );
  }

  async #startMember(membership: ClusterMembership, stored: DataDirectory['stored']): Promise<void> {
    await this.#fencing.switchTo(await openFenceDirectory(this.config, true));
    this.#member = await Member.start(
      {
        config: this.config,
        data: this.#data,
        node: this.#node,
        driver: this.#vmDriver,
        fence: this.#fencing.port,
        fencedUntilMs: await this.#fencing.directory.deadlineMs(),
        volumes: this.#volumes,
        snapshots: this.snapshots,
        images: this.#images,
        standby: this.#standby,
        mirrors: this.#mirrors,
        system: this.#system,
        pace: this.#copyPace,
        tracing: this.tracing,
        audit: this.audit,
        journal: this.#journal,
        nix: () => buildOptions(this.config).nix,
        ownPorts: () => configuredPorts(this.config),
        isMerging: () => this.#merging.isUnderWay,
        rotateTls: () => this.remote.rotate(),
        onTunnel: (duplex, hostId) => this.#accept(duplex, { via: 'tunnel', hostId }),
        sendOwnRequest: (request, signal) => sendOwnRequest((...parts) => this.#accept(...parts), request, signal),
      },
      membership,
      stored,
      this.#hostInfo(),
    );
    this.#data.releaseStored();
    // Report facts that changed before the member existed, such as the result of the watchdog's test.
    this.#member.tell(this.#hostInfo());
    this.#vmDriver.observeAgain();
    this.#volumes.observeAgain();
    this.snapshots.observeAgain();
    this.#images.observeAgain();
    this.#standby.watch();
    this.#mirrors.watch();
    this.#system.observeAgain();
    await this.handOvers.repeat();
    this.#journal.log('info', 'daemon.member', { cluster: membership.clusterId, hostId: membership.hostId });
  }

  /** Aborts the work for the cluster, stops the member, and deletes the stored membership. */
  async #forgetCluster(member: Member): Promise<void> {
    this.#member = null;
    await Promise.all([
      this.#volumes.abortCopies(),
      this.snapshots.abortFetches(),
      this.#images.abortWork(),
      this.#standby.releaseAll(),
    ]);
    await member.leave();
    await member.stop();
    try {
      await this.#data.leaveCluster();
    } finally {
      // The membership may have ended although the disk could not be cleared.
      if (this.#data.identity.cluster === undefined) await this.#endMembership(member);
    }
  }

  /** Resets the daemon to a host without a cluster. */
  async #endMembership(member: Member): Promise<void> {
    // Take all VMs off the fencing watchdog: without a cluster, no new lease would ever thaw them.
    this.#vmDriver.watch([]);
    await this.#fencing.switchTo(await openFenceDirectory(this.config, false));
    this.#loadedConfig = withMemberName(this.#loadedConfig, undefined);
    this.#node.allowNonMembers(true);
    this.#journal.log('info', 'daemon.left', { cluster: member.membership.clusterId });
  }

  /** Passes a connection to the API server, or closes it if that server has not started yet. */
  #accept(...[stream, entrance]: Parameters<ApiServer['accept']>): void {
    if (this.#api === null) stream.destroy();
    else this.#api.accept(stream, entrance);
  }

  /** What this host reports about itself to the cluster. */
  #hostInfo(): HostInfo {
    const { nixpkgs, microvm } = this.config.nix;
    return {
      addresses: this.addresses,
      settings: this.config.settings,
      facts: {
        ...this.#probes.addTo(this.#facts),
        ...this.disks.facts,
        ...this.space.facts,
        ...this.#fencing.facts,
        ...this.#vmDriver.kept.facts,
        ...this.remote.facts,
        ...(this.#joinProblem !== undefined && this.#isAlone && { joinProblem: this.#joinProblem }),
        sources: { nixpkgs, microvm },
      },
    };
  }

  /** What this host says about itself when it joins. */
  #applicant(): JoiningHost {
    const {
      settings,
      facts: { joinProblem: _, ...facts },
    } = this.#hostInfo();
    return { uid: randomUUID(), name: this.config.name, addresses: this.addresses, settings, facts };
  }

  /** The interfaces on which this host searches for members that have moved. */
  #exits(): LanExit[] {
    return this.config.listen.discovery ? clusterExits(this.config, this.addresses) : [];
  }

  /** Whether this host is the only one of its cluster. One that has just joined may still see an older state. */
  get #isAlone(): boolean {
    return this.#member?.view?.state.hostCount === 1;
  }

  /**
   * Whether a token in the configuration may take this host into another cluster. It must have made its own, and be its
   * only host. A token for an earlier version of that cluster is merely left over.
   */
  #mayMerge(clusterPrefix: string | undefined): boolean {
    if (this.#merging.isUnderWay) return true;
    const cluster = this.#member?.view?.state.cluster;
    if (cluster === undefined || !this.#isAlone || this.#data.identity.cluster?.joinedWith !== undefined) return false;
    return clusterPrefix === undefined || !lineageOf(cluster).some((id) => id.startsWith(clusterPrefix));
  }

  /** Stops the member, and leaves the host as it is. The loop ends before this returns. */
  async #stopMember(): Promise<void> {
    const member = this.#member;
    this.#member = null;
    member?.shell.stop();
    await Promise.all([this.#volumes.abortCopies(), this.snapshots.abortFetches(), this.#images.abortWork()]);
    await member?.stop();
    this.#node.allowNonMembers(true);
  }

  /**
   * Ends the membership in one cluster and records the one in another. A failure ends the process, which then restarts
   * with the old membership.
   */
  async #changeCluster(membership: ClusterMembership): Promise<DataDirectory['stored']> {
    await this.#stopMember();
    try {
      return await this.#data.changeCluster(membership);
    } catch (error) {
      this.#journal.fatal('daemon.changeFailed', { message: describeError(error) });
      throw error;
    }
  }

  /** Runs an init, join, restore or leave. Throws if another one is running. */
  async #changeMembership<T>(work: () => Promise<T>): Promise<T> {
    if (this.#isChangingMembership) {
      throw new N3xError(
        ERROR_CODES.conflict,
        'this host is currently joining or leaving a cluster: try again in a moment',
      );
    }
    this.#isChangingMembership = true;
    try {
      return await work();
    } catch (error) {
      this.#journal.log('warn', 'daemon.changeFailed', { message: describeError(error) });
      throw error;
    } finally {
      this.#isChangingMembership = false;
    }
  }
}
