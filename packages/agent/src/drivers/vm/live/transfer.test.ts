/** The sender and the receiver, with the QEMU on the path. */

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { open, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LIVE_MODULE } from '@n3x/core/guest/runner-modules';
import t, { type Test } from 'tap';
import { execPiped } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import type { Result } from '../../qmp/commands.ts';
import { Peer } from './peer.ts';
import { openMoveSocket, resumeMoved } from './qemu.ts';
import { guardReceiver } from './receiver-guard.ts';
import { takeBack } from './sender.ts';
import { Session } from './session.ts';
import { type PairOptions, startPair } from './test-pair.ts';

t.setTimeout(900_000);
type Pair = Awaited<ReturnType<typeof startPair>>;

async function isAsBefore(t: Test, { source }: Pair): Promise<void> {
  await takeBack(source);
  t.has(await source.ask('query-status'), { status: 'running' });
  t.same(await source.ask('query-block-jobs'), []);
  t.notMatch(JSON.stringify(await source.ask('query-named-block-nodes')), 'n3x-copy');
}

function gateBeforeMemory(sending: Pair['sending']) {
  const offer = sending.offer.bind(sending);
  const { promise, resolve } = Promise.withResolvers<void>();
  const gate = { isReached: false, open: resolve };
  sending.offer = async (purpose) => {
    gate.isReached = purpose === 'memory';
    if (gate.isReached) await promise;
    return await offer(purpose);
  };
  return gate;
}

/** Before version 8.2, QEMU cannot slow a guest down. Its job then gets ready only in a moment without new writes. */
async function waitsForQuiet(source: Pair['source']): Promise<boolean> {
  const jobs = (await source.ask('query-block-jobs')) as Result<'query-block-jobs'>;
  return jobs.some(({ status, offset, len }) => status === 'running' && offset > 0 && len - offset < 4 * 1_048_576);
}

for (const isBased of [false, true]) {
  t.test(
    `the target gets every write, ${isBased ? 'and nothing that its replica has' : 'and stays paused'}`,
    async (t) => {
      const { source, target, sender, receiver, links, sent, received, sending } = await startPair(t, {
        isBased,
        mibPerSecond: 8,
      });
      const gate = gateBeforeMemory(sending);
      // The monitor could also write to a paused guest. So the sender's next step waits for the last write.
      for (let at = 1; !sender.signal.aborted && !gate.isReached; at += 1)
        if (!(await waitsForQuiet(source))) await source.write(((at * 37) % 40) * 800, 4, (at % 250) + 1);
      gate.open();
      t.same([await sent, await received], [undefined, undefined]);
      t.same([sender.transfer.phase, receiver.transfer.phase], ['letGo', 'whole']);
      t.ok((await source.image()).equals(await target.image()));
      t.has(
        [await source.ask('query-status'), await target.ask('query-status')],
        [{ running: false }, { running: false }],
      );
      if (isBased) t.ok((links.at(-2)?.bytesRead ?? Number.NaN) < 4 * 1_048_576, 'less than half of the data was sent');
      receiver.end('it has arrived');
      using qemu = await openMoveSocket(target);
      await resumeMoved(qemu);
      t.equal(await qemu.runState(), 'running');
    },
  );
}

t.test('a mirrored volume is not copied, and the target forgets what it has cached of it', async (t) => {
  const { source, target, sender, receiver, links, sent, received, sending } = await startPair(t, { hasMirror: true });
  const gate = gateBeforeMemory(sending);
  while (!sender.signal.aborted && !gate.isReached) await sleep(5);
  await target.image('log');
  await source.ask('human-monitor-command', { 'command-line': 'qemu-io log "write -q -P 7 0 4k"' });
  gate.open();
  t.same([await sent, await received], [undefined, undefined]);
  t.equal(links.length, 4, 'one link each for the words, the memory, the other volume and its check');
  t.ok((await source.image()).equals(await target.image()));
  t.equal((await target.image('log'))[0], 0, 'its cache has the old data');
  receiver.end('it has arrived');
  using qemu = await openMoveSocket(target);
  await resumeMoved(qemu);
  t.equal((await target.image('log'))[0], 7);
});

for (const [what, options] of [
  ['from a directory to a block pool', { onDevices: ['target'] }],
  ['from a block pool to a directory', { onDevices: ['source'] }],
  ['between block pools', { onDevices: ['source', 'target'] }],
  ['to a replica in a block pool', { onDevices: ['source', 'target'], isBased: true }],
] as const) {
  t.test(`a volume moves ${what} with every write, and its holes take no room`, async (t) => {
    const direct = ['-set', 'drive.vd.cache.direct=on'];
    const { source, target, sender, sent, received, sending, writtenBytes } = await startPair(t, {
      ...options,
      source: direct,
      target: direct,
      mibPerSecond: 32,
    });
    const gate = gateBeforeMemory(sending);
    for (let at = 1; at <= 40 && !sender.signal.aborted; at += 1) {
      await source.write(((at * 37) % 40) * 800, 4, at);
      await sleep(10);
    }
    gate.open();
    t.same([await sent, await received], [undefined, undefined]);
    t.ok((await source.image()).equals(await target.image()));
    const written = await writtenBytes();
    if (written !== undefined) t.ok(written < 16 * 1_048_576, `${written} bytes were written for 8 MiB of data in 32`);
  });
}

t.test('a copy that lacks a write of the guest gets no guest', async (t) => {
  const pair = await startPair(t);
  const { source, target, sending } = pair;
  const { store } = sending.order;
  const find = store.find.bind(store);
  // Without a comparison, only the check looks for the volume.
  store.find = async (volume) => {
    await source.write(30_000, 4, 9);
    while ((await target.image())[30_000 * 1_024] !== 9) await sleep(20);
    await using copy = await open(`/proc/${target.pid}/cwd/data.img`, 'r+');
    await copy.write(Buffer.alloc(512), 0, 512, 30_000 * 1_024);
    return await find(volume);
  };
  t.match(await pair.sent, /^QEMU's copy of the volume data lacks 4 KiB/);
  await isAsBefore(t, pair);
  t.not(pair.receiver.transfer.phase, 'whole');
});

t.test('a source with an older build may send a whole volume, but compares none', async (t) => {
  const { say } = Peer.prototype;
  Peer.prototype.say = function ({ checks: _, ...word }) {
    say.call(this, word);
  };
  t.teardown(() => {
    Peer.prototype.say = say;
  });
  const whole = await startPair(t);
  t.same([await whole.sent, await whole.received], [undefined, undefined]);
  const compared = await startPair(t, { onDevices: ['target'] });
  t.match(await compared.received, /^the n3xd of n1 can lose writes/);
  t.match(await compared.sent, /^n2 says: the n3xd of n1 can lose writes/);
  await isAsBefore(t, compared);
});

t.test('a source that has let go can take its guest back', async (t) => {
  const pair = await startPair(t);
  t.same([await pair.sent, await pair.received], [undefined, undefined]);
  pair.sender.end('the move has ended');
  await isAsBefore(t, pair);
});

for (const [state, line] of [
  ['watchdog', 'o/b 0x443 15'],
  ['guest-panicked', 'o/b 0x505 1'],
]) {
  t.test(`a guest that reaches the state ${state} does not move, and is not continued`, async (t) => {
    const devices = '-device ib700 -device pvpanic -action watchdog=pause,panic=pause'.split(' ');
    const { source, sending, sender, sent } = await startPair(t, { source: devices, target: devices });
    const gate = gateBeforeMemory(sending);
    while (!gate.isReached && !sender.signal.aborted) await sleep(5);
    await source.ask('human-monitor-command', { 'command-line': line });
    while (JSON.stringify(await source.ask('query-status')).includes('"running":true'));
    gate.open();
    t.equal(await sent, `its guest is not running (${state})`);
    await takeBack(source);
    t.has(await source.ask('query-status'), { status: state });
    t.same(await source.ask('query-block-jobs'), []);
  });
}

const REFUSALS: readonly (readonly [string, PairOptions, RegExp])[] = [
  ['a smaller CPU', { source: ['-cpu', 'Nehalem'] }, /^the guest has CPU features that n2 lacks/],
  ['no quorum', { hasQuorum: false }, /no quorum/],
  ['another machine', { target: ['-m', '48'] }, /QEMU has ended|broke off/],
  ['a disk of a module', { source: ['-drive', 'if=virtio,driver=null-co'] }, /^it writes to null-co/],
];
for (const [what, options, problem] of REFUSALS) {
  t.test(`${what}: the guest runs on`, async (t) => {
    const pair = await startPair(t, options);
    t.match(await pair.sent, problem);
    await isAsBefore(t, pair);
    t.not(pair.receiver.transfer.phase, 'whole');
  });
}

t.test('two builds of a store disk may differ in their UUID, and in nothing else', async (t) => {
  const file = join(await scratch(t), 'store.erofs');
  const diskWith = async (offset: number, value = 1) => {
    const bytes = Buffer.alloc(2 * 1_048_576).fill(value, offset, offset + 16);
    bytes.write('e2e1f5e0', 1024, 'hex');
    await writeFile(file, bytes);
    const path = String(execFileSync('nix-store', ['--option', 'build-users-group', '', '--add', file])).trim();
    return ['-drive', `id=store,format=raw,read-only=on,file=${path},if=none`, '-device', 'virtio-blk-pci,drive=store'];
  };
  const source = await diskWith(1072, 2);
  const alike = await startPair(t, { source, target: await diskWith(1072) });
  t.same([await alike.sent, await alike.received], [undefined, undefined]);
  const other = await startPair(t, { source, target: await diskWith(1_048_576 + 1072) });
  t.match(await other.sent, /^n2 has another build of its store disk/);
  await isAsBefore(t, other);
});

t.test('links that break during the copy leave the guest as it was', async (t) => {
  const pair = await startPair(t, { mibPerSecond: 1 });
  while (pair.sender.transfer.progress === undefined && !pair.sender.signal.aborted) await sleep(10);
  for (const link of pair.links) link.destroy();
  t.match([await pair.sent, await pair.received], [/broke/, /broke/]);
  await isAsBefore(t, pair);
});

t.test('a guard kills its receiver after a silence, unless it has been ended', async (t) => {
  const session = new Session(7, 'receiver', () => undefined);
  t.teardown(() => session.end('the test is over'));
  const spared = execPiped(['cat']);
  const killed = execPiped(['cat']);
  guardReceiver({ name: 'a', pid: spared.pid ?? 0 }, session, 0.1)();
  guardReceiver({ name: 'b', pid: killed.pid ?? 0 }, session, 0.5);
  t.same(await once(killed, 'exit'), [null, 'SIGKILL']);
  spared.stdin.end();
  t.same(await once(spared, 'exit'), [0, null]);
});

t.test('a guest moves on a named CPU model', async (t) => {
  const words = ['-cpu', 'Nehalem-v1,+ssbd,+md-clear'];
  const { sent, received } = await startPair(t, { source: words, target: words });
  t.same([await sent, await received], [undefined, undefined]);
});

t.test('users import the module that n3x gives its own guests', async (t) => {
  t.equal(await readFile(new URL('../../../../../../nix/guest-live.nix', import.meta.url), 'utf8'), LIVE_MODULE);
});
