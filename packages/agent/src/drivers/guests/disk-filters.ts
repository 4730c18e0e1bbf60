/**
 * Puts filters between a running guest and its disks, and takes them out again in any order.
 *
 * QEMU cannot change what is below a filter, but it can change what is below a `raw` node, and for several at one
 * instant. So each filter lies below such a node, its slot. A slot without a filter passes everything on.
 *
 *     device -> slot 1 -> filter -> slot 0 -> filter -> disk
 *
 * The names tell the whole chain, so any n3xd can take it apart.
 */

import { createHash } from 'node:crypto';
import type { Qmp } from '../qmp/qmp.ts';
import { unlessRefused } from '../qmp/request.ts';

const SLOT = 'n3x-slot-';
const OUTLET = 'n3x-outlet-';
/** QEMU's name for a drive's file describes the whole chain, and is cut off after 4 KiB. */
const LEVELS = 8;

/** A filter that is to be inserted. */
export interface Filter {
  /** The beginning of its node's name, with at most 23 characters. */
  readonly name: string;
  /** The node of the disk. */
  readonly node: string;
  /** Its options for `blockdev-add`. */
  readonly options: { readonly driver: string } & Record<string, unknown>;
}

function keyOf(disk: string): string {
  return createHash('sha256').update(disk).digest('hex').slice(0, 6);
}

/** The node that a storage daemon exports in place of a disk. It stands for the device. */
export function outletOf(disk: string): string {
  return `${OUTLET}${keyOf(disk)}`;
}

export function isOutlet(node: string): boolean {
  return node.startsWith(OUTLET);
}

/** Whether a node only passes on the requests for a disk. */
export function isAboveDisk(node: string): boolean {
  return node.startsWith(SLOT) || isOutlet(node);
}

/** The options of a slot or an outlet. */
export function passingNode(name: string, file: string) {
  return { driver: 'raw', 'node-name': name, file, discard: 'unmap' };
}

/** The slots and filters of one disk. */
class Chain {
  readonly #control: Qmp;
  readonly #disk: string;
  readonly #nodes: Set<string>;

  constructor(control: Qmp, disk: string, nodes: Set<string>) {
    this.#control = control;
    this.#disk = disk;
    this.#nodes = nodes;
  }

  /** The slot of a level. Below the lowest, that is the disk. */
  slot(level: number): string {
    return level < 0 ? this.#disk : `${SLOT}${keyOf(this.#disk)}${level}`;
  }

  /** What ends the name of a level's filter. */
  suffix(level: number): string {
    return `-${keyOf(this.#disk)}${level}`;
  }

  filter(level: number): string | undefined {
    return this.#nodes.values().find((name) => name.endsWith(this.suffix(level)) && name !== this.slot(level));
  }

  /** The levels that have a slot, from the top. */
  get levels(): number[] {
    const all = Array.from({ length: LEVELS }, (_, level) => LEVELS - 1 - level);
    return all.filter((level) => this.#nodes.has(this.slot(level)));
  }

  /** Returns a level without a filter, whose slot the guest's requests pass. */
  async freeLevel(): Promise<number> {
    // A crash may have left a slot that is not in use yet.
    await this.shrink();
    const { levels } = this;
    const free = levels.find((level) => this.filter(level) === undefined);
    if (free !== undefined) return free;
    const level = levels.length;
    if (level === LEVELS) throw new Error(`its disk has ${LEVELS} views already`);
    await this.#control.execute('blockdev-add', passingNode(this.slot(level), this.slot(level - 1)));
    this.#nodes.add(this.slot(level));
    if (!(await this.#replaceTop(this.slot(level - 1), this.slot(level))))
      throw new Error('its disk has no device, or is being moved');
    return level;
  }

  /** Removes the slots at the top that have no filter. Below a mirror job, they stay. */
  async shrink(): Promise<void> {
    for (const level of this.levels) {
      if (this.filter(level) !== undefined) return;
      await this.#replaceTop(this.slot(level), this.slot(level - 1));
      const removal = this.#control.execute('blockdev-del', { 'node-name': this.slot(level) });
      if ((await unlessRefused(removal)) === undefined) return;
      this.#nodes.delete(this.slot(level));
    }
  }

  /** Gives the guest the node `to`. Returns false unless it had `from`. */
  async #replaceTop(from: string, to: string): Promise<boolean> {
    const outlet = outletOf(this.#disk);
    if (this.#nodes.has(outlet)) {
      await this.#control.execute('blockdev-reopen', { options: [passingNode(outlet, to)] });
      return true;
    }
    const drives = await this.#control.execute('query-block');
    const path = drives.find(({ inserted }) => inserted?.['node-name'] === from)?.qdev;
    if (path !== undefined) await this.#control.execute('qom-set', { path, property: 'drive', value: to });
    return path !== undefined;
  }
}

async function nodesOf(control: Qmp): Promise<Set<string>> {
  return new Set((await control.execute('query-named-block-nodes', { flat: true })).map((one) => one['node-name']));
}

/** Inserts a filter on each disk, all at one instant. QEMU flushes the disks for that. Returns the filters' nodes. */
export async function insertFilters(control: Qmp, filters: readonly Filter[]): Promise<string[]> {
  const nodes = await nodesOf(control);
  const slots = [];
  for (const { name, node, options } of filters) {
    const chain = new Chain(control, node, nodes);
    const level = await chain.freeLevel();
    const filter = `${name}${chain.suffix(level)}`;
    const place = { 'node-name': filter, file: chain.slot(level - 1), discard: 'unmap' };
    await control.execute('blockdev-add', { ...options, ...place });
    slots.push(passingNode(chain.slot(level), filter));
  }
  await control.execute('blockdev-reopen', { options: slots });
  return slots.map(({ file }) => file);
}

/** Removes the filters whose names begin with `prefix`, and the slots that are no longer needed. */
export async function removeFilters(control: Qmp, prefix: string): Promise<void> {
  const nodes = await nodesOf(control);
  for (const disk of [...nodes]) {
    const chain = new Chain(control, disk, nodes);
    for (const level of chain.levels) {
      const filter = chain.filter(level);
      if (!filter?.startsWith(prefix)) continue;
      await control.execute('blockdev-reopen', { options: [passingNode(chain.slot(level), chain.slot(level - 1))] });
      await control.execute('blockdev-del', { 'node-name': filter });
      nodes.delete(filter);
    }
    await chain.shrink();
  }
}
