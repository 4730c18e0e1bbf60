/** Three hosts with everything that the parts of a VM need: snapshots, backups, networks, a secret, a folder and images. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import type { Test } from 'tap';
import { loopDisk } from '../../compliance/pools/loop-disk.ts';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { Lab } from '../lab.ts';
import { STATE_DIRECTORY } from '../microvm-units.ts';

/** Time limit in ms of a command or a boot. */
export const STEP_MS = 300_000;
/** A folder that all hosts have. */
export const NAS = '/srv/nas';

/** A pool that all hosts have beside the default one. */
export const SECOND_POOL = 'fast';

/** The cluster, as its user sees it. */
export class Site {
  readonly lab: Lab;
  /** The host that gets the commands. */
  desk: Host;
  #questions = 0;

  private constructor(lab: Lab) {
    this.lab = lab;
    this.desk = lab.host('n1');
  }

  /** All of it ends with the test. */
  static async start(t: Test): Promise<Site> {
    const disk = await loopDisk('xfs', 131_072);
    const directory = join(disk.path, 'lab');
    const nas = { [NAS]: join(disk.path, 'nas') };
    for (const folder of [directory, nas[NAS]]) await mkdir(folder);
    const pool = `[[pools]]\nname = "${SECOND_POOL}"\npath = "/srv/${SECOND_POOL}"\n`;
    const configuration = `[shares]\nroots = ["${NAS}"]\n${pool}`;
    const folders: Record<string, Record<string, string>> = {};
    for (const host of ['n1', 'n2', 'n3']) {
      const own = join(disk.path, `${SECOND_POOL}-${host}`);
      await mkdir(own);
      folders[host] = { ...nas, [`/srv/${SECOND_POOL}`]: own };
    }
    const lab = await Lab.start({ directory, configuration, folders });
    t.teardown(() => lab.destroy().finally(() => disk.remove()));
    await lab.form();
    const site = new Site(lab);
    await site.sh(`umask 077; echo the-key-of-the-backups >${NAS}/key`);
    await site.ctl(`backup target create vault ${NAS}/vault --key-file ${NAS}/key`);
    return site;
  }

  /** Runs a script that must succeed. */
  sh(script: string, host = this.desk): Promise<string> {
    return host.must(['sh', '-ec', script], { timeoutMs: STEP_MS });
  }

  /** Runs n3xctl, which must succeed. */
  ctl(line: string): Promise<string> {
    return this.sh(`n3xctl --timeout 4m ${line}`);
  }

  /** Runs n3xctl, which may fail. */
  tries(line: string): ReturnType<Host['ctl']> {
    return this.desk.ctl(['--timeout', '4m', ...line.split(' ')], { timeoutMs: STEP_MS });
  }

  vm(name: string): Promise<VmView> {
    return this.desk.ask<VmView>(`/v1/vms/${name}`);
  }

  /** Waits until a VM is in this phase, and nothing else is under way. */
  settled(name: string, phase: 'running' | 'stopped'): Promise<VmView> {
    return until(`${name} is ${phase}`, STEP_MS, async () => {
      const vm = await this.vm(name);
      const isBusy = vm.moving !== undefined || vm.arrival?.state === 'paused';
      return vm.phase === phase && vm.status.observedGeneration === vm.generation && !isBusy && vm;
    });
  }

  async hostOf(name: string): Promise<Host> {
    return this.lab.host((await this.vm(name)).hostName ?? '');
  }

  /** A host that a VM is not on. */
  async otherHost(name: string): Promise<Host> {
    return this.lab.host(`n${(Number((await this.hostOf(name)).name.slice(1)) % 3) + 1}`);
  }

  /** Runs a script in the shell on a guest's console, and returns its output as one line. */
  async ask(name: string, script: string): Promise<string> {
    const host = await this.hostOf(name);
    const mark = `answer${++this.#questions}`;
    // The prompt may come after the echo of the line, and so before the answer.
    const line = `said=$( ${script} ); echo; echo ${mark}=[$said]`;
    const answer = new RegExp(`^${mark}=\\[(.*)\\]`, 'm');
    const directory = join(STATE_DIRECTORY, name);
    const log = () => this.sh(`cat ${directory}/console.log`, host);
    // A shell that is still starting drops its input.
    await until(`${name} has a shell`, STEP_MS, async () => {
      await this.sh(`echo 'echo ${mark}$((0))up' >${directory}/console.in; sleep 0.3`, host);
      return (await log()).includes(`${mark}0up`);
    });
    await host.must(['sh', '-c', `printf '%s\\n' "$1" >${directory}/console.in`, 'sh', line]);
    const found = await until(`${name} answers`, STEP_MS, async () => {
      const text = await log();
      return answer.exec(text) ?? Promise.reject(new Error(`its console ends with: ${text.slice(-1_000)}`));
    }).catch(async (cause: unknown) => {
      throw new Error(`${name} has not answered. The last events:\n${await this.sh('n3xctl events | tail -n 15')}`, {
        cause,
      });
    });
    return found[1] ?? '';
  }
}
