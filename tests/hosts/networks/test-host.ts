/** Hosts and guests as network namespaces, with the real driver and the kernel's own links. */

import { type ChildProcess, fork, spawn } from 'node:child_process';
import { on, once } from 'node:events';
import { chmod, mkdtemp, readlink, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { LinkSettings } from '@n3x/agent/drivers/network/surroundings';
import type {
  GuestLink,
  HostNetwork,
  HostNetworks,
  Neighbours,
  NetworkFacts,
  ObservedNetwork,
} from '@n3x/core/ports/networks';
import type { Test } from 'tap';
import { run } from '../../e2e/cluster.ts';
import { until } from '../../e2e/until.ts';

const PATIENCE_MS = 60_000;
const INSIDE = '--in-its-own-network';

/** A network namespace, which ends with its process. */
export class Place {
  readonly process: ChildProcess;

  constructor(process: ChildProcess) {
    this.process = process;
  }

  get pid(): string {
    return String(this.process.pid);
  }

  /** A machine without n3x, and without links. */
  static async alone(): Promise<Place> {
    const place = new Place(spawn('unshare', ['--net', 'sleep', 'infinity'], { stdio: 'ignore' }));
    const own = await readlink('/proc/self/ns/net');
    await until(
      'it has its own network',
      PATIENCE_MS,
      async () => (await readlink(`/proc/${place.pid}/ns/net`)) !== own,
    );
    return place;
  }

  /** A machine without n3x, whose `eth0` is the other end of the link `port` in the network of this process. */
  static async behind(port: string): Promise<Place> {
    const place = await Place.alone();
    await switched('link', 'add', port, 'up', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', place.pid);
    await place.ip('link set lo up', 'link set eth0 up');
    return place;
  }

  /** Runs commands of `ip` there. */
  async ip(...commands: string[]): Promise<void> {
    for (const command of commands) await this.must('ip', ...command.split(' '));
  }

  /** Runs a program there, and gives what it printed. */
  async must(...argv: string[]): Promise<string> {
    const result = await this.run(...argv);
    if (result.code !== 0) throw new Error(`${argv.join(' ')}: ${result.stderr}`);
    return result.stdout;
  }

  run(...argv: string[]): ReturnType<typeof run> {
    return run('nsenter', ['--net', '--target', this.pid, ...argv]);
  }

  /** Runs a program there until the place ends. */
  start(...argv: string[]): { readonly end: () => void; readonly output: () => string } {
    const child = spawn('nsenter', ['--net', '--target', this.pid, ...argv], { stdio: ['ignore', 'pipe', 'ignore'] });
    let output = '';
    child.stdout.on('data', (part: Buffer) => (output += part.toString()));
    const end = () => void child.kill('SIGKILL');
    this.process.once('exit', end);
    return { end, output: () => output };
  }

  /** Answers each connection to a port with a text. Resolves once it listens, with how to end that. */
  async serve(port: number, text: string): Promise<() => void> {
    const { end } = this.start('busybox', 'nc', '-ll', '-p', String(port), '-e', 'echo', text);
    await this.listens(port);
    return end;
  }

  /** Waits until a program has this port. */
  async listens(port: number): Promise<void> {
    await until(
      `a program has port ${port}`,
      PATIENCE_MS,
      async () => (await this.must('ss', '-Hlntu', `sport = ${port}`)) !== '',
    );
  }

  /** What a port of an address answers; empty if nothing. */
  async ask(address: string, port: number): Promise<string> {
    return (await this.run('busybox', 'nc', '-w', '2', address, String(port))).stdout.trim();
  }

  /** Whether it reaches an address. */
  async reaches(address: string, ...options: string[]): Promise<boolean> {
    return (await this.run('busybox', 'ping', '-c', '1', '-W', '1', ...options, address)).code === 0;
  }

  end(): void {
    this.process.kill('SIGKILL');
  }
}

/** A guest: its interface is the other end of the host's tap. */
export class TestGuest extends Place {
  readonly link: GuestLink;

  constructor(process: ChildProcess, link: GuestLink) {
    super(process);
    this.link = link;
  }
}

/** A host with the driver. */
export class TestHost extends Place {
  readonly address: string;
  readonly directory: string;
  readonly #guests: TestGuest[] = [];
  #seen: readonly ObservedNetwork[] = [];
  #facts: NetworkFacts = {};

  private constructor(process: ChildProcess, address: string, directory: string) {
    super(process);
    this.address = address;
    this.directory = directory;
    process.on('message', (message: { networks?: readonly ObservedNetwork[]; facts: NetworkFacts }) => {
      if (message.networks === undefined) return;
      this.#seen = message.networks;
      this.#facts = message.facts;
    });
  }

  /** A host whose cable ends at a switch in this process's own network. Its driver looks at everything every `syncMs`. */
  static async start(
    number: number,
    syncMs = 1_000,
    links: LinkSettings = { cluster: null, storage: null },
  ): Promise<TestHost> {
    const child = join(import.meta.dirname, 'host-child.ts');
    const directory = await mkdtemp('/run/n3x-networks-');
    // The name server is another user.
    await chmod(directory, 0o755);
    const process = fork(child, [`host-${number}`, directory, String(syncMs), JSON.stringify(links)], {
      execPath: '/usr/bin/env',
      execArgv: ['unshare', '--net', globalThis.process.execPath, '--no-warnings'],
    });
    await once(process, 'message');
    const host = new TestHost(process, `192.0.2.${number}`, directory);
    const port = `port${number}`;
    await switched('link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', host.pid);
    await switched('link', 'set', port, 'master', 'switch', 'up');
    for (const device of ['lo', 'eth0']) await host.must('ip', 'link', 'set', device, 'up');
    await host.must('ip', 'address', 'add', `${host.address}/24`, 'dev', 'eth0');
    return host;
  }

  /** What the driver says of its networks. */
  get seen(): readonly ObservedNetwork[] {
    return this.#seen;
  }

  /** What the driver says of the host. */
  get facts(): NetworkFacts {
    return this.#facts;
  }

  /** The other machines that the host finds on a network. */
  async neighbours(network: HostNetwork): Promise<Neighbours> {
    this.process.send(network);
    for await (const [{ neighbours }] of on(this.process, 'message', { close: ['exit'] })) {
      if (neighbours !== undefined) return neighbours;
    }
    throw new Error('the host has ended');
  }

  keep(networks: HostNetworks): void {
    this.process.send(networks);
  }

  /** Waits until the host has these networks, each with its problem. */
  async has(problems: Readonly<Record<string, string | RegExp>>, patienceMs = PATIENCE_MS): Promise<void> {
    await until(`the host has ${Object.keys(problems).join(', ') || 'no network'}`, patienceMs, async () => {
      const right = this.#seen.every(({ name, problem }) => {
        const expected = problems[name];
        return expected instanceof RegExp ? expected.test(problem) : expected === problem;
      });
      if (!right || this.#seen.length !== Object.keys(problems).length) throw new Error(JSON.stringify(this.#seen));
      return true;
    });
  }

  /** Starts a guest. Its tap is new, as after each start of a VM. */
  guest(number: number, addresses: readonly string[], gateway: string): Promise<TestGuest> {
    return this.guestOn(
      { vm: `vm${number}`, tap: `n3-t${number}x0`, mac: `02:00:00:00:00:0${number}`, addresses },
      gateway,
    );
  }

  /** Starts the guest of a link. */
  async guestOn(link: GuestLink, gateway: string): Promise<TestGuest> {
    const { addresses } = link;
    const process = spawn('unshare', ['--net', 'sleep', 'infinity'], { stdio: 'ignore' });
    const guest = new TestGuest(process, link);
    await until('the guest has its own network', PATIENCE_MS, async () => {
      const [inside, here] = await Promise.all([
        guest.run('readlink', '/proc/self/ns/net'),
        this.run('readlink', '/proc/self/ns/net'),
      ]);
      return (
        inside.code === 0 &&
        inside.stdout !== here.stdout &&
        inside.stdout !== (await run('readlink', ['/proc/self/ns/net'])).stdout
      );
    });
    await this.must('ip', 'link', 'add', link.tap, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', guest.pid);
    await guest.must('ip', 'link', 'set', 'eth0', 'address', link.mac);
    for (const device of ['lo', 'eth0']) await guest.must('ip', 'link', 'set', device, 'up');
    for (const address of addresses) {
      await guest.must(
        'ip',
        'address',
        'add',
        'dev',
        'eth0',
        ...(address.includes(':') ? [`${address}/64`, 'nodad'] : [`${address}/24`]),
      );
    }
    await guest.must('ip', 'route', 'add', 'default', 'via', gateway);
    this.#guests.push(guest);
    return guest;
  }

  /** Ends the host with everything that runs there. */
  async stop(): Promise<void> {
    await this.run('pkill', '--ns', this.pid, '--nslist', 'net', 'dnsmasq');
    for (const guest of this.#guests) guest.end();
    this.end();
    await rm(this.directory, { recursive: true, force: true });
  }
}

/** Changes the network of the process itself, which is the switch. */
export async function switched(...args: string[]): Promise<void> {
  const { code, stderr } = await run('ip', args);
  if (code !== 0) throw new Error(`ip ${args.join(' ')}: ${stderr}`);
}

/** Runs the test file at `url` again in a separate network with a switch, and there runs `body`. */
export async function inOwnNetwork(
  t: Test,
  url: string,
  body: (t: Test) => Promise<void>,
  timeout = 590_000,
): Promise<void> {
  t.setTimeout(timeout);
  if (process.argv.includes(INSIDE)) {
    await switched('link', 'add', 'switch', 'type', 'bridge');
    await switched('link', 'set', 'switch', 'up');
    await t.test('networks', { timeout }, body);
  } else {
    const again = ['--net', process.execPath, '--no-warnings', fileURLToPath(url), INSIDE];
    await t.spawn('unshare', again, { timeout }, 'in a separate network');
  }
}
