/** For tests: a host whose VM `wiki` has an image and a share, on real file systems that can lose their power. Needs root. */

import { execFileSync } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { Test } from 'tap';
import { exec, toolEnvironment } from '../../../base/exec.ts';
import { mountPointsIn } from '../../../base/mounts.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { Layout } from '../../microvm/layout.ts';
import type { Marker } from '../../microvm/marker.ts';
import { VolumeStore } from '../volumes/volume-store.ts';
import type { DeclaredHost } from './attach.ts';
import { afterStop, attachDeclared } from './attach.ts';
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
const VOLUME = { pool: 'default', writer: 0 };
/** The volume for `var.img`. */
export const IMAGE: AttachedVolume = {
  ...VOLUME,
  uid: 'v5-0',
  name: 'var',
  sizeMib: 2,
  fsType: 'ext4',
  declared: { path: 'var.img' },
};
/** The volume for `persist`. */
export const SHARE: AttachedVolume = {
  ...VOLUME,
  uid: 'v5-1',
  name: 'persist',
  sizeMib: 32,
  fsType: 'folder',
  declared: { path: 'persist' },
};

const FILL = `head -c 2M /dev/urandom >var.img
  mkdir -p persist/db/empty; cd persist
  head -c 300K /dev/urandom >db/table; ln db/table second-name; ln -s db/table link; truncate -s 1M sparse
  mkfifo pipe; mknod null c 1 3; echo '#!/bin/sh' >tool
  chown -R 71:72 db; chown 73:74 .; chmod 750 .; chmod 2770 db; chmod 4755 tool`;
/** Prints everything that the guest can see of its data. */
const DESCRIBE = `sha256sum <var.img; cd persist
  find . ! -type d -printf '%p %y %m %U:%G %n %s %T@ %l\\n' -o -printf '%p %m %U:%G\\n' | LC_ALL=C sort
  find . -type f | LC_ALL=C sort | xargs sha256sum`;

/** The VM with these volumes, as the cluster passes it to its host. */
export function wiki(volumes: readonly AttachedVolume[] = [], more: Partial<DriverVm> = {}): DriverVm {
  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'wiki' } });
  const allocation = { cid: 3, macs: [], interfaceNames: [], hostPorts: [], machineId: '0'.repeat(32) };
  const vm = { name: 'wiki', uid: 'u', epoch: 1, generation: 1, spec, allocation, fenced: false, rebuilds: 0 };
  return { ...vm, volumes: [...volumes], ...more };
}

/** The file systems of a host. Without `pool`, the pool is on the first one. */
export interface Disks {
  readonly vms: 'ext4' | 'xfs' | 'btrfs';
  readonly pool?: 'ext4' | 'xfs';
}

/** The host. Each method that is named after an action does what n3xd does for it. */
export class DataHost {
  readonly root: string;
  readonly #mountPoints: readonly string[];
  host!: DeclaredHost;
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
    t.teardown(() => host.#unmount(root));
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

  /** Runs a script, by default in the VM's directory. */
  sh(script: string, cwd = this.directory): string {
    return execFileSync('sh', ['-ec', script], { cwd, env: toolEnvironment(), encoding: 'utf8' }).trim();
  }

  /** What a guest would find that started now. */
  data(): string {
    return this.sh(DESCRIBE);
  }

  /** Makes the VM anew, with its data in plain files. */
  async reset(): Promise<void> {
    await this.#unmount(join(this.root, 'vms/state'));
    this.sh(`rm -rf vms/state ${this.pool}; mkdir ${this.pool}`, this.root);
    this.#startDaemon();
    await this.host.layout.create('wiki', MARKER);
    this.sh(FILL);
    this.sh(`sync -f . ${this.pool}`);
  }

  adopt(volume: AttachedVolume): Promise<void> {
    return adoptPlace(this.host, { type: 'adopt', volume, vm: 'wiki' });
  }

  release(volume: AttachedVolume): Promise<void> {
    return releasePlace(this.host, { type: 'release', volume, vm: 'wiki', transfer: this.transfer });
  }

  start(volumes: readonly AttachedVolume[]): Promise<void> {
    return attachDeclared(this.host, wiki(volumes));
  }

  stop(): Promise<void> {
    return afterStop(this.host, 'wiki');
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

  /** Boots after a {@link powerCut}. */
  async boot(): Promise<void> {
    await this.#unmount(this.root);
    this.#mount();
    this.#startDaemon();
    await this.store.sweep();
  }

  #startDaemon(): void {
    const stateDir = join(this.root, 'vms/state');
    const layout = new Layout({ stateDir, gcrootsDir: join(this.root, 'roots'), owner: undefined });
    this.store = new VolumeStore({ pools: [{ name: 'default', path: this.pool }], exec, own: async () => undefined });
    this.host = { layout, store: this.store };
  }

  #mount(): void {
    for (const name of this.#mountPoints) this.sh(`mkdir ${name}; mount -o loop ${name}.disk ${name}`, this.root);
  }

  /**
   * The loop device of a share lets go of its image a moment after its unmount. Other tests may have copied a mount into
   * their namespaces, where only the removal of its directory ends it.
   */
  async #unmount(path: string): Promise<void> {
    const points = (await mountPointsIn(path)).sort((a, b) => b.length - a.length);
    for (const point of points) {
      const unmount = `for try in $(seq 600); do ! umount ${point} || break; sleep 0.05; done 2>/dev/null`;
      this.sh(`${unmount}; rmdir ${point} 2>/dev/null || ! mountpoint -q ${point}`, '/');
    }
  }
}
