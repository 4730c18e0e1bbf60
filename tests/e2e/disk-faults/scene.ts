/**
 * Three real n3xd, of which n1 and n2 have the pool `lossy` on a disk that loses what it has not flushed. The monitor of the
 * real QEMU writes to a VM's disk and reads it, as its guest would.
 */
import { mkdtemp, readdir, rm, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { signalProcess } from '@n3x/agent/base/exec';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import type { VmView } from '@n3x/core/api/schemas';
import { Cluster, type Host, outputOf, until } from '../cluster.ts';
import { commandOf, processesIn } from '../processes.ts';
import { LossyDisk } from './lossy-disk.ts';

/** Time limit in ms of each step on a busy machine. */
export const PATIENCE_MS = 180_000;
export const MIB = 1_048_576;

/** The hosts and their disks. */
export class Scene {
  readonly cluster: Cluster;
  readonly disks = new Map<Host, LossyDisk>();

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  /** `prepare` may change the hosts before they start. `settings` are further lines of their configuration. */
  static async start(
    t: { teardown(work: () => unknown): unknown },
    type: string,
    settings = '',
    prepare?: (scene: Scene) => Promise<void>,
  ): Promise<Scene> {
    const scene = new Scene(await Cluster.create(3));
    const { cluster, disks } = scene;
    const directory = await mkdtemp(join(tmpdir(), 'n3x-disks-'));
    t.teardown(async () => {
      await cluster.destroy();
      for (const disk of disks.values()) await disk.release();
      await rm(directory, { recursive: true });
    });
    for (const host of cluster.hosts.slice(0, 2)) {
      const disk = await LossyDisk.create(join(directory, host.name), type);
      disks.set(host, disk);
      await host.configure(`pools = [{ name = "lossy", path = "${disk.path}", reserve = "1M" }]\n${settings}`);
    }
    await prepare?.(scene);
    await cluster.form();
    const module = '{ microvm.qemu.extraArgs = [ "-qmp" "unix:watch.sock,server=on,wait=off" ]; }';
    await writeFile(join(cluster.directory, 'watch.nix'), module);
    return scene;
  }

  /** Runs n3xctl on n3, which never fails. */
  ctl(line: string): Promise<string> {
    const words = [...line.split(' '), '--timeout', `${PATIENCE_MS}ms`];
    return outputOf(`n3xctl ${line}`, this.cluster.host(2).call(words, { timeoutMs: PATIENCE_MS }));
  }

  disk(host: Host): LossyDisk {
    const disk = this.disks.get(host);
    if (disk === undefined) throw new Error(`${host.name} has no disk`);
    return disk;
  }

  async usedBytes(host: Host): Promise<number> {
    const { blocks, bfree, bsize } = await statfs(this.disk(host).path);
    return (blocks - bfree) * bsize;
  }

  /** Creates a VM on n1, whose volume is `data`. */
  async create(name: string, sizeMib: number, flags: string): Promise<void> {
    await this.cluster.takesVms();
    await this.ctl('host cordon n2');
    const module = join(this.cluster.directory, 'watch.nix');
    const volume = `name=data,size=${sizeMib}M,mount=/data,pool=lossy`;
    await this.ctl(
      `vm create ${name} --memory 64M --no-ssh --net none --module ${module} --volume ${volume} ${flags} --wait`,
    );
    await this.ctl('host uncordon n2');
  }

  async vmWhen(name: string, what: string, fits: (vm: VmView) => boolean): Promise<VmView> {
    try {
      return await until(`${name} ${what}`, PATIENCE_MS, async () => {
        const vm = await this.cluster.host(2).vm(name);
        return fits(vm) && vm;
      });
    } catch (cause) {
      throw new Error(`${name} never ${what}:\n${await this.ctl(`vm show ${name}`)}`, { cause });
    }
  }

  /** Waits until a VM's QEMU answers, and the VM does not move. Returns its host. */
  settled(name: string): Promise<Host> {
    return until(`the QEMU of ${name} answers`, PATIENCE_MS, async () => {
      const { hostName } = await this.vmWhen(name, 'runs', ({ phase, movingTo }) => phase === 'running' && !movingTo);
      const host = this.cluster.hosts.find((one) => one.name === hostName);
      if (host === undefined) return false;
      using monitor = await this.monitor(host, name);
      return (await monitor.runState()) === 'running' && host;
    });
  }

  monitor(host: Host, name: string): Promise<Qmp> {
    return Qmp.open({ path: join(host.stateDirectory, name, 'watch.sock'), pid: process.pid }, PATIENCE_MS);
  }

  /** Runs commands of qemu-io(1) on the disk of a VM. */
  async io(host: Host, name: string, commands: readonly string[]): Promise<void> {
    using monitor = await this.monitor(host, name);
    const [drive] = await monitor.execute('query-block');
    for (const command of commands) await monitor.runMonitorLine(`qemu-io ${drive?.device} "${command}"`);
  }

  /** Kills n3xd, its guests and its watchdog, and cuts the power of its disk. */
  async powerOff(host: Host): Promise<void> {
    const pids = processesIn(host.directory);
    for (const pid of (await readdir('/proc')).map(Number).filter(Number.isInteger)) {
      const command = await commandOf(pid);
      if (command.includes(`${host.directory}/`) || command.includes(`${this.disk(host).path}/`)) pids.push(pid);
    }
    // No process may see its disk fail, and none may flush it at its end.
    for (const pid of pids) signalProcess(pid, 'SIGSTOP');
    await this.disk(host).cutPower();
    for (const pid of pids) signalProcess(pid, 'SIGKILL');
    await host.exited(PATIENCE_MS);
  }

  async boot(host: Host): Promise<void> {
    await this.disk(host).powerOn();
    await host.start();
  }

  async reboot(host: Host): Promise<void> {
    await this.powerOff(host);
    await this.boot(host);
  }
}
