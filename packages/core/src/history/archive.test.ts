import * as fc from 'fast-check';
import t from 'tap';
import { ARCHIVE_BYTES, Archive, PAGE_BYTES } from './archive.ts';
import { mergedSeries, seriesOf } from './points.ts';
import { arePoolsDue, SAMPLE_MS, untilSampleMs } from './schedule.ts';
import { MINUTE_MS, type Step, startOf, UNSAVED_MAX, type Values, withSample } from './steps.ts';

const DAY_MS = 86_400_000;
const START_MS = Date.UTC(2026, 4, 1) + SAMPLE_MS / 2;
const SPANS = [3600, 86_400, 7 * 86_400, 31 * 86_400];

/** The model is the plain list of all samples. */
interface Sample {
  readonly atMs: number;
  readonly values: Values;
  readonly saves: boolean;
}

const value = fc.option(fc.integer({ min: 0, max: 1_000_000 }), { freq: 6 });
const skips = fc.oneof(
  { arbitrary: fc.constant(1), weight: 12 },
  { arbitrary: fc.integer({ min: 2, max: 400 }), weight: 4 },
  { arbitrary: fc.constantFrom(8640, 9216, 60_000, 276_480), weight: 1 },
);
/** Runs of samples, with pauses of up to a whole turn of each ring. */
const histories = fc
  .array(fc.record({ skip: skips, values: fc.tuple(value, value), saves: fc.boolean() }), {
    minLength: 1,
    maxLength: 80,
    size: 'max',
  })
  .map((all) => {
    let atMs = START_MS;
    return all.map(({ skip, ...rest }): Sample => {
      atMs += skip * SAMPLE_MS;
      return { atMs, ...rest };
    });
  });

/** Records as a host does: it saves now and then, and keeps the present minute. */
function record(samples: readonly Sample[], archive = new Archive()): Archive {
  let minutes: Step[] = [];
  for (const [at, { atMs, values, saves }] of samples.entries()) {
    minutes = withSample(minutes, atMs, values);
    const next = samples[at + 1];
    if (!saves && next !== undefined && next.atMs - atMs < MINUTE_MS && minutes.length < UNSAVED_MAX) continue;
    archive.add({ minutes }, atMs);
    minutes = minutes.slice(-1);
  }
  return archive;
}

function isAsModel(archive: Archive, samples: readonly Sample[], seconds: number, nowMs: number): boolean {
  const { stepSeconds, steps } = archive.view(seconds, nowMs);
  const byStep = Map.groupBy(samples, ({ atMs }) => startOf(atMs, stepSeconds * 1000));
  return steps.every(({ atMs, figures }) =>
    [0, 1].every((metric) => {
      const values = (byStep.get(atMs) ?? []).flatMap((one) => one.values[metric] ?? []);
      const { samples: count = 0, average = 0, peak = 0 } = figures[metric] ?? {};
      const mean = values.reduce((sum, one) => sum + one, 0) / Math.max(1, values.length);
      return count === values.length && peak === Math.max(0, ...values) && Math.abs(average - mean) <= mean * 1e-6;
    }),
  );
}

const endOf = (samples: readonly Sample[]): number => samples.at(-1)?.atMs ?? 0;
const isSame = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0;
const steady = (fromMs: number, count: number, level: number): Sample[] =>
  Array.from({ length: count }, (_, at) => ({ atMs: fromMs + at * SAMPLE_MS, values: [level, null], saves: false }));

t.test('each view has the average, the peak and the gaps of the samples', async (t) => {
  const property = fc.property(histories, (samples) => {
    const archive = record(samples);
    return SPANS.every((seconds) => isAsModel(archive, samples, seconds, endOf(samples)));
  });
  await t.resolves(fc.assert(property));
});

t.test('a view covers its span without holes, in few steps', async (t) => {
  const property = fc.property(fc.integer({ min: 60, max: 31 * 86_400 }), fc.nat(DAY_MS), (seconds, laterMs) => {
    const nowMs = START_MS + laterMs;
    const { stepSeconds, steps } = new Archive().view(seconds, nowMs);
    const firstMs = startOf(nowMs - seconds * 1000, stepSeconds * 1000);
    const isEven = steps.every(({ atMs }, at) => atMs === firstMs + at * stepSeconds * 1000);
    return isEven && steps.length <= 402 && steps.at(-1)?.atMs === startOf(nowMs, stepSeconds * 1000);
  });
  await t.resolves(fc.assert(property));
  t.same(
    SPANS.map((seconds) => new Archive().view(seconds, START_MS).stepSeconds),
    [60, 300, 1800, 7200],
  );
});

t.test('a move between two minutes loses nothing, and a repeated or returned hand-over changes nothing', async (t) => {
  const property = fc.property(histories, fc.nat(), (samples, cut) => {
    const nowMs = endOf(samples);
    const movedMs = startOf(samples[cut % samples.length]?.atMs ?? 0, MINUTE_MS);
    const former = record(samples.filter(({ atMs }) => atMs < movedMs));
    // The new host may have run the VM for a while.
    const later = samples.filter(({ atMs }) => atMs >= movedMs);
    const early = later.filter(({ atMs }) => atMs < movedMs + DAY_MS);
    const present = record(early);
    present.add(former.steps(), endOf(early));
    record(later.slice(early.length), present);
    const again = new Archive(present.bytes.slice());
    again.add(former.steps(), nowMs);
    again.add(present.steps(), nowMs);
    return [present, again].every((one) => SPANS.every((seconds) => isAsModel(one, samples, seconds, nowMs)));
  });
  await t.resolves(fc.assert(property));
});

t.test('of a minute on two hosts, the fuller average and the higher peak stay', async (t) => {
  const archive = record(steady(START_MS, 4, 10));
  archive.add(record(steady(START_MS + 40_000, 2, 70)).steps(), START_MS);
  t.same(archive.view(60, START_MS).steps.at(-1)?.figures[0], { samples: 4, average: 10, peak: 70 });
});

t.test('the changed pages are all that a save must write', async (t) => {
  const property = fc.property(histories, fc.nat(), (samples, cut) => {
    const file = record(samples.slice(0, cut % samples.length)).bytes;
    const archive = record(samples.slice(cut % samples.length), new Archive(file.slice()));
    for (const at of archive.changedPages) file.set(archive.bytes.subarray(at, at + PAGE_BYTES), at);
    return isSame(file, archive.bytes);
  });
  await t.resolves(fc.assert(property));
  t.equal(record(steady(START_MS, 60, 1)).changedPages.size, 2, 'ten minutes take two pages');
});

t.test('damage makes gaps of the steps that it hits, and never a wrong figure', async (t) => {
  const whole = record(steady(START_MS, 6 * 180, 5));
  const used = [...whole.changedPages];
  const damage = fc.tuple(fc.constantFrom(...used), fc.nat(PAGE_BYTES - 100), fc.uint8Array({ maxLength: 100 }));
  const before = Object.values(whole.steps()).flat();
  const known = new Set(before.map((step) => JSON.stringify(step)));
  const property = fc.property(damage, ([page, offset, junk]) => {
    const bytes = whole.bytes.slice();
    bytes.set(junk, page + offset);
    const after = Object.values(new Archive(bytes).steps()).flat();
    return after.length >= before.length - 3 && after.every((step) => known.has(JSON.stringify(step)));
  });
  await t.resolves(fc.assert(property));
  for (const byte of [0, 0xff])
    t.same(new Archive(new Uint8Array(ARCHIVE_BYTES).fill(byte)).steps(), { minutes: [], halfHours: [] });
});

t.test('a wrong clock costs only the slots that it wrote, and recording goes on', async (t) => {
  const jumps = fc.oneof(
    fc.integer({ min: -START_MS - DAY_MS, max: -40 * DAY_MS }),
    fc.integer({ min: DAY_MS, max: 2 ** 48 }),
  );
  const before = steady(START_MS, 6 * 60, 5);
  const after = steady(START_MS + 70 * MINUTE_MS, 6 * 60, 7);
  const nowMs = endOf(after);
  const base = record(before);
  const property = fc.property(jumps, (jumpMs) => {
    const archive = record(steady(START_MS + jumpMs, 6 * 10, 1000), new Archive(base.bytes.slice()));
    const { steps } = record(after, archive).view(3 * 3600, nowMs);
    const count = (level: number) => steps.filter(({ figures }) => figures[0]?.peak === level).length;
    return count(5) >= 60 - 11 && count(7) === 60 && count(1000) === 0;
  });
  await t.resolves(fc.assert(property));
});

t.test('a clock that stands still or goes back keeps a minute and the memory bounded', async (t) => {
  let minutes: Step[] = [];
  for (let count = 0; count < 1000; count++) minutes = withSample(minutes, START_MS, [3, Number.NaN, -1]);
  const archive = new Archive();
  archive.add({ minutes }, START_MS);
  t.same(seriesOf(archive.view(60, START_MS), ['a', 'b', 'c']).points.at(-1)?.average, { a: 3 });
  for (let count = 1; count < 1000; count++) minutes = withSample(minutes, START_MS - count * MINUTE_MS, [3]);
  t.equal(minutes.length, UNSAVED_MAX);
});

t.test('with any clock and a late timer, each minute gets six samples, and one of the pools', async (t) => {
  const lateness = fc.array(fc.integer({ min: -100, max: 4000 }), { minLength: 60, maxLength: 60 });
  const property = fc.property(fc.integer({ min: -DAY_MS, max: 2 ** 46 }), lateness, (firstMs, all) => {
    let nowMs = firstMs;
    let poolsAtMs: number | undefined;
    const samples = all.map((lateMs) => {
      const waitMs = untilSampleMs(nowMs);
      nowMs += waitMs + lateMs;
      const hasPools = arePoolsDue(poolsAtMs, nowMs);
      if (hasPools) poolsAtMs = nowMs;
      return { minute: startOf(nowMs, MINUTE_MS), hasPools, waitMs };
    });
    const minutes = [...Map.groupBy(samples, ({ minute }) => minute).values()].slice(1, -1);
    const isBounded = samples.every(({ waitMs }) => waitMs >= SAMPLE_MS / 2 && waitMs <= 1.5 * SAMPLE_MS);
    return isBounded && minutes.every((one) => one.length === 6 && one.filter(({ hasPools }) => hasPools).length === 1);
  });
  await t.resolves(fc.assert(property));
});

t.test('the series of several hosts join step by step', async (t) => {
  const nowMs = START_MS + 3 * MINUTE_MS;
  const series = (samples: Sample[], seconds = 180) => seriesOf(record(samples).view(seconds, nowMs), ['a']);
  const parts = [steady(START_MS, 8, 1), steady(START_MS + 80_000, 4, 2)].map((samples) => series(samples));
  const { points } = mergedSeries(series([]), [...parts, series(steady(START_MS, 30, 9), 86_400)]);
  t.same(
    points.map(({ average }) => average['a']),
    [1, 2, undefined, undefined],
  );
});
