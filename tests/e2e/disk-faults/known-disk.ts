/** A disk whose content a test knows. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Host } from '../cluster.ts';
import { MIB, type Scene } from './scene.ts';

export const SIZE_MIB = 64;
export const BLOCK = 4_096;

/** The disk of the VM `db`, and what it must have. */
export class Disk {
  readonly expected = Buffer.alloc(SIZE_MIB * MIB, 1);
  readonly #scene: Scene;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  async fill(host: Host): Promise<void> {
    await this.#scene.io(host, 'db', [`write -q -P 1 0 ${SIZE_MIB}M`, 'flush']);
  }

  async write(host: Host, blocks: readonly number[], value: number): Promise<void> {
    for (const block of blocks) this.expected.fill(value, block * BLOCK, (block + 1) * BLOCK);
    await this.#scene.io(host, 'db', [...blocks.map((block) => `write -q -P ${value} ${block * BLOCK} 4k`), 'flush']);
  }

  async isOn(host: Host, name = 'db'): Promise<boolean> {
    const found = await readFile(join(host.stateDirectory, name, 'data.img'));
    return found.subarray(0, this.expected.length).equals(this.expected);
  }
}

/** The MiB that a new backup reads. */
export async function backUp(scene: Scene): Promise<number> {
  await scene.ctl('backup create db');
  const jobs = await scene.cluster
    .host(2)
    .items<{ type: string; index: number; bytes: number }>(['backup', 'job', 'list']);
  return (jobs.filter(({ type }) => type === 'backup').sort((a, b) => b.index - a.index)[0]?.bytes ?? NaN) / MIB;
}
