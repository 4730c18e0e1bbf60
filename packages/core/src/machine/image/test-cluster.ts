/** A cluster for tests of images: the real controller and reconciler, and hosts whose work ends immediately. */
import { assert } from '../../base/assert.ts';
import { ImageControl } from '../../control/images.ts';
import { reconcileImages } from '../../host/images/reconcile.ts';
import type { Image, ImageContent, ImageRequest } from '../../model/image/image.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { PoolSettings } from '../../model/volume/pool.ts';
import type { ObservedImage } from '../../ports/images.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { JudgedCluster } from '../test-judged.ts';

/** A disk of 100 MiB with 40 MiB of data. */
export const CONTENT: ImageContent = {
  type: 'disk',
  format: 'qcow2',
  sha256: 'a'.repeat(64),
  digest: 'b'.repeat(64),
  bytes: 100 * 1_048_576,
  usedMib: 40,
};
const HOSTS = [1, 2, 3, 4];
const ROUNDS = 8;

/** Four hosts, each with a pool of 1000 MiB. */
export class ImageCluster extends JudgedCluster {
  readonly disks = new Map(HOSTS.map((id) => [id, new Map<string, ObservedImage>()]));
  /** Types of the commands that have changed something. */
  readonly effects = new Set<string>();
  /** What the next download gives. */
  content = CONTENT;
  /** Hosts whose downloads fail. */
  readonly offline = new Set<number>();

  constructor() {
    super();
    for (const id of HOSTS.slice(1)) this.join(`n${id}`);
    this.members([1, 2, 3], [4]);
    for (const id of HOSTS) this.pool(id);
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command);
    if (result.ok && result.changed) this.effects.add(command.type);
    return result;
  }

  pool(hostId: number, changes: Partial<PoolSettings> = {}): void {
    const settings = sampleSettings({ pools: [{ name: 'default', path: '/pool', reserveMib: 0, ...changes }] });
    const facts = sampleFacts({
      pools: [{ name: 'default', sizeMib: 1000 }],
      qemu: { oldest: '7.0', newest: '10.0', firmwares: ['bios'], tpm: false },
    });
    this.apply({ type: 'hostReport', hostId, addresses: [], settings, facts });
  }

  add(name: string, changes: Partial<ImageRequest> = {}, on?: number): CommandResult {
    const source = { type: 'url', url: 'https://me:secret@images.invalid/disk?secret' } as const;
    return this.apply({ type: 'imageCreate', name, request: { source, ...changes }, ...(on && { on }) });
  }

  image(name = 'base'): Image {
    const image = this.state.table('image').get(name);
    assert(image !== undefined, `image ${name} exists`);
    return image;
  }

  get db(): Vm {
    const vm = this.state.vm('db');
    assert(vm !== undefined, 'db exists');
    return vm;
  }

  holders(name = 'base'): number[] {
    return this.image(name).copies.flatMap(({ hostId, isWhole }) => (isWhole ? hostId : []));
  }

  reach(hostId: number, reachable: boolean): void {
    this.apply({ type: 'hostReachable', hostId, reachable });
  }

  /** One reconciliation of a host. */
  work(hostId: number): void {
    const observed = this.disks.get(hostId) ?? new Map<string, ObservedImage>();
    const failure = { ok: false, reason: 'DownloadFailed', message: 'no route', retriable: true } as const;
    const steps = reconcileImages({
      state: this.state,
      hostId,
      observed,
      running: new Map(),
      progress: new Map(),
      trouble: (_, type) =>
        type === 'make' && this.offline.has(hostId) ? { failure, attempts: 3, isDue: true } : undefined,
    });
    for (const { action, report } of steps) {
      if (report !== undefined) this.apply(report);
      if (action?.type === 'drop') observed.delete(action.id);
      else if (action !== undefined) observed.set(action.id, { content: this.content, ...action });
    }
  }

  /** Lets the leader and the reachable hosts work. The others have been away for `awayMs`. */
  settle(awayMs = 0): void {
    const away = HOSTS.filter((id) => this.state.host(id)?.reachable !== true);
    const peers = new Map(
      away.map((id) => [id, { match: 0, lastHeardMs: null, heardSinceMs: null, unreachableSinceMs: 0 }]),
    );
    for (let round = 0; round < ROUNDS; round++) {
      for (const one of new ImageControl().plan(this.state, awayMs, { peers })) {
        if (one.type === 'command') this.apply(one.command);
      }
      for (const id of HOSTS) if (!away.includes(id)) this.work(id);
    }
  }
}

/** Gives every command about images an effect, and returns their types. */
export function playImages(): ReadonlySet<string> {
  const lab = new ImageCluster();
  lab.add('base', {}, 4);
  lab.reach(4, false);
  lab.offline.add(1);
  lab.settle(60_000);
  lab.disks.get(2)?.clear();
  lab.work(2);
  lab.apply({ type: 'imageDelete', name: 'base' });
  return lab.effects;
}
