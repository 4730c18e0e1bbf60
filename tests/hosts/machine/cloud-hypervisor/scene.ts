/**
 * Three hosts. `n1` is a machine with KVM, and runs `web` in the units of microvm.nix. `n2` is like it, and is off until
 * a failover needs it. `peer` is an n3xd on this computer: it has the only vote, takes replicas, and runs no guest.
 */
import { randomUUID } from 'node:crypto';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, N3XCTL, type Host as Peer, until } from '../../../e2e/cluster.ts';
import type { Host } from '../../host.ts';
import type { Files } from '../../host-root.ts';
import { LAB_ADDRESS, Lab } from '../../lab.ts';
import { KVM_CPU } from '../kvm/nesting.ts';
import { Shell, SLOW_MS } from '../kvm/shell.ts';
import { COMMON } from '../machine.ts';
import type { Owner } from '../small-machine.ts';
import { writeRunner } from './runner.ts';

const SLOW_RAFT = '[raft]\ntick_ms = 500\nelection_ticks = 30\n';
/** Where a machine has its second disk, with the pool `second`. */
export const SECOND = '/srv/second';
const CONFIGURATION = `role = "agent"
${SLOW_RAFT}
[nix]
binary = "${COMMON}/nix"
[[pools]]
name = "default"
path = "/var/lib/microvms/.volumes"
reserve = "16M"
[[pools]]
name = "second"
path = "${SECOND}/pool"
reserve = "16M"
`;
const SECOND_DISK = `/dev/vdb ${SECOND} ext4 x-systemd.makefs,x-systemd.before=n3xd.service,x-systemd.device-timeout=0\n`;

function filesOf(name: string): Files {
  return { 'etc/n3x/n3xd.toml': `name = "${name}"\n${CONFIGURATION}`, 'etc/fstab': SECOND_DISK };
}

export class Scene {
  readonly lab: Lab;
  readonly n1: Host;
  readonly peer: Peer;
  #console: Shell | undefined;

  private constructor(lab: Lab, peer: Peer) {
    this.lab = lab;
    this.n1 = lab.host('n1');
    this.peer = peer;
  }

  /** Forms the cluster of `peer` and `n1`. */
  static async start(t: Owner): Promise<Scene> {
    const directory = await mkdtemp(join(tmpdir(), 'n3x-hosts-'));
    await writeRunner(join(directory, 'common'), COMMON);
    const files = { n1: filesOf('n1'), n2: filesOf('n2') };
    const lab = await Lab.start({ hosts: 2, kind: 'machine', kvm: [KVM_CPU], spareDisks: [512], directory, files });
    const outside = await Cluster.create(0);
    const peer = await outside.add('peer');
    const scene = new Scene(lab, peer);
    t.teardown(async () => {
      await scene.#console?.close();
      await outside.destroy();
      await lab.destroy();
    });
    await scene.sh('sync', 'n2');
    await lab.host('n2').crash();
    peer.prefix = lab.enter();
    peer.listen = `addresses = ["/ip4/${LAB_ADDRESS}/tcp/${peer.port}"]`;
    peer.environment = { N3X_KVM: 'no' };
    peer.nixBinary = join(directory, 'common/nix');
    await peer.configure(SLOW_RAFT);
    await peer.start();
    await scene.ctl('cluster init');
    await scene.ctl('cluster set lease-ttl=55s');
    await scene.join('n1');
    return scene;
  }

  /** Adds a machine that is on to the cluster. */
  async join(name: string): Promise<void> {
    await this.sh(`mkdir -p ${SECOND}/pool; sync`, name);
    await this.lab.host(name).answers();
    const token = await this.peer.token();
    // The first handshake of an emulated n3xd may take too long.
    await until(`${name} joins`, SLOW_MS, () => this.sh(`n3xctl cluster join ${token} --timeout 5m`, name));
    await this.shows(`host show ${name}`, /Features:[^\n]* kvm/);
  }

  /** Runs n3xctl on `peer`. It must succeed. */
  ctl(line: string): Promise<string> {
    return this.peer.ok(['--timeout', `${SLOW_MS / 1_000}s`, ...line.split(' ')], { timeoutMs: SLOW_MS });
  }

  /** Runs a script on a machine. It must succeed. */
  async sh(script: string, name = 'n1'): Promise<string> {
    return (await this.lab.host(name).must(['sh', '-ec', script], { timeoutMs: SLOW_MS })).trim();
  }

  /** Each look takes the processor from the awaited work, so it looks rarely. */
  waitFor<T>(what: string, look: () => Promise<T | false | undefined>): Promise<T> {
    return until(what, SLOW_MS, () => sleep(2_000).then(look));
  }

  /** Waits until n3xctl prints a text. */
  async shows(line: string, pattern: RegExp): Promise<void> {
    await this.waitFor(`${line} shows ${pattern}`, async () => pattern.test(await this.ctl(line)));
  }

  /** Waits until `web` is ready in another process than `formerPid`, and attaches to its console. */
  async attach(formerPid?: number): Promise<Shell> {
    await this.#console?.close();
    await this.waitFor('web is ready', async () => {
      const { phase, status } = await this.peer.vm('web');
      return phase === 'running' && status.pid !== formerPid;
    });
    const shell = new Shell([process.execPath, N3XCTL, '--socket', this.peer.socket, 'vm', 'console', 'web']);
    this.#console = shell;
    // Each character on the serial port takes milliseconds, so the shell gets no echo and no prompt.
    const mark = randomUUID();
    shell.type(`stty -echo; dmesg -n 1; echo ${mark}:$?; while read -r line; do eval "$line"; done`);
    await shell.prints(new RegExp(`${mark}:0\\n`));
    shell.forget();
    return shell;
  }
}
