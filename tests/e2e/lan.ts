/**
 * Hosts with separate networks, for tests that run in their own network namespace (`unshare --net`). Each host gets a
 * namespace, connected to switches by virtual cables. Everything disappears with the process that created it.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { type Cluster, type Host, run } from './cluster.ts';

const INSIDE = '--in-its-own-network';

/** Runs `ip` in the test's own namespace. Throws with its output when it fails. */
export async function ip(...args: string[]): Promise<void> {
  const { code, stderr } = await run('ip', args);
  if (code !== 0) throw new Error(`ip ${args.join(' ')}: ${stderr}`);
}

/**
 * Runs the tests of a file again in a network namespace. This needs root, or a system that lets users create
 * namespaces.
 */
export async function inOwnNetwork(file: string, name: string, work: (t: Test) => Promise<void>): Promise<void> {
  const timeout = 600_000;
  if (process.argv.includes(INSIDE)) {
    await ip('link', 'set', 'lo', 'up');
    await t.test(name, { timeout }, work);
    return;
  }
  const root = process.getuid?.() === 0 ? [] : ['--map-root-user'];
  const again = [process.execPath, fileURLToPath(file), INSIDE];
  await t.spawn('unshare', [...root, '--net', ...again], { timeout }, `${name}, in a separate network`);
}

export class HostNetwork {
  readonly #holder: ChildProcess;

  private constructor(holder: ChildProcess) {
    this.#holder = holder;
  }

  /** An empty network with loopback that disappears after the test. */
  static async create(t: Test): Promise<HostNetwork> {
    // It reads until this process ends, and the namespace disappears with it.
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'ip link set lo up && echo up && exec cat'], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    t.teardown(() => holder.kill('SIGKILL'));
    await once(holder.stdout, 'data');
    return new HostNetwork(holder);
  }

  /** A command prefix that runs a command in this network. */
  get prefix(): readonly string[] {
    return ['nsenter', `--net=/proc/${this.#holder.pid}/ns/net`];
  }

  /** Runs `ip` in this network. */
  async ip(...args: string[]): Promise<void> {
    const [command = '', ...rest] = [...this.prefix, 'ip', ...args];
    const { code, stderr } = await run(command, rest);
    if (code !== 0) throw new Error(`ip ${args.join(' ')}: ${stderr}`);
  }

  /** Connects a switch to a new interface in this network, with addresses such as `192.0.2.1/24`. */
  async plug(bridge: string, name: string, addresses: readonly string[]): Promise<void> {
    const cable = `${bridge}-${this.#holder.pid}`;
    await ip('link', 'add', cable, 'type', 'veth', 'peer', 'name', name, 'netns', String(this.#holder.pid));
    await ip('link', 'set', cable, 'master', bridge, 'up');
    await this.ip('link', 'set', name, 'up');
    for (const address of addresses) await this.readdress(name, [], [address]);
  }

  /** Replaces the addresses of an interface. */
  async readdress(name: string, former: readonly string[], now: readonly string[]): Promise<void> {
    for (const address of former) await this.ip('address', 'del', address, 'dev', name);
    // Without nodad, an IPv6 address is unusable for the first second or two.
    for (const address of now) {
      await this.ip('address', 'add', address, 'dev', name, ...(address.includes(':') ? ['nodad'] : []));
    }
  }
}

/** Creates a switch. */
export async function bridge(name: string): Promise<void> {
  await ip('link', 'add', 'name', name, 'type', 'bridge');
  await ip('link', 'set', name, 'up');
}

/** A started host in its own network. `listen` is the text of its `[listen]` table, empty for the defaults. */
export async function hostOn(
  cluster: Cluster,
  network: HostNetwork,
  name: string,
  listen = '',
  role = 'server',
): Promise<Host> {
  const host = await cluster.add(name);
  host.role = role;
  host.prefix = network.prefix;
  host.listen = listen;
  await host.configure();
  await host.start();
  return host;
}
