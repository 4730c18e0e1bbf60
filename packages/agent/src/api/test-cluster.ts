/** For tests of the API: a cluster in memory with the real state machine, and a client for its Unix sockets. */

import { fail } from 'node:assert';
import { mkdtemp, rm } from 'node:fs/promises';
import { request as httpRequest, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Duplex, duplexPair, PassThrough, Readable } from 'node:stream';
import type { FoundVmView, OrphanView } from '@n3x/core/api/adoption-routes';
import type { HandOver } from '@n3x/core/api/deploy-routes';
import type { LocalStatus } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import { Archive } from '@n3x/core/history/archive';
import { applyConfState, applyProposal } from '@n3x/core/machine/apply';
import { BOOTSTRAP_POSITION, bootstrapRecords } from '@n3x/core/machine/bootstrap';
import { COMMAND_FORMATS, type Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { HostRole } from '@n3x/core/model/host/host';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Stamp } from '@n3x/core/model/user/actor';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { Neighbours } from '@n3x/core/ports/networks';
import type { AccessNote } from '../access/access-host.ts';
import { AuditLog } from '../audit/audit-log.ts';
import { testBackups } from '../backups/test-backups.ts';
import { exec } from '../base/exec.ts';
import { HostPower } from '../drivers/host/host-shutdown.ts';
import { steadyMeter } from '../drivers/usage/test-meter.ts';
import type { Keyring } from '../secrets/keyring.ts';
import { testKeyring } from '../secrets/test-keyring.ts';
import { FileReaders } from '../single-files/readers.ts';
import type {
  ApiBackend,
  ChangeListener,
  HostAdoption,
  HostSystems,
  LogOptions,
  RequestOptions,
  Timeline,
} from './calls/backend.ts';
import type { Sight } from './calls/sight.ts';
import { type ApiServer, startApiServer } from './server.ts';
import type { WatchLimits } from './watch.ts';

const facts = {
  fence: { works: true, message: 'armed' },
  system: 'x86_64-linux' as const,
  vcpu: 8,
  memoryMib: 8192,
  features: ['nix'],
  qemu: { oldest: '6.0', newest: '9.2', firmwares: ['uefi' as const], tpm: false },
  kernel: '6.1',
  n3xVersion: '0.1.0',
  policyLanguage: POLICY_LANGUAGE,
  commandFormats: [...COMMAND_FORMATS] as [number, number],
};
const settings = { role: 'server' as const, labels: {}, capacity: {}, reserve: { vcpu: 1, memoryMib: 512 } };

/** State shared by the hosts of a test, as if replication were instant. */
export class TestCluster {
  state: ClusterState | null = null;
  readonly history: ObjectChange[] = [];
  /** Changes up to and including this index are forgotten. */
  forgottenUpTo = 0;
  readonly listeners = new Set<ChangeListener>();
  quorum = true;
  /** The time in proposals. */
  nowMs = (): number => 2000;
  readonly hosts = new Map<number, TestHost>();

  /** The cluster `lab` with the voters n1, n2 and so on. Each has 7 vcpu and 7680 MiB for VMs. */
  static of(hosts: number): TestCluster {
    const cluster = new TestCluster();
    cluster.init('lab');
    for (let id = 2; id <= hosts; id++) cluster.addHost(`n${id}`, `peer-${id}`);
    return cluster;
  }

  init(clusterName: string): string {
    const host = { name: 'n1', uid: 'u-n1', peerId: 'peer-1', addresses: ['/ip4/127.0.0.1/tcp/1'], settings, facts };
    const clusterId = '0123456789abcdef0123456789abcdef';
    const records = bootstrapRecords({ clusterId, clusterName, atMs: 1000, host });
    this.state = ClusterState.fromRecords(BOOTSTRAP_POSITION.index, records);
    return clusterId;
  }

  /** Adds a host, as a voter. */
  addHost(name: string, peerId: string): void {
    const secretHash = 'a'.repeat(64);
    const id = String(this.state?.index).padStart(16, 'b');
    this.apply({ type: 'tokenCreate', id, secretHash, expiresAtMs: 1e15 });
    const joined = this.apply({
      type: 'hostJoin',
      tokenId: id,
      secretHash,
      peerId,
      uid: `u-${name}`,
      name,
      addresses: ['/ip4/127.0.0.1/tcp/2'],
      settings,
      facts,
    });
    if (!joined.ok || this.state === null) throw new Error('the host could not join');
    const voters = [...this.state.hosts()].map((host) => host.id);
    const confState = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const { objectChanges } = applyConfState(this.state, this.state.index + 1, confState);
    this.history.push(...objectChanges);
    for (const host of this.state.hosts()) this.apply({ type: 'hostReachable', hostId: host.id, reachable: true });
  }

  /** Applies a command at the next index and tells the listeners. */
  apply(command: Command, requestId = `test-${Math.random().toString(36).slice(2)}`, by?: Stamp): CommandResult {
    const { state } = this;
    if (state === null) throw new Error('no cluster');
    const index = state.index + 1;
    const outcome = applyProposal(state, { index, term: 1 }, { format: 2, requestId, atMs: this.nowMs(), command, by });
    if (outcome.type !== 'applied') throw new Error('unsupported');
    this.history.push(...outcome.objectChanges);
    for (const listener of [...this.listeners]) listener.changed(outcome.objectChanges);
    return outcome.result;
  }

  /** Places a VM on a host, like the scheduler. */
  assign(name: string, hostId: number): void {
    const vm = this.state?.vm(name);
    if (vm === undefined) throw new Error(`no VM ${name}`);
    const result = this.apply({ type: 'vmAssign', name, uid: vm.uid, hostId, baseIndex: vm.modifiedIndex });
    if (!result.ok) throw new Error(result.error.message);
  }

  /** Reports a build with these images and shares, like the host of a VM. */
  reportPlaces(name: string, places: DataPlace[]): void {
    const vm = this.state?.vm(name);
    if (vm?.assignment == null) throw new Error(`VM ${name} has no host`);
    const { hostId, epoch } = vm.assignment;
    const status = { ...vm.status, evaluated: { vcpu: vm.spec.vcpu, memoryMib: vm.spec.memoryMib, places } };
    const result = this.apply({ type: 'vmReport', hostId, reports: [{ name, uid: vm.uid, epoch, status }] });
    if (!result.ok) throw new Error(result.error.message);
  }
}

/** An image of a guest's own configuration that has data, and so is no volume. */
export const USED_IMAGE: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', isOccupied: true };

/** One host of the test cluster. */
export class TestHost implements ApiBackend {
  readonly cluster: TestCluster;
  readonly hostId: number;
  server: ApiServer | null = null;
  metrics: ApiBackend['metrics'] = { text: async () => Buffer.from(''), answered: () => undefined };
  socket = '';
  /** Received commands, with their ids and deadlines. */
  readonly commands: { command: Command; options: RequestOptions }[] = [];
  /** The error for the next commands. */
  failWith: Error | null = null;
  /** Runs after a command took effect. Returns the index for the answer. */
  afterCommand: ((index: number) => number) | null = null;
  /** Holds back commands until it resolves. */
  gate: Promise<void> | null = null;
  logs: (name: string, options: LogOptions) => Promise<Readable> = async (name, options) =>
    Readable.from([`${options.kind} of ${name}, ${options.lines} lines\n`]);
  consoles: ApiBackend['vmConsole'] = async () => {
    const echo = new PassThrough();
    echo.write('login: ');
    return { output: echo, input: echo };
  };
  vmScreen: ApiBackend['vmScreen'] = (name) =>
    Promise.reject(new N3xError('N3X_UNREACHABLE', `VM ${name} is not running`));
  ports: ApiBackend['vmPort'] = async (vm, port) => {
    const [near, far] = tunnelPair();
    far.write(`${port} of ${vm.name}\n`);
    far.pipe(far);
    return { stream: near, startedAtMs: 1234 };
  };
  askGuest: ApiBackend['askGuest'] = async () => null;
  guestMemory: ApiBackend['guestMemory'] = async () => undefined;
  poolUsage: ApiBackend['poolUsage'] = async () => [{ name: 'default', sizeBytes: 2 ** 30, freeBytes: 2 ** 29 }];
  usage: ApiBackend['usage'] = steadyMeter(() => this.cluster.state?.vmsOnHost(this.hostId) ?? []);
  history: ApiBackend['history'] = { read: async () => ({ archive: new Archive(), problems: [] }) };
  #keyring: Keyring | undefined;
  /** Real keys, next to the socket. */
  keyring = async (): Promise<Keyring> => {
    const { state } = this.cluster;
    if (state === null) throw new Error('no cluster');
    const calls = {
      command: this.command.bind(this),
      readBarrier: this.readBarrier.bind(this),
      subscribe: this.subscribe.bind(this),
    };
    this.#keyring ??= testKeyring(this.hostId, join(this.socket, '..'), { ...calls, state, status: this.local() });
    return this.#keyring;
  };
  forgetSecrets = async (): Promise<void> => await this.#keyring?.driver.forget();
  /** MicroVMs on this host that n3x does not manage, and adopted ones. */
  autostarted: string[] = [];
  foundVms: FoundVmView[] = [];
  readonly adopted: DriverVm[] = [];
  orphans: OrphanView[] = [];
  /** Null when the other host is unreachable. */
  tunnels: ((hostId: number) => Promise<Duplex>) | null;

  constructor(cluster: TestCluster, hostId: number) {
    this.cluster = cluster;
    this.hostId = hostId;
    cluster.hosts.set(hostId, this);
    this.tunnels = async (to) => {
      const [near, far] = tunnelPair();
      cluster.hosts.get(to)?.server?.accept(far, { via: 'tunnel', hostId });
      return near;
    };
  }

  local(): LocalStatus {
    const { state } = this.cluster;
    return {
      version: '0.1.0',
      initialised: state !== null,
      name: `n${this.hostId}`,
      hostId: state === null ? null : this.hostId,
      peerId: `peer-${this.hostId}`,
      addresses: [],
      secretsDirectory: '/run/n3x/secrets',
      role: state === null ? 'none' : 'leader',
      leaderId: state === null || !this.cluster.quorum ? 0 : 1,
      term: 1,
      commitIndex: state?.index ?? 0,
      appliedIndex: state?.index ?? 0,
      supervisor: 'direct',
      reads: 'quorum',
      uptimeSeconds: 1,
      ...this.standing,
    };
  }

  standing: Pick<LocalStatus, 'runsAlone' | 'takenOut' | 'superseded'> = {};
  /** It is no service of systemd, and can run no program. */
  power = new HostPower(() => Promise.reject(new Error('no programs')), {});

  async runAlone(): Promise<boolean> {
    this.standing = { runsAlone: true };
    return true;
  }

  /** Its view without a leader. */
  seen: Sight | null = null;

  sight(): Sight | null {
    return this.cluster.quorum ? null : this.seen;
  }

  state(): ClusterState | null {
    return this.cluster.state;
  }

  /** For how long the quorum has been missing, while it is. */
  missingMs = 1;
  readonly notes: AccessNote[] = [];

  withoutQuorumMs(): number {
    return this.cluster.quorum ? 0 : this.missingMs;
  }

  /** Stays empty, so its directory is never created. */
  readonly audit = new AuditLog(
    { directory: '/nonexistent/audit', retentionMs: 1, maxBytes: 1, journal: false },
    () => this.local().name,
    { log: () => undefined },
  );

  async note(note: AccessNote): Promise<void> {
    this.notes.push(note);
  }

  async readBarrier(): Promise<number> {
    if (!this.cluster.quorum) throw new N3xError('N3X_NO_QUORUM', 'no leader with a quorum was found in time');
    return this.cluster.state?.index ?? 0;
  }

  async command(command: Command, options: RequestOptions): Promise<CommandResult & { ok: true }> {
    this.commands.push({ command, options });
    if (this.gate !== null) await this.gate;
    if (this.failWith !== null) throw this.failWith;
    await this.readBarrier();
    const { principal, permit } = options;
    const by = principal === undefined ? undefined : { ...permit, principal, host: `n${this.hostId}` };
    const result = this.cluster.apply(command, options.requestId, by);
    if (result.ok) return { ...result, index: this.afterCommand?.(result.index) ?? result.index };
    throw new N3xError(result.error.code, result.error.message, { details: { ...result.error.details } });
  }

  timeline(): Timeline {
    return { oldest: { index: this.cluster.forgottenUpTo, atMs: 0 }, indexAt: () => null };
  }

  changesSince(from: number): readonly ObjectChange[] | null {
    if (from < this.cluster.forgottenUpTo) return null;
    return this.cluster.history.filter((change) => change.index > from);
  }

  subscribe(listener: ChangeListener): () => void {
    this.cluster.listeners.add(listener);
    return () => this.cluster.listeners.delete(listener);
  }

  async init(clusterName: string): Promise<{ clusterId: string; hostId: number }> {
    if (this.cluster.state !== null) throw new N3xError('N3X_ALREADY_MEMBER', 'this host belongs to a cluster');
    return { clusterId: this.cluster.init(clusterName), hostId: 1 };
  }

  async join(token: string): Promise<{ clusterId: string; hostId: number }> {
    if (token !== 'good') throw new N3xError('N3X_TOKEN_INVALID', 'the token is not known to the cluster');
    return { clusterId: this.cluster.init('joined'), hostId: 1 };
  }

  async restore(): Promise<never> {
    throw new N3xError('N3X_ALREADY_MEMBER', 'this host belongs to a cluster');
  }

  async leave(host: string | undefined, options: RequestOptions): Promise<{ changed: boolean; index: number }> {
    return await this.command({ type: 'hostLeave', name: host ?? 'n1' }, options);
  }

  async createToken(
    request: { role?: HostRole; ttlSeconds: number },
    options: RequestOptions,
  ): Promise<{ token: string; id: string; expiresAtMs: number }> {
    const expiresAtMs = 2000 + request.ttlSeconds * 1000;
    const role = request.role === undefined ? {} : { role: request.role };
    const id = '00112233445566aa';
    await this.command({ type: 'tokenCreate', id, secretHash: 'c'.repeat(64), expiresAtMs, ...role }, options);
    return { token: 'n3x-secret', id, expiresAtMs };
  }

  async vmLog(name: string, options: LogOptions): Promise<Readable> {
    return await this.logs(name, options);
  }

  async vmConsole(name: string, signal: AbortSignal): ReturnType<ApiBackend['vmConsole']> {
    return await this.consoles(name, signal);
  }

  async vmPort(vm: Vm, port: number): ReturnType<ApiBackend['vmPort']> {
    return await this.ports(vm, port);
  }

  /** What this host answers about its NixOS systems. */
  systems: HostSystems = {
    log: ({ lines }) => Readable.from([`${lines} lines of n${this.hostId}\n`]),
    generations: () => Promise.reject(new N3xError('N3X_REFUSED', `host n${this.hostId} runs no NixOS`)),
    compare: () => Promise.reject(new N3xError('N3X_REFUSED', `host n${this.hostId} runs no NixOS`)),
    facts: () => Promise.reject(new N3xError('N3X_REFUSED', `host n${this.hostId} runs no NixOS`)),
  };

  /** Largest packets that arrive, by address. */
  readonly packets = new Map<string, number>();

  neighbours: Neighbours = { duplicates: [], offers: [] };

  readonly files = new FileReaders({
    name: 'n1',
    dataDir: '',
    images: { part: async () => undefined, partOrView: async () => undefined },
    journal: { log: () => undefined },
    hasKvm: () => false,
  });
  readonly backups = testBackups(() => join(this.socket, '..'), {
    hostId: () => this.hostId,
    state: () => this.cluster.state ?? fail('no cluster'),
    open: async (secret) => await (await this.keyring()).open(secret),
  });
  readonly uploads = this.backups.clients;

  progress: ApiBackend['progress'] = async () => ({ state: 'working', message: `n${this.hostId} works` });

  deviceHost: ApiBackend['deviceHost'] = () => ({ name: 'n1', root: '/nonexistent', shareRoots: [], links: [], exec });

  readonly networks: ApiBackend['networks'] = {
    addressProblem: async () => undefined,
    problemOf: () => '',
    largestPacket: async (address, most) => Math.min(most, this.packets.get(address) ?? 0),
    routes: async () => ({
      subnets: [{ subnet: '172.30.0.0/16', link: 'wg0' }],
      paths: [{ address: '192.0.2.2', link: 'eth0', mtu: 1500 }],
    }),
    neighbours: async () => this.neighbours,
  };

  readonly diagnosis: ApiBackend['diagnosis'] = {
    examine: async () => ({ host: this.local().name, atMs: 0, findings: [] }),
    collect: async () => ({ host: this.local().name, files: [], missing: [], exposed: [], names: {} }),
    backedUp: async () => undefined,
  };

  readonly findSources: ApiBackend['findSources'] = async ({ nixpkgs = 'github:NixOS/nixpkgs' }) => ({
    nixpkgs: { ref: nixpkgs },
  });

  /** What this host's configuration has handed over. */
  handedOver: HandOver | undefined;
  readonly handOvers: ApiBackend['handOvers'] = {
    set: async (handOver) => {
      this.handedOver = handOver;
    },
  };

  readonly adoption: HostAdoption = {
    found: async () => this.foundVms,
    adoptable: async (name, { ref, attributes: [attribute = name] }) => {
      const found = this.foundVms.find((vm) => vm.name === name);
      if (found === undefined) throw new N3xError('N3X_NOT_FOUND', `there is no microVM ${name} on this host`);
      const flake = ref ?? found.flake;
      if (flake === null) throw new N3xError('N3X_DRIVER', found.reason);
      const isAutostarted = this.autostarted.includes(name);
      return { flake, attribute, pid: found.pid, isAutostarted, resources: { vcpu: 2, memoryMib: 256 } };
    },
    orphans: async () => this.orphans,
    setAside: async () => [],
    left: async () => [],
    cleanLeft: async () => ({ cleaned: [], failed: [] }),
    clean: async (_, all) => {
      const cleaned = this.orphans.filter(({ ours }) => ours || all);
      this.orphans = this.orphans.filter((orphan) => !cleaned.includes(orphan));
      return { cleaned, failed: [] };
    },
    measure: async (_, places) => places.map(({ path, sizeMib = 1 }) => ({ path, mib: sizeMib })),
    adopt: async (vm) => void this.adopted.push(vm),
    release: async (name, uid) => {
      const vm = this.cluster.state?.vm(name);
      if (vm?.assignment == null || vm.uid !== uid) return;
      const { hostId, epoch } = vm.assignment;
      this.cluster.apply({ type: 'vmRemoved', hostId, name, uid, epoch });
    },
  };

  async tunnel(hostId: number): Promise<Duplex> {
    if (this.tunnels === null) throw new N3xError('N3X_UNREACHABLE', 'no connection');
    return await this.tunnels(hostId);
  }
}

/** Two ends of a tunnel. Destroying one early breaks the other, as over a network. */
export function tunnelPair(): [Duplex, Duplex] {
  const [one, two] = duplexPair();
  const breaks = (end: Duplex, other: Duplex): void => {
    end.once('close', () => {
      if (!end.writableFinished || !end.readableEnded) other.destroy();
    });
  };
  breaks(one, two);
  breaks(two, one);
  return [one, two];
}

/** The parts that a test needs to send requests. */
export interface Served {
  readonly cluster: TestCluster;
  readonly host: TestHost;
  readonly socket: string;
  readonly directory: string;
  readonly journal: { level: string; event: string; fields: Readonly<Record<string, unknown>> }[];
}

/** Cleanup at the end of a test. */
export interface Teardown {
  teardown(action: () => Promise<void> | void): void;
}

/** Serves a host of `cluster` at a new socket until the test ends. */
export async function serve(
  t: Teardown,
  options: { cluster?: TestCluster; hostId?: number; watch?: Partial<WatchLimits>; init?: boolean } = {},
): Promise<Served> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-api-'));
  const cluster = options.cluster ?? new TestCluster();
  if (cluster.state === null && options.init !== false) cluster.init('lab');
  const host = new TestHost(cluster, options.hostId ?? 1);
  const socket = join(directory, 'n3xd.sock');
  const journal: Served['journal'] = [];
  const server = await startApiServer({
    backend: host,
    socket,
    journal: { log: (level, event, fields) => void journal.push({ level, event, fields }) },
    closeGraceMs: 200,
    ...(options.watch === undefined ? {} : { watch: options.watch }),
  });
  host.server = server;
  host.socket = socket;
  t.teardown(async () => {
    await server.close();
    await host.forgetSecrets();
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  return { cluster, host, socket, directory, journal };
}

/** A complete answer. */
export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  /** The JSON document of the answer. Null when it is not JSON. */
  readonly json: unknown;
  /** The value at a dotted path of the document, such as `items.0.name`. Undefined when it does not exist. */
  at(path: string): unknown;
}

function valueAt(document: unknown, path: string): unknown {
  return path
    .split('.')
    .reduce<unknown>((value, key) => (value == null ? value : Reflect.get(Object(value), key)), document);
}

/** Sends a request to a Unix socket. An object as body is sent as JSON, and a string unchanged. */
export async function call(
  socketPath: string,
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<Answer> {
  const answer = await open(socketPath, method, path, body, headers);
  const chunks: Buffer[] = [];
  for await (const chunk of answer) chunks.push(chunk as Buffer);
  const text = Buffer.concat(chunks).toString();
  const isJson = answer.headers['content-type']?.startsWith('application/json') === true;
  const json: unknown = isJson ? JSON.parse(text) : null;
  return { status: answer.statusCode ?? 0, headers: answer.headers, text, json, at: (path) => valueAt(json, path) };
}

/** Sends a request and reads its answer as a stream. */
export async function open(
  socketPath: string,
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<IncomingMessage> {
  return await new Promise<IncomingMessage>((resolve, reject) => {
    const type = body === undefined ? {} : { 'content-type': 'application/json' };
    const sent = httpRequest({ socketPath, method, path, headers: { ...type, ...headers }, agent: false }, resolve);
    sent.once('error', reject);
    sent.end(body === undefined || typeof body === 'string' ? body : JSON.stringify(body));
  });
}

/** A valid spec. */
export const FLAKE_SPEC = { source: { kind: 'flake', ref: 'github:me/vms', attribute: 'web' } };
