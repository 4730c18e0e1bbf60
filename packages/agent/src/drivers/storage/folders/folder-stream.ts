/**
 * Copies a folder between hosts with rsync, over the stream of a copy (../copy/range-frames.ts). The target first gets
 * the folder's index, works out what it lacks, and then asks for those paths. So the source needs no older snapshot.
 * Each side chooses the arguments of its own rsync, and confines it.
 */

import { once } from 'node:events';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { WireError } from '@n3x/core/wire/wire-error';
import { link as createLink, rm } from '../../../base/disk.ts';
import { unlessMissing } from '../../../base/files.ts';
import { encodeFrame } from '../copy/copy-frames.ts';
import type { ImageFacts } from '../copy/range-frames.ts';
import {
  BLOCK_DIGEST_BYTES,
  decode,
  encode,
  KIND,
  MAX_ANSWER_BYTES,
  MAX_QUESTION_BYTES,
  READ_BYTES,
} from '../copy/range-frames.ts';
import type { Received, Receiving } from '../copy/range-receiver.ts';
import type { Sending } from '../copy/range-sender.ts';
import type { ReadableFolder } from '../pools/readable-folder.ts';
import { confine } from './confine.ts';
import type { TreeWork } from './folder-tree.ts';
import { FILES, FolderTree, isUnsettled } from './folder-tree.ts';
import { KEEP_ALL, rsyncCommand, runCopy } from './tools.ts';

/** rsync's remote shell. It connects rsync to the descriptors that n3xd has given it, and ends with the other side, as ssh does. */
const THROUGH_N3XD = `/bin/sh -c 'exec 5<&0; cat <&5 >&4 & exec cat <&3 2>/dev/null'`;
/** What follows the flags of a server: the features that its client has had since rsync 3.2.3. */
const FEATURES = 'e.LsfxCIvu';
/** Time in ms between two records of the progress. */
const PROGRESS_MS = 5_000;

/** One end of the stream. */
interface End {
  send(frame: Uint8Array): Promise<void>;
  next(): Promise<Buffer | undefined>;
  during<T>(work: Promise<T>): Promise<T>;
}

interface Bridge {
  readonly signal: AbortSignal;
  /** The other side's limit for a payload. */
  readonly payloadBytes: number;
  /** Runs before bytes are sent, and after they have arrived. */
  onBytes(count: number, isSent: boolean): Promise<void>;
}

/** Connects a run of rsync to the other side's. An empty frame ends each direction. */
async function runBridged(end: End, argv: readonly [string, ...string[]], bridge: Bridge): Promise<void> {
  const input = new PassThrough();
  const failed = new AbortController();
  const signal = AbortSignal.any([bridge.signal, failed.signal]);
  const output = new PassThrough({ highWaterMark: READ_BYTES });
  const sendAll = async (): Promise<void> => {
    for await (const chunk of output as AsyncIterable<Buffer>) {
      await bridge.onBytes(chunk.length, true);
      for (let at = 0; at < chunk.length; at += bridge.payloadBytes - 1)
        await end.send(encodeFrame(KIND.bytes, chunk.subarray(at, at + bridge.payloadBytes - 1)));
    }
    if (!signal.aborted) await end.send(encodeFrame(KIND.bytes, Buffer.of()));
  };
  const receiveAll = async (): Promise<void> => {
    for (
      let payload = await end.next();
      payload?.length !== 1 || payload[0] !== KIND.bytes;
      payload = await end.next()
    ) {
      if (payload?.[0] !== KIND.bytes) throw new WireError('unknownType', 'the copy of a folder has broken off');
      if (!input.destroyed && !input.write(Buffer.from(payload.subarray(1))))
        await Promise.race([once(input, 'drain', { signal }), running]);
      await bridge.onBytes(payload.length - 1, false);
    }
    input.end();
  };
  const running = runCopy(argv, { input, output, signal }).finally(() => input.destroy());
  // The first failure explains the others.
  const all = [running.then(() => output.end()), sendAll(), receiveAll()];
  await end.during(Promise.all(all)).finally(async () => {
    failed.abort();
    output.destroy();
    await Promise.allSettled([running]);
  });
}

/** A folder that a host may read. */
export interface FolderSending extends Pick<Sending, 'channel' | 'stamp' | 'pace' | 'check'> {
  readonly folder: ReadableFolder;
}

/** Answers the target until it has everything. */
export async function sendFolder({ channel, folder, stamp, pace, check }: FolderSending): Promise<void> {
  const signal = channel.over;
  await using confined = await channel.during(folder.source().then((source) => confine({ source })));
  const index = await channel.during(folder.index(confined.source, signal));
  await channel.send(encode('folder', { stamp }));
  const onBytes = async (count: number, isSent: boolean): Promise<void> => {
    await check(false);
    if (isSent) await pace.take(count, signal);
  };
  const bridge = { signal, payloadBytes: MAX_ANSWER_BYTES, onBytes };
  const server = [...(await rsyncCommand()), '--server', '--sender'] as const;
  for (;;) {
    const question = await channel.next();
    if (question === undefined) throw new Error('the reader has disconnected');
    await check(question[0] === KIND.close);
    if (question[0] === KIND.close) break;
    const { what } = decode('rsync', question);
    const argv =
      what === 'index'
        ? ([...server, `-I${FEATURES}`, '.', index] as const)
        : ([
            ...server,
            `${KEEP_ALL[0]}RI${what === 'compressed' ? 'z' : ''}${FEATURES}`,
            '--numeric-ids',
            '--from0',
            '--files-from=-',
            '.',
            `${confined.source}/`,
          ] as const);
    await runBridged(channel, argv, bridge);
  }
  await channel.during(folder.confirm());
  await channel.send(encode('closed', {}));
}

/** Everything that receiving needs. */
export interface FolderReceiving extends Pick<Receiving, 'link' | 'wanted'>, Pick<TreeWork, 'checkRoom'> {
  /** The directory of the pool, and that of the tree in it. The tree may have any files of the folder already. */
  readonly pool: string;
  readonly tree: string;
  /** A settled tree with an older state of the folder. It stays as it is, and shares its unchanged files. */
  readonly base?: string | undefined;
  /** Set if the original is deleted afterwards. The base's files are then compared with its index first. */
  readonly isLastCopy?: boolean;
  /** Called with the source's first answer. The directory above the tree must exist when it resolves. */
  begin?(stamp: ImageFacts['stamp']): Promise<void>;
  /** Called now and then with the bytes that have arrived. */
  onProgress(bytes: number): Promise<void>;
}

/** Resolves once the tree is whole and durable. Rejects with a `DriverFailure`. The next attempt keeps the whole files. */
export async function receiveFolder(receiving: FolderReceiving): Promise<Received> {
  const { link, wanted, pool, checkRoom } = receiving;
  const { signal } = link;
  await link.send(encode('open', { image: wanted, key: '0'.repeat(2 * BLOCK_DIGEST_BYTES), isFolder: true }));
  await using confined = await link.during(confine({ writable: pool }));
  // Only the same pool can link to the base.
  const base =
    receiving.base !== undefined && isBelow(receiving.base, pool) ? confined.writable(receiving.base) : undefined;
  const prepare = async (): Promise<FolderTree> => {
    const isResumed = await isUnsettled(receiving.tree);
    const tree = await FolderTree.open(confined.writable(receiving.tree), { signal, checkRoom });
    if (base !== undefined && !isResumed) await tree.linkTo(base);
    if (base !== undefined && !isResumed && receiving.isLastCopy === true) await tree.check();
    return tree;
  };
  const { stamp } = decode('folder', await link.next());
  await receiving.begin?.(stamp);
  const tree = await link.during(prepare());
  let sentBytes = 0;
  let notedAtMs = performance.now();
  const onBytes = async (count: number, isSent: boolean): Promise<void> => {
    if (!isSent) sentBytes += count;
    if (isSent || performance.now() - notedAtMs < PROGRESS_MS) return;
    notedAtMs = performance.now();
    await checkRoom(0);
    await receiving.onProgress(sentBytes);
  };
  const pull = async (what: 'index' | 'files' | 'compressed', args: readonly string[]): Promise<void> => {
    await link.send(encode('rsync', { what }));
    const script = 'exec "$@" 3<&0 4>&1 >&2 </dev/null';
    const argv = [
      '/bin/sh',
      '-c',
      script,
      'sh',
      ...(await rsyncCommand()),
      '--ignore-times',
      ...(what === 'compressed' ? ['--compress'] : []),
      '--blocking-io',
      '--no-inc-recursive',
      // Its check of the names that arrive takes `*`, `?` and `[` in the list for patterns. It still refuses `..`.
      '--trust-sender',
      '-e',
      THROUGH_N3XD,
      ...args,
    ] as const;
    await runBridged(link, argv, { signal, payloadBytes: MAX_QUESTION_BYTES, onBytes });
  };
  // rsync sends the differences to the file that it replaces.
  await rm(tree.nextIndex, { force: true });
  await unlessMissing(createLink(tree.index, tree.nextIndex));
  await pull('index', ['source:index', tree.nextIndex]);
  const basis = base === undefined ? [] : [`--copy-dest=${join(base, FILES)}`];
  const changes = await link.during(
    // rsync sends holes as zeros.
    tree.update((flags, files, { holeBytes, newBytes }) =>
      pull(holeBytes > newBytes / 2 ? 'compressed' : 'files', [...flags, ...basis, 'source:/', `${files}/`]),
    ),
  );
  await link.send(encode('close', {}));
  decode('closed', await link.next());
  await link.close();
  await tree.settle();
  return { imageBytes: Math.round(changes.newBytes), sentBytes, way: base === undefined ? 'full' : 'changes' };
}
