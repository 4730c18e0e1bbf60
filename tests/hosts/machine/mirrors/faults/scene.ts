/** Three hosts with a mirrored VM, and the data that its guest has synced. `dd` stands in for the guest. */
import { ok } from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { MirrorCluster } from '../mirror-log.ts';
import { End } from './end.ts';
import type { DiskKind } from './pool-disk.ts';
import { note, until } from './shell.ts';

const MIB = 1_048_576;
/** The size of the volume at first. */
export const SIZE_MIB = 24;

/** One trial. The VM begins on n1, with its peer on n2. */
export class Scene {
  readonly cluster = new MirrorCluster('drbd', 3, SIZE_MIB);
  readonly ends: readonly End[];
  /** By MiB: the letter that was synced there last. None after a write that was not acknowledged. */
  readonly #synced = new Map<number, string>();
  readonly #guests = new Map<End, ChildProcess>();
  #timer: NodeJS.Timeout | undefined;

  constructor(kind: DiskKind) {
    this.ends = [1, 2, 3].map((id) => new End(id, kind, SIZE_MIB));
  }

  end(id: number | undefined): End {
    const end = this.ends[(id ?? 0) - 1];
    ok(end, `there is a host ${id}`);
    return end;
  }

  /** The volume, also after its VM was deleted. */
  get #volume() {
    return [...this.cluster.state.table('volume').all()][0] ?? this.cluster.volume;
  }

  get owner(): End {
    return this.end(this.#volume.place?.hostId);
  }

  get peer(): End {
    return this.end(this.#volume.mirror?.peer?.hostId);
  }

  get mirror() {
    const [mirror] = this.cluster.state.table('mirror').all();
    ok(mirror, 'there is a mirror');
    return mirror;
  }

  get isInSync(): boolean {
    return this.#volume.mirror?.peer?.inSync === true;
  }

  async begin(): Promise<void> {
    for (const end of this.ends) await end.disk.create();
    for (const end of this.ends) end.start();
    const { name, uid, modifiedIndex: baseIndex } = this.cluster.vm;
    this.cluster.commit({ type: 'vmAssign', name, uid, hostId: 1, baseIndex });
    this.#timer = setInterval(() => this.#turn(), 200);
    await this.settled();
    ok(await this.write('a'), 'the guest writes');
  }

  #turn(): void {
    this.cluster.place();
    for (const { host, isUp } of this.ends) {
      if (!isUp) continue;
      host.follow(this.cluster.entries);
      host.run(performance.now());
      for (const command of host.proposals.values())
        note(
          `log: ${JSON.stringify({ ...command, name: undefined })}${this.cluster.commit(command).ok ? '' : ' is refused'}`,
        );
      host.proposals.clear();
    }
  }

  /** Waits until the guest may run, and both the log and DRBD say that the mirror is whole. */
  async settled(): Promise<void> {
    await until('the mirror is whole', () => {
      if (!this.isInSync || this.owner.host.start === undefined || this.#volume.growing) return false;
      const { comparison, comparedAtMs, nextPeer } = this.mirror;
      const isEqual = [this.owner, this.peer].every(({ kernel }) =>
        /cs:Connected .*ds:UpToDate\/UpToDate/.test(kernel),
      );
      return isEqual && comparison === undefined && comparedAtMs !== undefined && nextPeer === undefined;
    });
  }

  /** The guest fills some MiB with a letter, and syncs them. Resolves to whether that was acknowledged. */
  async write(letter: string, fromMib = 0, mib = SIZE_MIB): Promise<boolean> {
    const { owner } = this;
    writeFileSync(`/${letter}`, Buffer.alloc(mib * MIB, letter));
    for (let at = fromMib; at < fromMib + mib; at++) this.#synced.delete(at);
    const to = `of=/dev/drbd${owner.minor} conv=nocreat,notrunc`;
    // Like QEMU, it keeps the device open, and repeats a flush that has failed.
    const script = `exec 3</dev/drbd${owner.minor}; /tools/dd if=/${letter} bs=1M seek=${fromMib} oflag=direct ${to}
      until /tools/dd if=/dev/null ${to},fsync; do sleep 0.2; done`;
    const guest = spawn('sh', ['-ec', script], { stdio: 'ignore' });
    this.#guests.set(owner, guest);
    const [code] = await once(guest, 'exit');
    if (code !== 0 || !owner.isUp) return false;
    for (let at = fromMib; at < fromMib + mib; at++) this.#synced.set(at, letter);
    return true;
  }

  killGuest(end: End): void {
    this.#guests.get(end)?.kill('SIGKILL');
  }

  /** Cuts the power of a host. Its lease ends, and then it returns. */
  async crash(end: End, getsNewDisk = false): Promise<void> {
    note(`n${end.host.id} loses its power`);
    await end.crash(() => this.killGuest(end));
    this.cluster.failOver(end.host.id);
    this.cluster.place();
    await end.boot(getsNewDisk);
    this.cluster.hear(end.host.id, true);
  }

  /** Cuts all power. Both images must then be equal, and have every synced write. */
  async finish(): Promise<void> {
    clearInterval(this.#timer);
    const { owner, peer } = this;
    const bytes = Number(readFileSync(`/sys/block/drbd${owner.minor}/size`, 'utf8')) * 512;
    await Promise.all(this.ends.map((end) => end.cable(false)));
    for (const end of this.ends) await end.crash(() => undefined);
    for (const end of this.ends) await end.disk.powerOn();
    const images = [owner, peer].map(({ image }) => readFileSync(image).subarray(0, bytes));
    for (const { disk } of this.ends) await disk.cutPower().then(() => disk.release());
    await Promise.all(this.ends.map((end) => end.cable(true)));
    const mibOf = (image: Buffer | undefined, at: number) =>
      image?.subarray(at * MIB, (at + 1) * MIB) ?? Buffer.alloc(0);
    for (const [side, image] of images.entries()) {
      const old = [...this.#synced].filter(([at, letter]) => !mibOf(image, at).equals(Buffer.alloc(MIB, letter)));
      ok(old.length === 0, `${old.length} synced MiB are wrong on the ${side === 0 ? 'owner' : 'peer'}`);
    }
    const all = Array.from({ length: Math.ceil(bytes / MIB) }, (_, at) => at);
    const differing = all.filter((at) => !mibOf(images[0], at).equals(mibOf(images[1], at)));
    ok(differing.length === 0, `the images differ at ${differing.join(', ')} MiB`);
  }
}
