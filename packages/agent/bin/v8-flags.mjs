/**
 * The flags of V8 for n3xd. They are set here and not on the command line, so that they hold however n3xd is started.
 * docs/internals/decisions/daemon-tuning.md has what each one buys.
 */
import { subscribe } from 'node:diagnostics_channel';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

const ALWAYS = [
  // Each change of V8's guess about an object's lifetime would discard compiled code.
  '--no-allocation-site-pretenuring',
  // Messages, inputs and records have many shapes. Beyond four, V8 would look up each field in a hash table.
  '--max-valid-polymorphic-map-count=16',
  // V8 would let the old generation grow by up to 300 % between two full collections.
  '--heap-growing-percent=60',
];
/**
 * The optimizing compilers keep their memory once they have run. So they wait for lasting work, and then stay in use.
 * Meanwhile V8 considers a function again only after TurboFan's number of calls, so that number is low until then.
 * Afterwards both numbers are lower than V8's, because a write runs much code only once.
 */
const COMPILERS = {
  off: [
    '--no-maglev',
    '--no-turbofan',
    '--force-emit-interrupt-budget-checks',
    '--invocation-count-for-turbofan=200',
    '--minimum-invocations-after-ic-update=100',
  ],
  on: ['--maglev', '--turbofan', '--invocation-count-for-turbofan=1500', '--invocation-count-for-maglev=150'],
};
/** The young generation of the heap would grow to 128 MiB. It grows only during work, and only to `YOUNG_BYTES`. */
const GROWTH = { off: '--semi-space-growth-factor=1', on: '--semi-space-growth-factor=2' };
const YOUNG_BYTES = 24 * 1024 * 1024;

/** The least time between two samples. The loop's ticks take them, so that they never wake a host at rest. */
const SAMPLE_MS = 1_000;
/** Share of a core from which on n3xd counts as busy. */
const BUSY = 0.2;
/** Share of the time for which its event loop is at work then, if the host gives n3xd less of a core than that. */
const STARVED = 0.6;
/** The start does not count as work. It ends with the first quiet sample, or after so many. */
const START_SAMPLES = 5;
/** Busy samples in a row that count as lasting work. Forming a cluster takes fewer. */
const LASTING_SAMPLES = 4;
/** Time in ms under load within a sample that counts as lasting work too. A loaded follower may use little processor time. */
const LOAD_MS = 500;

function youngBytes() {
  return getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0;
}

/** To be called before anything large is loaded. */
export function setV8Flags() {
  setFlagsFromString([...ALWAYS, ...COMPILERS.off, GROWTH.off].join(' '));
  let before = process.cpuUsage();
  let loopBefore = performance.eventLoopUtilization();
  let startSamples = START_SAMPLES;
  let busySamples = 0;
  let loadMs = 0;
  let compiles = false;
  let grows = false;
  let sampledMs;
  const sample = (elapsedMs) => {
    const { user, system } = process.cpuUsage(before);
    before = process.cpuUsage();
    const { utilization } = performance.eventLoopUtilization(loopBefore);
    loopBefore = performance.eventLoopUtilization();
    const isLoaded = loadMs >= LOAD_MS;
    loadMs = 0;
    const works = isLoaded || utilization > STARVED || user + system > BUSY * elapsedMs * 1_000;
    busySamples = works && startSamples === 0 ? busySamples + 1 : 0;
    startSamples = works ? Math.max(0, startSamples - 1) : 0;
    if (!compiles && (isLoaded || busySamples >= LASTING_SAMPLES)) {
      compiles = true;
      setFlagsFromString(COMPILERS.on.join(' '));
    }
    const wanted = compiles && works && youngBytes() < YOUNG_BYTES;
    if (wanted !== grows) setFlagsFromString(wanted ? GROWTH.on : GROWTH.off);
    grows = wanted;
  };
  subscribe('n3xd.tick', (tick) => {
    loadMs += tick.loadMs;
    sampledMs ??= tick.nowMs - SAMPLE_MS;
    if (tick.nowMs - sampledMs < SAMPLE_MS) return;
    sample(tick.nowMs - sampledMs);
    sampledMs = tick.nowMs;
  });
}
