/**
 * This host as a member of a cluster: its loop (the host's logic, which does no I/O), connected with the transport, the
 * store and the drivers. It exists from `cluster init` or `join` (or the start of a daemon that is already a member)
 * until it leaves or stops.
 */

import { randomBytes, randomInt } from 'node:crypto';
import { dirname } from 'node:path';
import type { Duplex } from 'node:stream';
import { SeededRandom } from '@n3x/core/base/random';
import { imageFor } from '@n3x/core/host/images/reconcile';
import { mayServe, peersFor } from '@n3x/core/host/vm/store-paths';
import { RESTART_WAIT_MS, shouldKeepWaiting } from '@n3x/core/lease/restart-lease';
import { joinedLater } from '@n3x/core/loop/exclusion';
import { HAND_OVER_MS } from '@n3x/core/loop/hand-over';
import { DEFAULT_LOOP_OPTIONS, type LoopOptions } from '@n3x/core/loop/options';
import type { HostFacts, HostSettings } from '@n3x/core/model/host/host';
import { hasKvm } from '@n3x/core/model/host/host';
import type { HostPaths } from '@n3x/core/model/host/paths';
import type { Secret } from '@n3x/core/model/secret/secret';
import type { DriverPort, ObservedVm } from '@n3x/core/ports/driver';
import type { FencePort } from '@n3x/core/ports/fence';
import type { SnapshotPort } from '@n3x/core/ports/snapshots';
import type { StandbyPort } from '@n3x/core/ports/standby';
import type { StoredState } from '@n3x/core/ports/storage';
import type { SystemPort } from '@n3x/core/ports/system';
import type { VolumePort } from '@n3x/core/ports/volumes';
import type { AuditLog } from '../audit/audit-log.ts';
import type { ChangeRecorder } from '../audit/change-recorder.ts';
import { storedPosition } from '../audit/stored-position.ts';
import { BackupDriver } from '../backups/backup-driver.ts';
import { bootId } from '../base/boot-clock.ts';
import { exec } from '../base/exec.ts';
import type { MemberView } from '../base/mark.ts';
import type { SendOwnRequest } from '../base/own-request.ts';
import type { Pace } from '../base/pace.ts';
import type { AgentConfig } from '../config/config.ts';
import { DeployDriver } from '../deploy/deploy-driver.ts';
import { formerFreezes } from '../drivers/fence/former-freezes.ts';
import { NeedsDriver } from '../drivers/needs/needs-driver.ts';
import { removeShaping, shapingPort } from '../drivers/network/host-shaping.ts';
import { NetworkDriver } from '../drivers/network/network-driver.ts';
import { PathFinder } from '../drivers/network/path-finder.ts';
import { NotifyDriver } from '../drivers/notify/notify-driver.ts';
import type { VolumeSource } from '../drivers/storage/copy/copy-link.ts';
import type { ImageDriver } from '../drivers/storage/images/image-driver.ts';
import type { MirrorDriver } from '../drivers/storage/mirrors/mirror-driver.ts';
import type { VolumeDriver } from '../drivers/storage/volume-driver.ts';
import { VolumeServer } from '../drivers/storage/volumes/volume-server.ts';
import type { LiveCluster } from '../drivers/vm/live/session.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import { FollowDriver } from '../follow/follow-driver.ts';
import type { BootServer } from '../netboot/boot-server.ts';
import { narHashOf } from '../nix/flake-lock.ts';
import type { NixOptions } from '../nix/nix-calls.ts';
import type { StorePeer } from '../nix/store-exchange.ts';
import { LossRecorder } from '../observe/forecast/loss-recorder.ts';
import { UsageHistory } from '../observe/history/usage-history.ts';
import type { Tracing } from '../observe/traces/tracing.ts';
import { MemberSecrets } from '../secrets/member-secrets.ts';
import { FileReaders } from '../single-files/readers.ts';
import type { DataDirectory } from '../store/data-directory.ts';
import type { ClusterMembership } from '../store/identity.ts';
import type { Stored } from '../store/level-store.ts';
import { CopyStreams } from '../transport/copy-streams.ts';
import { clusterExits, storageFinder } from '../transport/host-links.ts';
import { JOIN } from '../transport/join-messages.ts';
import { JoinServer } from '../transport/join-server.ts';
import { LanDiscovery } from '../transport/lan-discovery.ts';
import { Libp2pTransport } from '../transport/libp2p-transport.ts';
import { HISTORY_PROTOCOL, MemberStreams, STORE_PROTOCOL, TUNNEL_PROTOCOL } from '../transport/member-streams.ts';
import { MERGE } from '../transport/merge-messages.ts';
import type { PeerNode } from '../transport/node.ts';
import { Contacts } from './contacts.ts';
import { trackCommandFormat } from './data-format.ts';
import { acceptJoin, acceptMerge, hasSuperseded, MERGE_STEP_MS, mergingError } from './joining.ts';
import type { Journal } from './journal.ts';
import { KeyKeeper } from './key-keeper.ts';
import { LoopShell } from './loop-shell.ts';
import { createBootServer } from './netboot.ts';
import { Processes } from './processes.ts';
import { Rekeying } from './rekeying.ts';

/** The parts of a member. */
export interface MemberComponents {
  readonly config: AgentConfig;
  readonly data: DataDirectory;
  readonly node: PeerNode;
  /** The driver of the VMs. */
  readonly driver: DriverPort &
    Pick<MicrovmDriver, 'serveStore' | 'transfers' | 'processes' | 'userFilter' | 'examineDeclared' | 'adopt'>;
  readonly fence: FencePort;
  /** The deadline that an earlier n3xd left in the fencing watchdog. Undefined when it does not exist. */
  readonly fencedUntilMs: number | undefined;
  readonly volumes: VolumePort & Pick<VolumeDriver, 'store' | 'sweepAgain' | 'snapshots' | 'images' | 'observe'>;
  readonly snapshots: SnapshotPort;
  readonly images: Pick<ImageDriver, 'perform' | 'uploads'>;
  readonly standby: StandbyPort;
  readonly mirrors: MirrorDriver;
  readonly system: SystemPort;
  /** Speed limit for volume data that leaves this host. */
  readonly pace: Pace;
  readonly tracing: Tracing;
  readonly audit: AuditLog;
  readonly journal: Journal;
  nix(): NixOptions;
  /** The ports that the configuration now gives to n3xd. */
  readonly ownPorts: () => readonly number[];
  /** Whether this host is about to join another cluster. */
  isMerging(): boolean;
  /** Switches to the next TLS key. */
  rotateTls(): Promise<unknown>;
  /** Called when another member opens a tunnel to this host's API server. */
  onTunnel(duplex: Duplex, hostId: number): void;
  readonly sendOwnRequest: SendOwnRequest;
}

/** Information that a host reports about itself. */
export interface HostInfo {
  readonly addresses: readonly string[];
  readonly settings: HostSettings;
  readonly facts: HostFacts;
}

/** A running member. */
export class Member {
  /** The stored record of which cluster this host belongs to, and under which id and name. */
  readonly membership: ClusterMembership;
  /** Runs the loop in real time, and takes commands and reads for it. */
  readonly shell: LoopShell;
  readonly #transport: Libp2pTransport;
  readonly #tunnels: MemberStreams;
  readonly uploads: ImageDriver['uploads'];
  readonly #volumeServer: VolumeServer;
  readonly #volumeStreams: CopyStreams;
  readonly #storeStreams: MemberStreams;
  readonly #historyStreams: MemberStreams;
  readonly history: UsageHistory;
  readonly #joins: readonly { start(): Promise<void>; stop(): Promise<void> }[];
  readonly #rekeying: Rekeying;
  readonly #keyKeeper: KeyKeeper;
  readonly #losses: LossRecorder;
  /** Wraps the store, and writes the applied changes to the audit log. */
  readonly #auditRecorder: ChangeRecorder;
  /** The members that last said that they have not heard of this host yet. */
  readonly unaware = new Set<number>();
  /** This member's connections to the other members. */
  readonly contacts: Contacts;
  readonly processes = new Processes();
  readonly #discovery: LanDiscovery | null;
  readonly networks: NetworkDriver;
  readonly #needs: NeedsDriver;
  readonly secrets: MemberSecrets;
  readonly backups: BackupDriver;
  /** Opens backups and snapshots, for restoring single files. */
  readonly files: FileReaders;
  readonly netboot: BootServer | undefined;
  /** What live migrations need from this member. */
  readonly forMoves: LiveCluster;
  readonly #notify = new NotifyDriver((token, failure) => this.shell.handle({ type: 'notifyDone', token, failure }));
  readonly #follows: FollowDriver;
  readonly #deploys: DeployDriver;
  readonly #pathFinder: PathFinder;
  #paths: HostPaths | undefined;
  /** What {@link tell} has last passed to the loop, without the paths. */
  #info: HostInfo | undefined;
  #addresses: readonly string[] = [];
  #superseded = false;

  private constructor(
    components: MemberComponents & {
      readonly recorder: ChangeRecorder;
      readonly netboot: BootServer | undefined;
      readonly boot: Pick<LoopOptions, 'machineBootId' | 'formerFreezes'>;
    },
    membership: ClusterMembership,
    stored: StoredState,
    transport: Libp2pTransport,
    contacts: Contacts,
  ) {
    const { config, node, driver, volumes, system, fence, fencedUntilMs, journal } = components;
    this.membership = membership;
    this.#transport = transport;
    this.contacts = contacts;
    this.netboot = components.netboot;
    this.#auditRecorder = components.recorder;
    this.#pathFinder = new PathFinder({
      exec,
      journal,
      chosenLink: config.network.cluster,
      ownAddresses: () => this.#addresses,
      connected: (most) => transport.connectedPeers(most),
      onFound: (paths) => {
        this.#paths = paths;
        this.#reportInfo();
      },
    });
    this.networks = new NetworkDriver({
      onLinksChanged: () => void this.#pathFinder.lookAgain(),
      peerId: components.data.identity.firstPeerId ?? node.peerId,
      journal,
      directory: dirname(config.api.socket),
      trunk: config.network.trunk ?? undefined,
      links: config.network,
      ownPorts: components.ownPorts,
      userFilter: driver.userFilter,
      // The name server can have its own unit only if n3xd is a system service, so that both see the same links.
      hasUnits: process.env['NOTIFY_SOCKET'] === '/run/systemd/notify',
      onObserved: (networks, facts) => this.shell.handle({ type: 'networksObserved', networks, facts }),
    });
    this.#needs = new NeedsDriver({
      peerId: components.data.identity.firstPeerId ?? node.peerId,
      journal,
      directory: dirname(config.api.socket),
      stateDir: config.microvm.stateDir,
      onObserved: (found) => this.shell.handle({ type: 'needsObserved', found }),
    });
    this.backups = new BackupDriver({
      name: config.name,
      dataDir: config.dataDir,
      runDir: dirname(config.api.socket),
      openSecret: async (secret) => (await this.secrets.keyring()).open(secret),
      membership,
      journal,
      loop: () => this.shell,
      store: volumes.store,
      images: volumes.snapshots,
      templates: volumes.images,
      mirrors: components.mirrors.data,
      onVolumesFilled: () => void volumes.observe(),
      onAbandoned: () => volumes.sweepAgain(),
    });
    this.files = new FileReaders({
      name: config.name,
      dataDir: config.dataDir,
      images: volumes.snapshots,
      journal,
      hasKvm: () => hasKvm(this.shell.state.host(membership.hostId) ?? {}),
    });
    this.#follows = new FollowDriver(
      {
        name: config.name,
        dataDir: config.dataDir,
        stateDir: config.microvm.stateDir,
        nix: components.nix,
        sources: { nixpkgs: config.nix.nixpkgs, microvm: config.nix.microvm },
        state: () => this.shell.state,
        send: components.sendOwnRequest,
      },
      (token, outcome) => this.shell.handle({ type: 'followDone', token, outcome }),
    );
    this.#deploys = new DeployDriver(
      { hostId: membership.hostId, driver, send: components.sendOwnRequest, loop: () => this.shell },
      (token, outcome) => this.shell.handle({ type: 'deployDone', token, outcome }),
    );
    this.shell = new LoopShell(
      {
        ...DEFAULT_LOOP_OPTIONS,
        ...config.raft,
        hostId: membership.hostId,
        bootId: randomBytes(6).toString('hex'),
        ...components.boot,
        bootstrapPeers: membership.peers,
        ...(fencedUntilMs === undefined ? {} : { fencedUntilMs }),
      },
      {
        ...components.tracing.watch({ storage: this.#auditRecorder, driver, volumes }),
        audit: this.#auditRecorder,
        transport,
        fence,
        snapshots: components.snapshots,
        images: components.images,
        backups: this.backups,
        standby: components.standby,
        networks: this.networks,
        needs: this.#needs,
        shaping: shapingPort((input) => this.shell.handle(input)),
        notify: this.#notify,
        follow: this.#follows,
        deploy: this.#deploys,
        netboot: this.netboot,
        secrets: { perform: (token, action) => this.secrets.perform(token, action) },
        mirrors: components.mirrors,
        system,
        journal,
        random: new SeededRandom(randomInt(2 ** 48 - 1)),
      },
      stored,
    );
    this.shell.onInput = (input) => components.tracing.tracer?.input(input);
    const directories = { dataDir: config.dataDir, runDir: dirname(config.api.socket) };
    this.secrets = new MemberSecrets({ ...directories, hostId: membership.hostId, shell: this.shell, journal });
    const log = journal.log.bind(journal);
    this.#tunnels = new MemberStreams({
      protocol: TUNNEL_PROTOCOL,
      maxStreams: 256,
      node,
      transport,
      log,
      onStream: (duplex, from) => components.onTunnel(duplex, from),
    });
    this.uploads = components.images.uploads;
    this.forMoves = {
      source: (hostId) => this.volumeSource(hostId),
      hasQuorum: () => this.shell.status.hasQuorum,
      connectTaps: async () => void (await Promise.all([this.networks.observe(), this.#needs.observe()])),
      pace: components.pace,
    };
    this.#volumeServer = new VolumeServer({
      store: volumes.store,
      snapshots: volumes.snapshots,
      pace: components.pace,
      journal,
      mayServe: (readerId, request) => this.shell.mayServe(readerId, request),
      maySendSnapshot: (readerId, id) => this.shell.maySendSnapshot(readerId, id),
      imageFor: (readerId, id) => imageFor(this.shell.state, readerId, id) && volumes.images.whole(id),
      liveLink: (readerId, link) => driver.transfers.linkHandler(readerId, link),
    });
    this.#volumeStreams = new CopyStreams({
      node,
      transport,
      log,
      place: storageFinder(config.network),
      onStream: (duplex, from) => void this.#volumeServer.serve(duplex, from),
    });
    this.#storeStreams = new MemberStreams({
      protocol: STORE_PROTOCOL,
      maxStreams: 8,
      node,
      transport,
      log,
      onStream: (duplex) =>
        void driver.serveStore(duplex, (path, vm) => mayServe(this.shell.state, this.membership.hostId, path, vm)),
    });
    this.#historyStreams = new MemberStreams({
      protocol: HISTORY_PROTOCOL,
      maxStreams: 2,
      node,
      transport,
      log,
      onStream: (duplex) => void this.history.handOvers.receive(duplex),
    });
    this.history = new UsageHistory({
      config,
      hostId: membership.hostId,
      shell: this.shell,
      journal,
      processes: driver.processes,
      open: (hostId) => this.#historyStreams.open(hostId),
    });
    const admit = <Answer>(name: string, decide: () => Promise<Answer>) =>
      components.audit.noteJoin(name, components.isMerging() ? Promise.reject(mergingError()) : decide());
    const openSecret = async (secret: Secret) => (await this.secrets.keyring()).open(secret);
    this.#joins = [
      new JoinServer({
        protocol: JOIN,
        node,
        log,
        handle: (request, peerId) => admit(request.name, () => acceptJoin(this.shell, request, peerId)),
      }),
      new JoinServer({
        protocol: MERGE,
        node,
        log,
        requestMs: MERGE_STEP_MS,
        answerMs: MERGE_STEP_MS,
        handle: (request, peerId) => admit(request.name, () => acceptMerge(this.shell, openSecret, request, peerId)),
      }),
    ];
    this.#losses = new LossRecorder({ hostId: membership.hostId, shell: this.shell, journal });
    this.#keyKeeper = new KeyKeeper({
      hostId: membership.hostId,
      shell: this.shell,
      backups: this.backups,
      journal,
      keyring: () => this.secrets.keyring(),
    });
    this.#rekeying = new Rekeying({
      hostId: membership.hostId,
      shell: this.shell,
      data: components.data,
      node,
      journal,
      rotateTls: () => components.rotateTls(),
      beforePeerKey: async (limits) => {
        await this.secrets.rotate(limits);
        await this.handOver();
      },
    });
    this.#discovery = !config.listen.discovery
      ? null
      : new LanDiscovery({
          clusterId: membership.clusterId,
          log,
          get peerId() {
            return node.peerId;
          },
          exits: () => clusterExits(config, this.#addresses),
          isMissing: () => transport.isMissingPeers,
          tokenHash: (id) => this.shell.state.table('token').get(id)?.secretHash,
          onAnnouncement: (peerId, addresses) => transport.heardOf(peerId, addresses),
        });
  }

  /** Starts the loop with the stored data, reports this host to the cluster, and serves the other members. */
  static async start(
    components: MemberComponents,
    membership: ClusterMembership,
    stored: StoredState,
    info: HostInfo,
  ): Promise<Member> {
    const { node, journal } = components;
    const recorder = await components.audit.record({
      store: components.data.store,
      clusterId: membership.clusterId,
      stored: storedPosition(stored),
    });
    let member: Member | null = null;
    const contacts = new Contacts();
    const transport = new Libp2pTransport({
      node,
      clusterId: membership.clusterId,
      hostId: membership.hostId,
      log: journal.log.bind(journal),
      onMessage: (from, message, peerId) => member?.shell.handle({ type: 'received', from, peerId, message }),
      onPeer: (id, connected) => {
        member?.unaware.delete(id);
        contacts.changed(id, connected);
        member?.shell.handle({ type: 'peer', id, connected });
      },
      onContact: () => {
        if (member !== null) void member.#pathFinder.update();
      },
      joinedLater: (id) => member === null || joinedLater(member.shell.state, id),
      /**
       * The member `id` does not know this host. If its state is older than this host's join, that means nothing.
       * Otherwise it has refused this host.
       */
      onUnknown: (id, isBehind) => {
        if (isBehind) member?.unaware.add(id);
        else {
          member?.unaware.delete(id);
          member?.shell.handle({ type: 'refused', id });
        }
      },
      supersedes: (clusterId) => {
        const cluster = member?.shell.state.cluster;
        return cluster !== undefined && hasSuperseded(cluster, clusterId);
      },
      onSuperseded: (id) => {
        if (member !== null) member.#markSuperseded(id, journal);
      },
    });
    // The boot server calls its callback only after it has started, and by then the member below exists.
    const netboot = await createBootServer(components, membership.hostId, () => newMember);
    const freezes = await formerFreezes(components.config.microvm.stateDir).catch((error: unknown) => {
      journal.log('warn', 'fence.notesUnread', { message: String(error) });
      return [];
    });
    const boot = { machineBootId: await bootId(), formerFreezes: freezes };
    // From here to the start of the loop, nothing may wait for I/O: messages would arrive too early.
    await transport.start();
    const newMember: Member = new Member(
      { ...components, recorder, netboot, boot },
      membership,
      stored,
      transport,
      contacts,
    );
    member = newMember;
    await netboot?.start();
    await member.#tunnels.start();
    await member.#volumeStreams.start();
    await member.#storeStreams.start();
    await member.#historyStreams.start();
    for (const server of member.#joins) await server.start();
    member.tell(info);
    member.backups.start();
    member.files.start();
    trackCommandFormat(member.shell, components.data, journal);
    member.shell.start();
    member.#volumeStreams.prepare();
    member.#rekeying.start();
    member.history.start();
    await member.#keyKeeper.start();
    return member;
  }

  /** Passes the VMs that the driver has found on this host to the loop, and records their processes. */
  observed(vms: readonly ObservedVm[]): void {
    this.processes.observed(vms);
    this.shell.handle({ type: 'observed', vms });
  }

  /** Reports this host to the cluster, and its addresses to each reachable member. */
  tell(info: HostInfo): void {
    // Leave out the cluster's virtual IP, because it may soon move to another host.
    const virtualIpPart = `/${this.shell.state.cluster?.settings.address}/`;
    const addresses = info.addresses.filter((one) => !one.includes(virtualIpPart));
    this.#info = { ...info, addresses };
    this.#reportInfo();
    this.#addresses = addresses;
    this.#transport.announce(addresses);
    this.#discovery?.moved(addresses);
    void this.#pathFinder.update();
  }

  #reportInfo(): void {
    if (this.#info === undefined) return;
    const facts = { ...this.#info.facts, ...(this.#paths && { paths: this.#paths }) };
    this.shell.handle({ type: 'hostInfo', ...this.#info, facts });
  }

  /** The cluster's state and this host's id. Undefined until the state is as new as this host's join. */
  get view(): ReturnType<MemberView> {
    const { state } = this.shell;
    const { hostId } = this.membership;
    return hostId < (state.cluster?.nextHostId ?? 0) ? { state, hostId } : undefined;
  }

  /** Whether the other members say that this host is no longer a member. */
  get takenOut(): boolean {
    return this.shell.status.takenOut === true;
  }

  /** Whether another member has said that the cluster was recovered without this host. */
  get superseded(): boolean {
    return this.#superseded;
  }

  /** Records that the member `id` has said that the cluster was recovered without this host. */
  #markSuperseded(id: number, journal: Journal): void {
    if (this.#superseded) return;
    this.#superseded = true;
    this.shell.handle({ type: 'excluded' });
    journal.log('error', 'cluster.superseded', {
      peer: id,
      host: this.shell.state.host(id)?.name,
      message: 'the cluster was recovered without this host: join it again with "n3xctl cluster join TOKEN"',
    });
  }

  /** Tells the loop which of its writes the store has finished. */
  stored(stored: readonly Stored[]): void {
    for (const { token, outcome } of stored) this.shell.handle({ type: 'stored', token, outcome });
  }

  /** Opens a byte stream to the API server of another member. */
  tunnel(hostId: number): Promise<Duplex> {
    return this.#tunnels.open(hostId);
  }

  /**
   * Requests the longer lease under which fenced VMs run while the daemon restarts, and waits for a limited time. The
   * daemon may end in any case. Without this lease, the VMs are frozen at the end of the current one.
   */
  async requestRestartLease(journal: Journal): Promise<void> {
    this.shell.handle({ type: 'restarting' });
    const beganMs = performance.now();
    while (shouldKeepWaiting(this.shell.restartLease, performance.now() - beganMs)) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    const { restartLease } = this.shell;
    if (restartLease === 'held') journal.log('info', 'restart.leaseHeld', { seconds: this.#restartSeconds() });
    // `yielding`: this host was still trying to pass its vote to another host.
    else if (restartLease === 'yielding') {
      journal.log('warn', 'restart.voteKept', {
        message: 'no other host took over as voter: there is no quorum until this host is back',
      });
    } else if (restartLease !== 'unneeded') {
      const why =
        restartLease === 'failed'
          ? 'the fencing watchdog could not be armed for a longer lease'
          : `the cluster granted no lease for the restart within ${RESTART_WAIT_MS / 1000} s; perhaps it has no quorum`;
      journal.log('warn', 'restart.leaseNotHeld', {
        message: `${why}: fenced microVMs that need it are frozen in a few seconds unless n3xd returns before`,
      });
    }
  }

  #restartSeconds(): number {
    return Math.floor((this.shell.state.host(this.membership.hostId)?.restarting?.holdMs ?? 0) / 1000);
  }

  /** A host to copy volumes and snapshots from. */
  volumeSource(hostId: number): VolumeSource {
    const name = this.shell.state.host(hostId)?.name ?? String(hostId);
    return { name, open: () => this.#volumeStreams.open(hostId) };
  }

  /** Hosts that may have a store path of a VM, the likeliest first. */
  storePeers(vm: string, path: string): StorePeer[] {
    return peersFor(this.shell.state, this.membership.hostId, vm, path).map(({ host: { id, name }, pin }) => ({
      name,
      open: () => this.#storeStreams.open(id),
      // A `pin` (a locked flake reference) means that the host is not trusted. It may send only a source with that
      // hash.
      ...(pin && { narHash: narHashOf(pin) ?? '' }),
    }));
  }

  /** Hands over leadership, if held, and waits for the successor for a limited time. */
  async handOver(): Promise<void> {
    if (this.shell.status.role !== 'leader') return;
    this.shell.handle({ type: 'handOver' });
    const deadline = performance.now() + HAND_OVER_MS;
    while (this.shell.status.role === 'leader' && performance.now() < deadline) {
      if (this.shell.status.confState.voters.length < 2) return;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  /** Removes what only members have from this host: usage history, secrets, networks and traffic shaping. */
  async leave(): Promise<void> {
    this.#pathFinder.stop();
    this.shell.stop();
    await this.history.leave();
    await this.secrets.leave();
    await this.networks.remove();
    await this.#needs.remove();
    await removeShaping();
  }

  /** Ends the loop and all its connected parts. VMs are not touched. */
  async stop(): Promise<void> {
    this.shell.stop();
    this.#losses.stop();
    this.#notify.close();
    await this.#follows.stop();
    await this.#deploys.stop();
    await this.history.stop();
    await this.netboot?.stop();
    await this.#keyKeeper.stop();
    await this.backups.stop();
    await this.files.stop();
    await this.#rekeying.stop();
    await this.#auditRecorder.close(this.shell.state.index);
    await this.secrets.stop();
    await this.networks.close();
    await this.#needs.close();
    this.#discovery?.stop();
    for (const server of this.#joins) await server.stop();
    this.#volumeServer.close();
    await this.#volumeStreams.stop();
    await this.#storeStreams.stop();
    await this.#historyStreams.stop();
    await this.#tunnels.stop();
    await this.#transport.stop();
  }
}
