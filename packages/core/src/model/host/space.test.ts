import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import { type FileSystemSpace, type Shortage, type SpacePlace, shortagesOf, shortageText } from './space.ts';

const MIB = 1_048_576;
const GIB = 1024 * MIB;

function disk(place: SpacePlace, size: number, free: number, inodes = { size: 0, free: 0 }): FileSystemSpace {
  return { places: [place], path: "/it's", bytes: { size, free }, inodes };
}

function level([first]: readonly Shortage[]): string {
  return first === undefined ? 'fine' : `${first.isExhausted ? 'no' : 'few'} ${first.resource}`;
}

t.test('the limits fit small disks, large disks, and the partition of /boot', async (t) => {
  const cases: [FileSystemSpace, string][] = [
    [disk('store', 20 * GIB, 2 * GIB), 'fine'],
    [disk('store', 20 * GIB, 2 * GIB - 1), 'few bytes'],
    [disk('data', 4000 * GIB, 5 * GIB), 'fine'],
    [disk('data', 4000 * GIB, 4 * GIB), 'few bytes'],
    [disk('state', 200 * MIB, 63 * MIB), 'no bytes'],
    [disk('boot', 512 * MIB, 128 * MIB), 'fine'],
    [disk('boot', 512 * MIB, 60 * MIB), 'few bytes'],
    [disk('boot', 512 * MIB, 31 * MIB), 'no bytes'],
    [disk('store', GIB, GIB, { size: 1e6, free: 50_000 }), 'fine'],
    [disk('store', GIB, GIB, { size: 1e6, free: 49_999 }), 'few inodes'],
    [disk('store', GIB, GIB, { size: 1e6, free: 99 }), 'no inodes'],
  ];
  for (const [space, expected] of cases) t.equal(level(shortagesOf(space)), expected, JSON.stringify(space));
});

t.test('free space that wavers around a limit changes the report once, and real room ends it', async (t) => {
  const limits = fc.constantFrom(64 * MIB, 5 * GIB);
  const property = fc.property(limits, fc.array(fc.integer({ min: 80, max: 140 })), (limit, percents) => {
    let shortages = shortagesOf(disk('data', 100 * GIB, limit - 1));
    const first = shortages;
    for (const percent of percents) {
      shortages = shortagesOf(disk('data', 100 * GIB, (limit * percent) / 100), shortages);
      assert.deepEqual(shortages, first);
    }
    assert.notDeepEqual(shortagesOf(disk('data', 100 * GIB, limit * 1.5), shortages), first);
  });
  await t.resolves(fc.assert(property));
  const ofStore = shortagesOf(disk('store', 100 * GIB, GIB));
  t.same(shortagesOf(disk('data', 100 * GIB, 6 * GIB), ofStore), [], 'another file system has its own history');
});

t.test('each place has its own advice', async (t) => {
  const text = (...places: SpacePlace[]) => shortagesOf({ ...disk('data', GIB, 0), places }).map(shortageText)[0];
  t.match(text('store', 'boot', 'data'), /Nix store, \/boot and the data directory has almost no space: .*older-than/);
  t.match(text('boot'), /--delete-generations \+3 && .*switch-to-configuration boot`/);
  t.match(text('state'), `du -xh -d 2 "$(stat -c %m '/it'\\''s')"`);
});
