/**
 * Three daemons on this machine, with all their connections through a relay, VMs whose guests count, and a watcher. Can
 * apply faults to them, and wait until everything has recovered.
 */
import { existsSync } from 'node:fs';
import { readdir, readlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { signalProcess } from '@n3x/agent/base/exec';
import { Cluster, type Host } from '../e2e/cluster.ts';
import { processesIn } from '../e2e/processes.ts';
import { until } from '../e2e/until.ts';
import { ask } from './ask.ts';
import { Relay } from './relay.ts';
import { Watch } from './watch.ts';
import type { Seen } from './watch-report.ts';
import { allWell, type VmSeen } from './well.ts';

export class Lab {
  readonly cluster: Cluster;
  readonly relay: Relay;
  readonly watch: Watch;
  readonly vms: string[] = [];
  readonly #frozen = new Set<Host>();

  private constructor(cluster: Cluster, relay: Relay, watch: Watch) {
    this.cluster = cluster;
    this.relay = relay;
    this.watch = watch;
  }

  /** Starts the cluster with `vms` VMs, all of them running and counting. */
  static async start(vms: number): Promise<Lab> {
    const cluster = await Cluster.create(3, 'linux');
    const byName = (name: string) => cluster.hosts.find((host) => host.name === name);
    const relay = new Relay((name) => byName(name)?.pid ?? 0);
    let watch: Watch | undefined;
    try {
      for (const host of cluster.hosts) {
        host.announcedPort = await relay.serve(host.name, host.port);
        await host.configure();
      }
      watch = await Watch.start({ address: '127.0.0.1', directory: cluster.directory });
      await cluster.form();
      const lab = new Lab(cluster, relay, watch);
      await lab.#createVms(vms);
      return lab;
    } catch (error) {
      await watch?.stop();
      relay.close();
      await cluster.destroy();
      throw error;
    }
  }

  async #createVms(count: number): Promise<void> {
    const module = join(this.cluster.directory, 'count.nix');
    await writeFile(module, `{ microvm.kernelParams = [ "tiny.count=10.0.2.2:${this.watch.port}" ]; }\n`);
    for (let i = 1; i <= count; i++) {
      const name = `vm${i}`;
      // The watcher listens on the machine's loopback.
      const guest = ['--memory', '160M', '--net', 'user', '--host-access', '--module', module, '--stop-timeout', '2s'];
      const ready = ['--ready', 'console:n3x-guest-ready', '--ready-timeout', '200s'];
      await this.cluster.host(0).json(['vm', 'create', name, ...guest, ...ready]);
      this.vms.push(name);
    }
    await this.back();
  }

  /** The host with this name. */
  host(name: string): Host {
    const host = this.cluster.hosts.find((one) => one.name === name);
    if (host === undefined) throw new Error(`no host ${name}`);
    return host;
  }

  /** Name of the host in whose directory a process was seen. */
  hostOf(seen: Seen): string {
    const host = this.cluster.hosts.find(({ directory }) => directory.endsWith(`/${seen.host}`));
    if (host === undefined) throw new Error(`no host in ${seen.host}`);
    return host.name;
  }

  /** The current leader according to the responding hosts. */
  async leader(): Promise<Host> {
    return until('a leader', 30_000, async () => {
      for (const host of this.cluster.hosts) {
        if (!this.#answers(host)) continue;
        const { local } = await ask<{ local: { role: string } }>(host.socket, '/v1/cluster?consistency=stale', 2_000);
        if (local.role === 'leader') return host;
      }
      return false;
    });
  }

  #answers(host: Host): boolean {
    return host.running && !this.#frozen.has(host);
  }

  /** kill -9 of the daemon. */
  async killDaemon(host: Host): Promise<void> {
    await host.kill('SIGKILL');
    this.#frozen.delete(host);
  }

  /** kill -9 of the daemon and its VMs. */
  async killHost(host: Host): Promise<void> {
    await this.killDaemon(host);
    await until(`the VMs of ${host.name} are gone`, 10_000, async () => {
      const left = processesIn(host.stateDirectory);
      for (const pid of left) signalProcess(pid, 'SIGKILL');
      return left.length === 0;
    });
  }

  /** SIGSTOP of the daemon. */
  async stopDaemon(host: Host): Promise<void> {
    this.#frozen.add(host);
    await host.kill('SIGSTOP');
  }

  /** SIGSTOP of the daemon and its VMs. */
  async stopHost(host: Host): Promise<void> {
    await this.stopDaemon(host);
    for (const pid of processesIn(host.stateDirectory)) signalProcess(pid, 'SIGSTOP');
  }

  /** Restarts the daemon if it has ended, and continues it and its VMs if they are stopped. */
  async restore(host: Host): Promise<void> {
    if (this.#frozen.delete(host)) {
      // Continue the VMs first, so that the daemon finds their real state. A host that wakes up thaws nothing.
      for (const pid of processesIn(host.stateDirectory)) {
        if (!(await isFrozenByWatchdog(host, pid))) signalProcess(pid, 'SIGCONT');
      }
      await host.kill('SIGCONT');
    }
    if (!host.running) host.spawn();
  }

  /** Ends every fault. */
  async heal(): Promise<void> {
    this.relay.heal();
    for (const host of this.cluster.hosts) await this.restore(host);
  }

  /** Waits until every VM has recovered. Returns the last missing condition, and throws with it after too long. */
  back(): Promise<string> {
    const lists = this.cluster.hosts.map(
      (host) => async () => (await ask<{ items: VmSeen[] }>(host.socket, '/v1/vms')).items,
    );
    return allWell({ vms: this.vms, watch: this.watch, lists, hostOf: (seen) => this.hostOf(seen) });
  }

  /** Ends everything. With `keep`, the directory remains for inspection. */
  async destroy(keep = false): Promise<void> {
    this.relay.close();
    await this.watch.stop();
    if (!keep) return this.cluster.destroy();
    for (const host of this.cluster.hosts) await this.killHost(host);
  }
}

/** Whether the fencing watchdog of a host has frozen the VM in whose directory a process runs. */
async function isFrozenByWatchdog(host: Host, pid: number): Promise<boolean> {
  const vm = basename(await readlink(`/proc/${pid}/cwd`).catch(() => ''));
  const run = dirname(host.socket);
  const watchdogs = (await readdir(run)).filter((entry) => entry.startsWith('fence-'));
  return watchdogs.some((entry) => existsSync(join(run, entry, 'frozen', vm)));
}
