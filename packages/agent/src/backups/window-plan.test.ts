/** Backups in format 2, against a model of restic that goes by size and time. `tests/e2e/restic` has the real one. */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import * as fc from 'fast-check';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { union } from '../drivers/storage/copy/ranges.ts';
import { isPieceOf } from './download.ts';
import { dueSlices } from './due-windows.ts';
import type { FileTree, TreeFile, TreeFolder } from './file-tree.ts';
import { factsSchema, PIECE_BYTES, PieceList, piecePath, startOf } from './piece-list.ts';
import { stepBytes } from './step-size.ts';
import { sampleImage, sampleManifest } from './test-backups.ts';
import { type Parent, planAfter } from './window-plan.ts';

const MIB = 1_048_576;
const DAY_MS = 86_400_000;
const BLOCK = 4096;
const OFFSETS = [0, PIECE_BYTES, 2 * PIECE_BYTES, 1024 * MIB].flatMap((start) => [start, start + 2 * BLOCK]);

type Files = Map<string, { readonly timeMs: number; readonly content: Buffer }>;
/** The byte that fills each block. Other blocks are holes. */
type Blocks = ReadonlyMap<number, number>;

function* filesOf(folder: TreeFolder, path = ''): Generator<[string, TreeFile]> {
  for (const entry of folder.entries()) {
    if ('entries' in entry) yield* filesOf(entry, `${path}${entry.name}/`);
    else yield [path + entry.name, entry];
  }
}

/** One run of restic. */
async function store(tree: FileTree, parent: Files | undefined): Promise<Files> {
  const files: Files = new Map();
  let known = 0;
  for (const [path, { bytes, timeMs, read }] of filesOf(tree.root)) {
    const old = path.startsWith('volumes/') ? parent?.get(path) : undefined;
    const isKnown = old?.timeMs === timeMs && old.content.length === bytes;
    assert(isKnown === (read === undefined), `restic reads ${path} exactly if it is new`);
    known += Number(isKnown);
    const content = await read?.(Buffer.alloc(bytes, 9));
    files.set(path, { timeMs, content: content ?? old?.content ?? Buffer.alloc(0) });
  }
  assert(known === tree.knownFiles && files.size === known + tree.newFiles, 'the tree counts its files');
  return files;
}

function parentOf(id: string, files: Files): Parent {
  const list = PieceList.decode(files.get('whole/pieces')?.content ?? Buffer.alloc(1));
  assert(list !== undefined, 'each snapshot has a list');
  return { id, list, facts: factsSchema.parse(JSON.parse(String(files.get('whole/facts.json')?.content))) };
}

/** The blocks that a restore writes. */
function restored({ list }: Parent, files: Files): [number, number][] {
  return [...list.pieces()].flatMap((window) => {
    const data = files.get(piecePath(window))?.content;
    assert(data !== undefined && isPieceOf(list, window, data), 'the list has the pieces');
    return Array.from({ length: data.length / BLOCK }, (_, at): [number, number] => [
      startOf(window).offset + at * BLOCK,
      data.readUInt8(at * BLOCK),
    ]).filter(([, byte]) => byte !== 0);
  });
}

const rangesOf = (offsets: readonly number[]) =>
  union(
    offsets.map((offset) => ({ offset, length: BLOCK })),
    [],
  );

const rarely = fc.nat(7).map((number) => number === 7);
const attempt = fc.record({
  /** Absent when it reads the snapshot of the attempt before. A byte of null makes a hole. */
  writes: fc.option(
    fc.array(fc.tuple(fc.constantFrom(...OFFSETS), fc.constantFrom(null, 0, 1, 2)), { minLength: 2, maxLength: 6 }),
  ),
  /** It fails after this many runs. */
  runs: fc.constantFrom(1, 1, 2, 9, 9),
  days: fc.constantFrom(0, 0, 0, 0, 1, 30),
  isFull: rarely,
  isStaged: rarely,
  grows: fc.constantFrom(0, 0, 0, 0, 0, 0, 0, 1),
  /** This many blocks first go back to the last good backup, so that the changes do not name them. */
  undoes: fc.constantFrom(0, 4, 8),
});

t.test('each whole backup equals its snapshot, whatever has failed before', async (t) => {
  const path = join(await scratch(t), 'image');
  const { pooled } = await sampleImage(path, 1100, []);
  await using file = await open(path, 'r+');
  const manifest = sampleManifest(1100);
  const write = async (blocks: Map<number, number>, writes: readonly (readonly [number, number | null])[]) => {
    for (const [offset, byte] of writes) {
      await file.write(Buffer.alloc(BLOCK, byte ?? 0), 0, BLOCK, offset);
      if (byte === null) blocks.delete(offset);
      else blocks.set(offset, byte);
    }
  };
  let wholes = 0;
  const property = fc.property(fc.array(attempt, { minLength: 10, maxLength: 14 }), async (attempts) => {
    for (const offset of OFFSETS) await file.write(Buffer.alloc(BLOCK), 0, BLOCK, offset);
    const repository = new Map<string, Files>();
    const blocks = new Map<number, number>();
    const now = { snapshot: 0, atMs: 0, bytes: 1025 * MIB };
    let good: { parent: Parent; base: string; blocks: Blocks } | undefined;
    let step: Parent | undefined;
    for (const { writes, runs, days, isFull, isStaged, grows, undoes } of attempts) {
      if (writes !== null) {
        Object.assign(now, {
          snapshot: now.snapshot + 1,
          atMs: now.atMs + days * DAY_MS,
          bytes: now.bytes + grows * MIB,
        });
        const undone = OFFSETS.map((offset) => [offset, good?.blocks.get(offset) ?? null] as const);
        await write(blocks, [...undone.slice(0, undoes), ...writes]);
      }
      const base = isFull ? undefined : good;
      const changed = OFFSETS.filter((offset) => blocks.get(offset) !== base?.blocks.get(offset));
      const images = async (sinceBase: boolean) => {
        const data = rangesOf((sinceBase ? changed : OFFSETS).filter((offset) => blocks.has(offset)));
        return [{ pooled, bytes: now.bytes, data, changes: sinceBase ? rangesOf(changed) : undefined }];
      };
      const snapshot = `s${now.snapshot}`;
      const parent = base && { id: base.parent.id, base: base.base };
      const vm = { manifest: { ...manifest, atMs: now.atMs }, snapshot, parent, images, count: () => undefined };
      await using plan = await planAfter(vm, step, base?.parent);
      for (let run = 0, id = plan.parentId; run < runs; run++) {
        const { tree, isWhole } = await plan.next({ newBytes: 1, stagedBytes: isStaged ? MIB : undefined });
        const files = await store(tree, repository.get(id ?? ''));
        id = String(repository.size);
        repository.set(id, files);
        step = parentOf(id, files);
        if (!isWhole) continue;
        const wanted = [...blocks].filter(([, byte]) => byte !== 0).sort(([a], [b]) => a - b);
        assert(String(restored(step, files)) === String(wanted), 'the backup has the blocks of the snapshot');
        good = { parent: step, base: snapshot, blocks: new Map(blocks) };
        step = undefined;
        wholes += 1;
        break;
      }
    }
  });
  await fc.assert(property);
  t.ok(wholes > 100);
});

t.test('nightly backups read each slice once in 30 days, and late ones catch up', async (t) => {
  const nights = Array.from({ length: 31 }, (_, day) => day * DAY_MS + (day % 2 === 0 ? 60_000 : -60_000));
  const slices = nights.slice(1).map((atMs, before) => [...dueSlices(0, nights[before] ?? 0, atMs)]);
  t.same(new Set(slices.map(({ length }) => length)), new Set([1]));
  t.equal(new Set(slices.flat()).size, 30);
  t.same(
    [0.1, 7, 400, -400].map((days) => dueSlices(0, 0, days * DAY_MS).size),
    [0, 7, 30, 30],
  );
});

t.test('a backup has few steps, and one of them ends between 80 and 90 %', async (t) => {
  const sizes = fc.integer({ min: 33, max: 2 ** 19 }).map((pieces) => pieces * PIECE_BYTES);
  const property = fc.property(sizes, fc.integer({ min: 1, max: 2000 }), fc.boolean(), (total, mibPerSecond, isNew) => {
    const msOf = (bytes: number) => (1000 * bytes) / MIB / mibPerSecond;
    const ends: number[] = [];
    for (let done = 0, last = 0; done < total; done += last) {
      const pace = done === 0 ? undefined : { ms: msOf(last), readBytes: last, addedBytes: isNew ? last : 0 };
      const pieces = Math.max(1, Math.floor(stepBytes(total, total - done, pace) / PIECE_BYTES));
      last = Math.min(total - done, pieces * PIECE_BYTES);
      ends.push((done + last) / total);
    }
    return ends.some((end) => end > 0.8 && end < 0.9) && ends.length <= 10 + msOf(total) / 3_600_000;
  });
  await t.resolves(fc.assert(property));
});
