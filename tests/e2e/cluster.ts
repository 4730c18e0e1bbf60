/**
 * A cluster of real n3xd processes on loopback, for tests. Each has its own data directory, identity, socket and port.
 * `destroy` ends every process, even after a failure.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { signalProcess } from '@n3x/agent/base/exec';
import { removeValues } from '@n3x/agent/secrets/memory-folder';
import { testPort } from '@n3x/agent/transport/test-port';
import { run as runCli } from '@n3x/cli/program';
import type { HostView, VmView } from '@n3x/core/api/schemas';
import { ask } from '../lab/ask.ts';
import { type Guests, kernelOf } from '../lab/idle-kernel.ts';
import { processesIn } from './processes.ts';
import { Session } from './session.ts';
import { Ended, until } from './until.ts';

export { until };

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..', '..');
/** This build's n3xd. */
export const N3XD = join(ROOT, 'packages/agent/bin/n3xd.mjs');
export const N3XCTL = join(ROOT, 'packages/cli/bin/n3xctl.mjs');
const UNFILTERED = 'network.filter_user_networking = false\n';
/** The flake of a guest that runs on any machine. */
export const GUEST = join(ROOT, 'examples/tiny-guest');

/** Result of a command. */
export interface Run {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command until it ends or times out. */
export async function run(
  command: string,
  args: readonly string[],
  options: { timeoutMs?: number; env?: Record<string, string> } = {},
): Promise<Run> {
  const child = spawn(command, args, { env: { ...process.env, ...options.env }, stdio: ['ignore', 'pipe', 'pipe'] });
  const timer = setTimeout(() => child.kill('SIGKILL'), options.timeoutMs ?? 60_000);
  const ended = once(child, 'close').finally(() => clearTimeout(timer));
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), ended]);
  return { code: child.exitCode ?? -1, stdout, stderr };
}

/** The output of a command that must succeed. Throws with its error message otherwise. */
export async function outputOf(command: string, running: Promise<Run>): Promise<string> {
  const { code, stdout, stderr } = await running;
  if (code !== 0) throw new Error(`${command}: exit ${code}: ${stderr}`);
  return stdout;
}

/** Runs n3xd until it ends, for commands that do not start the daemon. */
export function n3xd(args: readonly string[]): Promise<Run> {
  return run(process.execPath, [N3XD, ...args]);
}

/** One n3xd. */
export class Host {
  readonly name: string;
  readonly directory: string;
  readonly socket: string;
  readonly port: number;
  /** The port that other hosts use: a relay's, or its own when undefined. */
  announcedPort: number | undefined;
  /** The Nix program, if it is not the `nix` in `PATH`. */
  nixBinary: string | undefined;
  /** Command prefix for n3xd, to run it in another network. */
  prefix: readonly string[] = [];
  /** Its `[listen]` table, if it is not loopback with its port. */
  listen: string | undefined;
  /** Further lines of its `[api]` table. */
  api = '';
  role = 'server';
  /** The n3xd that it starts. */
  program = N3XD;
  /** The Node that runs it. */
  node = process.execPath;
  nodeFlags: readonly string[] = [];
  /** Further variables of n3xd and its guests. */
  environment: Readonly<Record<string, string>> = {};
  #child: ChildProcess | null = null;

  constructor(name: string, directory: string, port: number) {
    this.name = name;
    this.directory = directory;
    this.socket = join(directory, 'n3xd.sock');
    this.port = port;
  }

  get config(): string {
    return join(this.directory, 'n3xd.toml');
  }

  get dataDirectory(): string {
    return join(this.directory, 'data');
  }

  /** State directory of the microVMs. */
  get stateDirectory(): string {
    return join(this.directory, 'microvms');
  }

  /** Directory of the roots that protect runners from Nix's garbage collection. */
  get rootsDirectory(): string {
    return join(this.directory, 'gcroots');
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get running(): boolean {
    return this.#child !== null && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Writes its configuration. `extra` is added as TOML. */
  async configure(extra = ''): Promise<void> {
    await mkdir(this.directory, { recursive: true });
    const announce = this.announcedPort === undefined ? '' : `announce = ["/ip4/127.0.0.1/tcp/${this.announcedPort}"]`;
    await writeFile(
      this.config,
      `name = "${this.name}"
data_dir = "${this.dataDirectory}"
role = "${this.role}"
${extra}
[listen]
${this.listen ?? `addresses = ["/ip4/127.0.0.1/tcp/${this.port}"]\n${announce}`}
[api]
socket = "${this.socket}"
${this.api}
[microvm]
state_dir = "${this.stateDirectory}"
gcroots_dir = "${this.rootsDirectory}"
supervisor = "direct"
[nix]
${this.nixBinary === undefined ? '' : `binary = "${this.nixBinary}"`}
nixpkgs = "path:${GUEST}"
microvm = "path:${GUEST}"
extra_config = """
sandbox = false
build-users-group =
substituters =
"""
[log]
format = "json"
`,
    );
  }

  /** Starts it and waits until its API answers. */
  async start(): Promise<void> {
    this.spawn();
    await until(`${this.name} answers`, 60_000, async () => {
      if (!this.running) throw new Ended(`n3xd of ${this.name} ended: ${await this.log()}`);
      return await ask<object>(this.socket, '/v1/version');
    });
  }

  /** Starts it without waiting. */
  spawn(): void {
    if (process.getuid?.() !== 0) {
      // Only root can load firewall rules. Released builds do not know the key.
      const rest = readFileSync(this.config, 'utf8').replace(UNFILTERED, '');
      writeFileSync(this.config, this.program === N3XD ? UNFILTERED + rest : rest);
    }
    // Write directly to the file, so that the whole output is there after the end.
    const log = openSync(join(this.directory, 'n3xd.log'), 'a');
    const [command = '', ...args] = [
      ...this.prefix,
      this.node,
      ...this.nodeFlags,
      this.program,
      '--config',
      this.config,
    ];
    this.#child = spawn(command, args, {
      stdio: ['ignore', 'ignore', log],
      env: { ...process.env, ...this.environment },
      // Linux shares the processor among sessions. In the test's session, busy clients could make a lease run out.
      // Ctrl-C does not reach another session, so this needs `npm test`, which ends all that a test has left.
      detached: process.env['N3X_TEST_RUN'] !== undefined,
    });
    closeSync(log);
  }

  /** What it logged. */
  async log(): Promise<string> {
    return readFile(join(this.directory, 'n3xd.log'), 'utf8').catch(() => '');
  }

  /** Sends a signal. For SIGKILL and SIGTERM, waits until the process ends. */
  async kill(signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#child;
    if (child === null || !this.running) return null;
    if (signal !== 'SIGKILL' && signal !== 'SIGTERM') {
      child.kill(signal);
      return null;
    }
    const ended = new Promise<number | null>((resolve) => child.once('exit', (code) => resolve(code)));
    child.kill(signal);
    return ended;
  }

  /** Waits until it ends on its own. */
  async exited(timeoutMs: number): Promise<number | null> {
    await until(`${this.name} ends`, timeoutMs, async () => !this.running);
    return this.#child?.exitCode ?? null;
  }

  /** Runs n3xctl against this host. */
  ctl(args: readonly string[], options: { timeoutMs?: number } = {}): Promise<Run> {
    return run(process.execPath, [N3XCTL, '--socket', this.socket, ...args], options);
  }

  /** Runs n3xctl against this host, and returns its output. Throws when it fails. */
  ok(args: readonly string[], options: { timeoutMs?: number } = {}): Promise<string> {
    return outputOf(`n3xctl ${args.join(' ')}`, this.ctl(args, options));
  }

  /** Starts an n3xctl command that runs until it is told to end. */
  session(args: readonly string[]): Session {
    return new Session(process.execPath, [N3XCTL, '--socket', this.socket, ...args]);
  }

  /** Runs n3xctl within this process, for frequent calls on a busy machine. */
  async call(args: readonly string[], options: { timeoutMs?: number } = {}): Promise<Run> {
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const said = Promise.all([text(stdout), text(stderr)]);
    const code = await runCli(['--socket', this.socket, ...args], {
      stdout,
      stderr,
      stdin: new PassThrough(),
      env: process.env,
      cwd: process.cwd(),
      startedAtMs: performance.now(),
      interrupted: AbortSignal.timeout(options.timeoutMs ?? 60_000),
    });
    stdout.end();
    stderr.end();
    const [out, err] = await said;
    return { code, stdout: out, stderr: err };
  }

  /** The JSON output of n3xctl. Throws with its error message when it fails. */
  async json<T>(args: readonly string[], options: { timeoutMs?: number } = {}): Promise<T> {
    return JSON.parse(await outputOf(`n3xctl ${args.join(' ')}`, this.call([...args, '-o', 'json'], options))) as T;
  }

  /** The items of a list. */
  async items<T>(args: readonly string[]): Promise<T[]> {
    return (await this.json<{ items: T[] }>(args)).items;
  }

  /** The hosts of its cluster. */
  hosts(): Promise<HostView[]> {
    return this.items(['host', 'list']);
  }

  /** A VM of its cluster. */
  vm(name: string): Promise<VmView> {
    return this.json(['vm', 'show', name]);
  }

  /** A new token for joining its cluster. */
  async token(...flags: string[]): Promise<string> {
    return (await this.json<{ token: string }>(['token', 'create', ...flags])).token;
  }
}

/** Some hosts of one cluster. */
export class Cluster {
  readonly directory: string;
  readonly hosts: Host[] = [];
  #environment: Host['environment'] = {};

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Creates `count` configured hosts without starting them. */
  static async create(count: number, guests: Guests = 'idle'): Promise<Cluster> {
    const cluster = new Cluster(await mkdtemp(join(tmpdir(), 'n3x-e2e-')));
    const kernel = kernelOf(guests);
    if (kernel !== undefined) {
      const path = join(cluster.directory, 'idle-kernel');
      await writeFile(path, kernel);
      cluster.#environment = { N3X_GUEST_KERNEL: path };
    }
    for (let i = 1; i <= count; i++) {
      await cluster.add(`n${i}`);
    }
    return cluster;
  }

  /** Creates and configures another host without starting it. `destroy` ends it too. */
  async add(name: string, extra = ''): Promise<Host> {
    const host = new Host(name, join(this.directory, `h${this.hosts.length + 1}`), await testPort());
    host.environment = this.#environment;
    await host.configure(extra);
    this.hosts.push(host);
    return host;
  }

  /** Creates and starts `count` hosts as one cluster. All of them vote and take VMs. */
  static async formed(count: number, guests?: Guests): Promise<Cluster> {
    const cluster = await Cluster.create(count, guests);
    try {
      await cluster.form();
    } catch (error) {
      await cluster.destroy();
      throw error;
    }
    return cluster;
  }

  /** The nth host, from 0. */
  host(n: number): Host {
    const host = this.hosts[n];
    if (host === undefined) throw new Error(`no host ${n}`);
    return host;
  }

  /** Starts every host. Runs `cluster init` on the first and `cluster join` on the others. */
  async form(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.start()));
    const first = this.host(0);
    await first.json(['cluster', 'init']);
    for (const host of this.hosts.slice(1)) {
      const token = await first.token();
      await host.json(['cluster', 'join', token]);
    }
    // The second of two hosts gets no vote.
    if (this.hosts.length !== 2) await this.#everyHost('votes', 30_000, ({ membership }) => membership === 'voter');
    await this.takesVms();
  }

  /** Starts further hosts, lets them join as agents, and waits until they are in the group. */
  async addAgents(count: number, program = N3XD): Promise<Host[]> {
    const agents: Host[] = [];
    while (agents.length < count) {
      const agent = await this.add(`n${this.hosts.length + 1}`);
      Object.assign(agent, { role: 'agent', program });
      await agent.configure();
      await agent.start();
      await agent.json(['cluster', 'join', await this.host(0).token('--role', 'agent')]);
      agents.push(agent);
    }
    await this.#everyHost('has joined', 60_000, ({ membership }) => membership !== 'joining');
    return agents;
  }

  /**
   * Waits until the scheduler may choose every host. On a busy machine a host may be unreachable for a moment, or have
   * to repeat the test of its fencing watchdog.
   */
  takesVms(): Promise<void> {
    return this.#everyHost('takes VMs', 120_000, ({ facts }) => facts?.fence?.works === true);
  }

  /** Waits until all hosts are reachable, have reported their facts, and pass a test. */
  async #everyHost(what: string, timeoutMs: number, passes: (host: HostView) => boolean): Promise<void> {
    await until(`every host ${what}`, timeoutMs, async () => {
      const { items } = await ask<{ items: HostView[] }>(this.host(0).socket, '/v1/hosts');
      return (
        items.length === this.hosts.length &&
        items.every((host) => host.reachable && host.facts !== undefined && passes(host))
      );
    });
  }

  /** The example's flake. Its VM `hello` gets its own host port, because other tests may run it at the same time. */
  async helloFlake(): Promise<string> {
    const copy = join(this.directory, 'hello-flake');
    await cp(GUEST, copy, { recursive: true });
    const file = join(copy, 'flake.nix');
    await writeFile(
      file,
      (await readFile(file, 'utf8')).replace(/host\.port = \d+/, `host.port = ${await testPort()}`),
    );
    return `path:${copy}`;
  }

  /** The current leader according to the running hosts. */
  async leader(): Promise<Host> {
    return until('a leader', 20_000, async () => {
      for (const host of this.hosts) {
        if (!host.running) continue;
        const status = await host.json<{ local: { role: string } }>(['cluster', 'status', '--stale']);
        if (status.local.role === 'leader') return host;
      }
      return false;
    });
  }

  /** Ends every process and removes every file. */
  async destroy(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.kill('SIGKILL')));
    await run('pkill', ['-KILL', '-f', this.directory]);
    // Find VMs by their working directory, since their command lines do not contain it.
    await until('nothing runs there any more', 30_000, async () => {
      const left = processesIn(this.directory);
      for (const pid of left) signalProcess(pid, 'SIGKILL');
      return left.length === 0;
    });
    for (const { directory } of this.hosts) await removeValues(directory);
    await rm(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}
