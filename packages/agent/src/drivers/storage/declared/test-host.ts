/** For tests: a host whose VM `wiki` has an image and a share, on real file systems that can lose their power. Needs root. */

import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { Test } from 'tap';
import { toolEnvironment } from '../../../base/exec.ts';
import { mountPointsIn } from '../../../base/mounts.ts';
import { scratch } from '../../../base/test-scratch.ts';
import type { Marker } from '../../microvm/marker.ts';
import { describeFolder } from '../folders/test-describe.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { afterStop, detachDeclared } from './attach.ts';
import { HostDrivers } from './test-drivers.ts';
import { IMAGE, SHARE, type WikiVolume, wiki } from './test-wiki.ts';
import { adoptPlace, releasePlace } from './transfer.ts';

/** The marker of `wiki`. */
export const MARKER: Marker = {
  format: 1,
  uid: 'u',
  epoch: 1,
  builtGeneration: 0,
  restarts: 0,
  volumes: [],
  run: null,
};

const FILL = `head -c 2M /dev/urandom >var.img
  mkdir -p persist/db/empty; cd persist
  head -c 300K /dev/urandom >db/table; ln db/table second-name; ln -s db/table link; truncate -s 1M sparse
  mkfifo pipe; mknod null c 1 3; echo '#!/bin/sh' >tool
  chown -R 71:72 db; chown 73:74 .; chmod 750 .; chmod 2770 db; chmod 4755 tool
  setfattr -n user.note -v kept . db/table; setfacl -m u:75:rx -m d:u:75:rx db`;

/** The file systems of a host. Without `pool`, the pool is on the first one. */
export interface Disks {
  readonly vms: 'ext4' | 'xfs' | 'btrfs';
  readonly pool?: 'ext4' | 'xfs' | 'btrfs';
}

/** The host. Each method that is named after an action does what n3xd does for it. */
export class DataHost {
  readonly root: string;
  readonly #mountPoints: readonly string[];
  host!: HostDrivers;
  store!: VolumeStore;
  /** The Raft index of the current transfer. */
  transfer = 9;

  private constructor(root: string, mountPoints: readonly string[]) {
    this.root = root;
    this.#mountPoints = mountPoints;
  }

  static async create(t: Test, disks: Disks): Promise<DataHost> {
    const root = await scratch(t);
    const host = new DataHost(root, Object.keys(disks));
    t.teardown(async () => {
      await host.host.close();
      await host.#unmount(root);
    });
    for (const [name, type] of Object.entries(disks))
      host.sh(`truncate -s 320M ${name}.disk; mkfs.${type} -q ${name}.disk`, root);
    host.#mount();
    await host.reset();
    return host;
  }

  get directory(): string {
    return join(this.root, 'vms/state/wiki');
  }

  get pool(): string {
    return join(this.root, this.#mountPoints.at(-1) ?? '', 'volumes');
  }

  /** A second pool, `other`, on the first file system. */
  get otherPool(): string {
    return join(this.root, 'vms/other');
  }

  /** A directory for data outside the VM's own, like `/persist`. */
  get outside(): string {
    return join(this.root, 'vms/persist');
  }

  /** Runs a script, by default in the VM's directory. */
  sh(script: string, cwd = this.directory): string {
    return execFileSync('sh', ['-ec', script], { cwd, env: toolEnvironment(), encoding: 'utf8' }).trim();
  }

  /** What a guest would find that started now, with its data in `directory`. */
  data(directory = this.directory): string {
    return `${this.sh('sha256sum <var.img', directory)}\n${describeFolder(join(directory, 'persist'))}`;
  }

  /** Moves the plain data of the VM to {@link outside}, and returns the volumes for it. */
  moveOutside(): [image: WikiVolume, share: WikiVolume] {
    this.sh(`mv var.img persist ${this.outside}; sync -f .`);
    return this.outsideVolumes;
  }

  get outsideVolumes(): [image: WikiVolume, share: WikiVolume] {
    return [
      { ...IMAGE, declared: { path: join(this.outside, 'var.img') } },
      { ...SHARE, declared: { path: join(this.outside, 'persist') } },
    ];
  }

  /** Makes the VM anew, with its data in plain files. */
  async reset(): Promise<void> {
    const directories = [this.pool, this.otherPool, this.outside].join(' ');
    for (const path of [join(this.root, 'vms/state'), this.outside]) await this.#unmount(path);
    this.sh(`rm -rf vms/state ${directories}; mkdir ${directories}`, this.root);
    this.#startDaemon();
    await this.host.layout.create('wiki', MARKER);
    this.sh(FILL);
    this.sh(`sync -f . ${this.pool}`);
  }

  adopt(volume: AttachedVolume, flags: { isInPlace?: true; isExclusive?: true } = {}): Promise<void> {
    return adoptPlace(this.host, { type: 'adopt', volume, vm: 'wiki', ...flags });
  }

  release(volume: AttachedVolume): Promise<void> {
    return releasePlace(this.host, { type: 'release', volume, vm: 'wiki', transfer: this.transfer });
  }

  start(volumes: readonly AttachedVolume[]): Promise<void> {
    return this.host.start(wiki(volumes));
  }

  stop(): Promise<void> {
    return afterStop(this.host, 'wiki');
  }

  /** The VM leaves this host. */
  leave(): Promise<void> {
    return detachDeclared(this.host, 'wiki');
  }

  /** Puts a script in front of a program until the test ends. The script runs before the real program. */
  precede(t: Test, program: string, script: string): void {
    const folder = mkdtempSync(join(this.root, 'bin-'));
    const real = this.sh(`command -v ${program}`, '/');
    writeFileSync(join(folder, program), `#!/bin/sh\n${script}\nexec ${real} "$@"\n`, { mode: 0o755 });
    const { PATH } = process.env;
    process.env['PATH'] = `${folder}:${PATH}`;
    t.teardown(() => Object.assign(process.env, { PATH }));
  }

  /**
   * A command after which the disks take no more writes, and have lost all that nobody has flushed. With `keepsJournal`,
   * the changes of directories and inodes are on the disks, but not the content of files.
   */
  powerCut(keepsJournal: boolean): string {
    const paths = this.#mountPoints.map((name) => join(this.root, name));
    return paths.map((path) => `xfs_io -x -c 'shutdown${keepsJournal ? ' -f' : ''}' ${path}`).join('; ');
  }

  /** Boots after a {@link powerCut}. `mounts` is a script that mounts further file systems. */
  async boot(mounts = ''): Promise<void> {
    await this.remount();
    this.sh(mounts, this.root);
    this.#startDaemon();
    await this.host.sweep();
  }

  /** Like {@link boot}, without n3xd. */
  async remount(): Promise<void> {
    await this.#unmount(this.root);
    // Until the last namespace with a file system has ended, a mount would get the one that has failed.
    const isAttached = (name: string) => this.sh(`losetup --associated ${name}.disk`, this.root) !== '';
    while (this.#mountPoints.some(isAttached)) await sleep(20);
    this.#mount();
  }

  #startDaemon(): void {
    this.host = new HostDrivers(join(this.root, 'vms/state'), [
      { name: 'default', path: this.pool },
      { name: 'other', path: this.otherPool },
    ]);
    this.store = this.host.store;
  }

  #mount(): void {
    for (const name of this.#mountPoints) this.sh(`mkdir ${name}; mount -o loop ${name}.disk ${name}`, this.root);
  }

  /**
   * The programs of a killed n3xd end a moment after it. Other tests may have copied a mount into
   * their namespaces, where only the removal of its directory ends it.
   */
  async #unmount(path: string): Promise<void> {
    const points = (await mountPointsIn(path)).sort((a, b) => b.length - a.length);
    for (const point of points) {
      const unmount = `for try in $(seq 600); do ! umount ${point} || break; sleep 0.05; done 2>/dev/null`;
      const script = `${unmount}; rmdir ${point} 2>/dev/null || ! mountpoint -q ${point}`;
      // A poll of this process may have a file open there, and must be able to close it meanwhile.
      await promisify(execFile)('sh', ['-ec', script], { cwd: '/', env: toolEnvironment() });
    }
  }
}
