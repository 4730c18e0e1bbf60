/** A host of real processes: a daemon that can be killed and stopped, and VMs that are shells with a child process. */
import { type ChildProcess, fork } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bootMs } from '@n3x/agent/base/boot-clock';
import { signalGroup } from '@n3x/agent/base/exec';
import type { FenceOutcome } from '@n3x/core/ports/fence';
import type { Order } from './daemon-child.ts';
import type { FenceHost } from './suite.ts';

const CHILD = fileURLToPath(new URL('daemon-child.ts', import.meta.url));

type Answer =
  { readonly type: 'done' } | { readonly type: 'armed'; readonly deadlineMs: number; readonly outcome: FenceOutcome };

/** Its parts are put together by `create`. */
export class RealHost implements FenceHost {
  readonly base: string;
  readonly #kind: 'direct' | 'systemd';
  readonly #environment: NodeJS.ProcessEnv;
  #daemon: ChildProcess | null = null;
  #membership: string | undefined;
  #waiting: ((answer: Answer) => boolean)[] = [];

  private constructor(base: string, kind: 'direct' | 'systemd', environment: NodeJS.ProcessEnv) {
    this.base = base;
    this.#kind = kind;
    this.#environment = environment;
  }

  /** A host with a running daemon. `prepare` fills its directory and returns environment variables for the daemon. */
  static async create(
    kind: 'direct' | 'systemd',
    prepare: (base: string) => Promise<NodeJS.ProcessEnv> = async () => ({}),
  ): Promise<RealHost> {
    const base = await mkdtemp(join(tmpdir(), 'n3x-fence-'));
    const host = new RealHost(base, kind, await prepare(base));
    await host.#startDaemon();
    return host;
  }

  now(): number {
    return bootMs();
  }

  async arm(deadlineMs: number): Promise<FenceOutcome> {
    const answer = this.#expect((said) => said.type === 'armed' && said.deadlineMs === deadlineMs);
    this.#tell({ type: 'arm', deadlineMs });
    const said = await answer;
    if (said.type !== 'armed') throw new Error(said.type);
    return said.outcome;
  }

  async startVm(name: string, fenced: boolean): Promise<void> {
    await this.order({ type: 'start', name, fenced });
  }

  /** Gives the daemon an order, and waits until it is done. */
  async order(order: Order): Promise<void> {
    const answer = this.#expect((said) => said.type === 'done');
    this.#tell(order);
    await answer;
  }

  /** Whether the first process of a VM is stopped. */
  async isFrozen(name: string): Promise<boolean> {
    return stateOf(String(await this.pid(name))).state === 'T';
  }

  /** Tells the daemon to take over an unfenced running VM, or to hand back a VM that it started. */
  async pass(name: string, how: 'adopt' | 'release'): Promise<void> {
    await this.order({ type: how, name });
  }

  async runs(name: string): Promise<boolean> {
    const pid = await this.pid(name).catch(() => undefined);
    if (pid === undefined) return false;
    const group = String(pid);
    // Its leader comes first, which spares most searches of all processes.
    for (const entry of [group, ...pids()]) {
      const { state, leader } = stateOf(entry);
      if (leader === group && !'ZX'.includes(state)) return true;
    }
    return false;
  }

  /** Process id of a VM. */
  async pid(name: string): Promise<number> {
    return Number(await readFile(join(this.base, `${name}.pid`), 'utf8'));
  }

  async loseDaemon(how: 'killed' | 'stopped'): Promise<void> {
    // Signals the whole process group, like a terminal or a careless script.
    signalGroup(this.#daemon?.pid, how === 'killed' ? 'SIGKILL' : 'SIGSTOP');
  }

  /** Continues a stopped daemon. */
  resume(): void {
    signalGroup(this.#daemon?.pid, 'SIGCONT');
  }

  /** Ends the daemon in an orderly way. */
  async close(fencedRun: boolean): Promise<void> {
    await this.order({ type: 'close', fencedRun });
    await this.#end();
  }

  async nextDaemon(): Promise<void> {
    await this.close(true);
    await this.#startDaemon();
  }

  /** Starts another daemon in the place of one that is lost. */
  async nextDaemonAfterLoss(): Promise<void> {
    await this.#end();
    await this.#startDaemon();
  }

  /** Kills the daemon. The next one has another membership. */
  async changeMembership(name: string): Promise<void> {
    await this.#end();
    this.#membership = name;
    await this.#startDaemon();
  }

  async until(condition: () => Promise<boolean>): Promise<void> {
    while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 50));
  }

  async stop(): Promise<void> {
    await this.#end();
    for (const name of ['a', 'a-helper', 'b', 'b-helper', 'bystander', 'late', 'taken', 'released']) {
      const pid = await this.pid(name).catch(() => 0);
      if (await this.runs(name)) signalGroup(pid, 'SIGKILL');
    }
    // A watchdog whose directory is missing would count to the last deadline that it knows.
    for (const pid of await this.watchdogs()) signalGroup(pid, 'SIGKILL');
    // The command line of a service has no path, since it reads its script from its input.
    for (const pid of pids()) {
      if (this.#isService(pid)) signalGroup(Number(pid), 'SIGKILL');
    }
    await rm(this.base, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Pids of this host's watchdogs. */
  async watchdogs(): Promise<number[]> {
    const found: number[] = [];
    for (const pid of pids()) {
      const line = readProc(pid, 'cmdline');
      if (!line.includes('watchdog.sh') || !line.includes(this.base)) continue;
      // Before exec, its child processes look the same, but only the watchdog leads a process group.
      if (stateOf(pid).leader === pid) found.push(Number(pid));
    }
    return found;
  }

  #isService(pid: string): boolean {
    return readProc(pid, 'environ').includes(`PATH=${this.base}/bin:`) && stateOf(pid).leader === pid;
  }

  #tell(order: Order): void {
    this.#daemon?.send(order);
  }

  #expect(wanted: (answer: Answer) => boolean): Promise<Answer> {
    return new Promise((resolve) => {
      this.#waiting.push((answer) => {
        if (!wanted(answer)) return false;
        resolve(answer);
        return true;
      });
    });
  }

  async #startDaemon(): Promise<void> {
    const ready = this.#expect((said) => said.type === 'done');
    const daemon = fork(CHILD, [this.#kind, this.base, ...(this.#membership === undefined ? [] : [this.#membership])], {
      env: { ...process.env, ...this.#environment },
      detached: true,
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    daemon.on('message', (answer: Answer) => {
      const taker = this.#waiting.findIndex((waiting) => waiting(answer));
      if (taker >= 0) this.#waiting.splice(taker, 1);
    });
    this.#daemon = daemon;
    await ready;
  }

  async #end(): Promise<void> {
    const daemon = this.#daemon;
    this.#daemon = null;
    if (daemon === null || daemon.exitCode !== null || daemon.signalCode !== null) return;
    const gone = new Promise((resolve) => daemon.once('exit', resolve));
    signalGroup(daemon.pid, 'SIGKILL');
    await gone;
  }
}

/** A file of a process, or nothing if the process has ended. Asynchronous reads of all processes cost much more. */
function readProc(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
}

function pids(): string[] {
  return readdirSync('/proc').filter((entry) => /^\d+$/.test(entry));
}

/** State of a process (X when it does not exist), and the leader of its group (proc_pid_stat(5)). */
function stateOf(pid: string): { state: string; leader: string | undefined } {
  const stat = readProc(pid, 'stat');
  const [state = 'X', , leader] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return { state: state === '' ? 'X' : state, leader };
}
