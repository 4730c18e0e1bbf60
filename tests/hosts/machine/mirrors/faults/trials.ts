/** The trials, as a program for their machine: `trials.ts NAME`. It fails unless the trial passes. */
import { equal, ok } from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import type { End } from './end.ts';
import type { DiskKind } from './pool-disk.ts';
import { Scene, SIZE_MIB } from './scene.ts';
import { note, sh, until } from './shell.ts';

/** Begins something, and calls `strike` in its middle with the host that has the data and the host that gets it. */
type Recovery = (scene: Scene, strike: (source: End, target: End) => Promise<void>) => Promise<void>;

/** Whether the fault of the trial has begun. */
let hasBegun = false;

async function halfCopied(target: End): Promise<void> {
  await until('a part is copied', () => {
    const [, kib] = /cs:SyncTarget.*oos:(\d+)/s.exec(target.kernel) ?? [];
    return Number(kib) < 0.7 * SIZE_MIB * 1024;
  });
}

/** Resolves when `work` has ended. The driver of a host waits for it after the first program that matches. */
function after(end: End, program: RegExp, work: () => Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    end.afterProgram = async (line) => {
      if (!program.test(line)) return;
      end.afterProgram = undefined;
      const done = work();
      resolve(done);
      // A crash waits for nothing, and the writes of a disk must fail before the next program.
      await Promise.race([done.catch(() => undefined), until('the fault has begun', () => hasBegun)]);
    };
  });
}

function growth(program: RegExp): Recovery {
  return async (scene, strike) => {
    const { owner, peer, cluster } = scene;
    const struck = after(owner, program, () => strike(owner, peer));
    cluster.commit({ type: 'volumeGrow', uid: cluster.volume.uid, sizeMib: 2 * SIZE_MIB });
    await struck;
    await scene.settled();
    ok(await scene.write('g', SIZE_MIB + 8, 2), 'the guest writes to the new space');
  };
}

const RECOVERIES: Record<string, Recovery> = {
  resync: async (scene, strike) => {
    const { owner, peer } = scene;
    await peer.cable(false);
    ok(await scene.write('b'), 'the guest goes on alone');
    await peer.cable(true);
    await halfCopied(peer);
    await strike(owner, peer);
  },
  upgrade: async (scene, strike) => {
    for (const end of [scene.owner, scene.peer]) {
      await end.upgrade();
      await until('it writes through', () => existsSync(join(dirname(end.image), 'write-through')));
    }
    await RECOVERIES['resync']?.(scene, strike);
  },
  'full-pool': async (scene, strike) => {
    for (const { disk } of [scene.owner, scene.peer])
      await sh(`rm ${disk.path}/*/write-through; size=512M; while [ $size != 0 ]; do
        n=$((n + 1)); fallocate -l $size ${disk.path}/filler$n || size=0; done; cat /dev/zero >${disk.path}/rest || :`);
    const { owner, peer } = scene;
    await RECOVERIES['resync']?.(scene, strike);
    // A trim has left a hole in the images, which now cannot be filled.
    await until('the peer is reported', () => scene.mirror.members.some(({ problem }) => problem !== undefined));
    equal(scene.isInSync, false);
    await sh(`rm ${owner.disk.path}/filler* ${peer.disk.path}/filler*`);
  },
  rest: (scene, strike) => strike(scene.owner, scene.peer),
  enlargement: growth(/^losetup --set-capacity/),
  growth: growth(/--size=.* resize/),
  'new-peer': async (scene, strike) => {
    scene.cluster.commit({ type: 'volumeReplacePeer', uid: scene.cluster.volume.uid, host: 'n3' });
    await halfCopied(scene.end(3));
    await strike(scene.owner, scene.end(3));
  },
  move: async (scene, strike) => {
    const { owner, peer } = scene;
    const struck = after(owner, /^drbdadm secondary/, () => strike(owner, peer));
    ok(scene.cluster.migrate(peer.host.id).ok, 'the VM moves');
    await struck;
  },
};

const FAULTS: Record<string, (scene: Scene, end: End) => Promise<void>> = {
  none: async () => {
    hasBegun = true;
  },
  crash: (scene, end) => {
    const crashed = scene.crash(end);
    hasBegun = true;
    return crashed;
  },
  'new-disk': (scene, end) => scene.crash(end, true),
  errors: async (scene, end) => {
    await end.disk.refuseWrites(end.image);
    note(`the disk of n${end.host.id} refuses writes`);
    hasBegun = true;
    const hasFailed = () => /ds:(?:Diskless|Failed)/.test(end.kernel);
    await until('it fails, or the guest may write', () => hasFailed() || scene.owner.host.start !== undefined);
    let isWriting = scene.owner.host.start !== undefined;
    if (isWriting)
      void scene.write('e', 2, 1).then(() => {
        isWriting = false;
      });
    await until('DRBD drops the image', hasFailed);
    await end.disk.refuseWrites();
    await until('the guest has its answer, or must restart', () => {
      if (scene.mirror.members.some(({ problem }) => problem?.includes('vm stop'))) scene.killGuest(scene.owner);
      return !isWriting;
    });
  },
};

/** A block changes on the peer's disk, and a week passes. */
async function damage(scene: Scene, isKept: boolean): Promise<void> {
  const { cluster, owner, peer } = scene;
  const { name, uid, assignment } = cluster.vm;
  if (isKept) {
    cluster.commit({ type: 'vmDelete', name, keepVolumes: true });
    cluster.commit({ type: 'vmRemoved', name, uid, hostId: 1, epoch: assignment?.epoch ?? 1 });
    await until('the mirror is closed', () => owner.found?.isOpen === false);
  }
  await sh(`echo wrong | /tools/dd of=${peer.image} bs=4096 seek=1000 conv=sync,notrunc,fsync status=none`);
  for (const { host } of scene.ends) host.aheadMs += 8 * 86_400_000;
  const { kib } = await until('the difference is found', () => scene.mirror.difference);
  for (const { host } of scene.ends) host.aheadMs = 0;
  equal(kib, 4);
  ok(warningsOf(cluster.state, 0).some(({ code }) => code === 'MirrorDiffered'));
  equal(scene.isInSync, false, 'the peer is ruled out');
  await until('it is repaired', () => scene.isInSync);
}

async function trial(name: string): Promise<void> {
  const [kind, what = '', fault = '', side] = name.split('/');
  const scene = new Scene(kind as DiskKind);
  await scene.begin();
  if (what === 'damage') return await damage(scene, fault === 'kept').then(() => scene.finish());
  await RECOVERIES[what]?.(scene, async (source, target) =>
    FAULTS[fault]?.(scene, side === 'source' ? source : target),
  );
  await scene.settled();
  ok(await scene.write('z', 0, 1), 'the guest writes again');
  ok(scene.mirror.difference === undefined, 'no difference was reported');
  await scene.finish();
}

await trial(process.argv[2] ?? '');
process.exit(0);
