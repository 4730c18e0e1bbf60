/**
 * Three features of V8 pay off only while there is work, and an idle daemon does not get their memory back. So they wait for
 * work. The flags are set here and not on the command line, so that they hold however n3xd is started.
 *
 * - The young generation of the heap grows a little with all that ever survived in it.
 * - The optimizing compilers Maglev and TurboFan take memory once they have run. They wait for lasting work, so starting and
 *   joining a cluster should not turn them on. V8 keeps counting which code runs often. Then they stay in use, because
 *   their memory is spent, and work that comes in bursts needs them too.
 *
 * docs/reference/measurements.md has the memory of an idle n3xd.
 */
import { subscribe } from 'node:diagnostics_channel';
import { readFileSync } from 'node:fs';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';

const SAMPLE_MS = 1_000;
/** Share of a core from which on n3xd counts as busy. An idle leader of a few hosts takes 3 %. */
const BUSY = 0.2;
/** The start does not count as work. It ends with the first quiet sample, or after so many. */
const START_SAMPLES = 5;
/** So many of the first busy samples do not count, unless n3xd works flat out. Forming a cluster runs much code for the first time. */
const COLD_SAMPLES = 3;
/** Samples in a row that find it busy before Maglev is used, and flat out before TurboFan is. Lighter work is not worth its memory. */
const SAMPLES = { maglev: 2, turbofan: 4 };
/** Time in ms under load between two samples from which on both are used. A loaded follower may use little processor time. */
const LOAD_MS = 500;
/**
 * TurboFan needs several seconds of a core for the code of a write. On a machine without a spare share of one, that slows a
 * burst down. So it then waits until n3xd has worked for so many samples in all.
 */
const SPARE = { core: 0.2, samples: 25 };

/**
 * While Maglev is off, V8 considers a function again only after TurboFan's number of calls, even if Maglev comes meanwhile. So
 * that number is low until then. Afterwards both numbers are lower than V8's, because a write runs much code only once.
 */
const MAGLEV = {
  off: '--no-maglev --invocation-count-for-turbofan=200 --minimum-invocations-after-ic-update=100',
  on: '--maglev --invocation-count-for-turbofan=1500 --invocation-count-for-maglev=150',
};

/**
 * After work and so many quiet samples, each full collection also compacts the heap. By itself, V8 does that only if almost
 * nothing runs. The pauses are about three times as long, so a large heap is left alone.
 */
const SAVING = { samples: 10, heapBytes: 128 * 1024 * 1024 };
/**
 * A collection that saves memory forgets the shapes of objects that only requests have, and so discards their compiled code.
 * So saving waits for so many samples after load, and the next burst finds that code.
 */
const KEEPING = {
  samples: 60,
  on: '--no-memory-reducer-favors-memory --retain-maps-for-n-gc=100',
  off: '--memory-reducer-favors-memory --retain-maps-for-n-gc=2',
};

/** Percent by which the old generation grows between two full collections. V8's default is up to 300. */
const GROWTH = { saving: 10, usual: 60, flatOut: 150 };
/** Share of a core from which on n3xd works flat out. These collections then hold up the work. */
const FLAT_OUT = 0.5;

/** Size from which on the young generation stops growing. V8 would let it grow to 128 MiB. */
const YOUNG_BYTES = 24 * 1024 * 1024;

/** Short buffers share a block of this size. One that lasts, such as the address of a connection, keeps its whole block. */
const POOL_BYTES = { usual: 8 * 1024, underLoad: Buffer.poolSize };

function youngBytes() {
  return getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0;
}

/** `os.cpus` has the same figure, but takes 20 ms per core on some machines (https://github.com/libuv/libuv/issues/4098). */
const UPTIME = '/proc/uptime';

/** Time in ms for which all cores together were idle since the machine's boot. Zero if that cannot be read. */
function idleMs() {
  try {
    return Number(readFileSync(UPTIME, 'latin1').split(' ')[1]) * 1_000;
  } catch {
    // A sandbox may hide the file, or no descriptor may be free. TurboFan then only comes later.
    return 0;
  }
}

/** Sets a flag when what it depends on changes. */
function flag(on, off) {
  let isOn = false;
  setFlagsFromString(off);
  return (wanted) => {
    if (wanted !== isOn) setFlagsFromString(wanted ? on : off);
    isOn = wanted;
  };
}

/** To be called before anything large is loaded: starting makes the most garbage. */
export function keepHeapSmallWhileIdle() {
  setFlagsFromString('--force-emit-interrupt-budget-checks');
  Buffer.poolSize = POOL_BYTES.usual;
  let percent;
  const collectAfter = (wanted) => {
    if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${wanted}`);
    percent = wanted;
  };
  collectAfter(GROWTH.usual);
  const growth = flag('--semi-space-growth-factor=2', '--semi-space-growth-factor=1');
  // n3xd is measured on Node 24, so Maglev stays off on older versions.
  const isCurrent = Number.parseInt(process.versions.node, 10) >= 24;
  const maglev = isCurrent ? flag(MAGLEV.on, MAGLEV.off) : flag('--no-maglev', '--no-maglev');
  const turbofan = flag('--turbofan', '--no-turbofan');
  const saving = isCurrent ? flag('--memory-saver-mode', '--no-memory-saver-mode') : undefined;
  const keeping = isCurrent ? flag(KEEPING.on, KEEPING.off) : undefined;
  let before;
  let startSamples = START_SAMPLES;
  let coldSamples = COLD_SAMPLES;
  let busySamples = 0;
  let mostSamples = 0;
  let flatOutSamples = 0;
  let isHeavy = false;
  let quietSamples = 0;
  let workSamples = 0;
  let samplesAfterLoad = KEEPING.samples;
  let idleBefore;
  let loadMs = 0;
  subscribe('n3xd.load', (tickMs) => {
    loadMs += tickMs;
    if (loadMs < LOAD_MS) return;
    mostSamples = Math.max(mostSamples, SAMPLES.maglev);
    isHeavy = true;
    maglev(true);
  });
  const measure = () => {
    const { user, system } = process.cpuUsage(before);
    const works = loadMs >= LOAD_MS || user + system > BUSY * SAMPLE_MS * 1_000;
    samplesAfterLoad = loadMs >= LOAD_MS ? 0 : samplesAfterLoad + 1;
    Buffer.poolSize = samplesAfterLoad === 0 ? POOL_BYTES.underLoad : POOL_BYTES.usual;
    loadMs = 0;
    const isBusy = works && startSamples === 0;
    startSamples = works ? Math.max(0, startSamples - 1) : 0;
    before = process.cpuUsage();
    const isFlatOut = user + system > FLAT_OUT * SAMPLE_MS * 1_000;
    return { works, isBusy, isFlatOut };
  };
  const count = ({ works, isBusy, isFlatOut }) => {
    if (isBusy && !isFlatOut && coldSamples > 0) coldSamples -= 1;
    else busySamples = isBusy ? busySamples + 1 : 0;
    mostSamples = Math.max(mostSamples, busySamples);
    flatOutSamples = isBusy && isFlatOut ? flatOutSamples + 1 : 0;
    isHeavy ||= flatOutSamples >= SAMPLES.turbofan;
    quietSamples = works ? 0 : quietSamples + 1;
    if (isBusy) workSamples += 1;
  };
  const tuneHeap = ({ isBusy, isFlatOut }) => {
    const hasWorked = mostSamples > 0 || coldSamples < COLD_SAMPLES;
    const isSmall = hasWorked && getHeapStatistics().used_heap_size < SAVING.heapBytes;
    const keeps = samplesAfterLoad < KEEPING.samples;
    keeping?.(keeps);
    const saves = isSmall && !keeps && quietSamples >= SAVING.samples;
    saving?.(saves);
    collectAfter(saves ? GROWTH.saving : isSmall && isFlatOut ? GROWTH.flatOut : GROWTH.usual);
    growth(isBusy && youngBytes() < YOUNG_BYTES);
  };
  const tuneCompilers = ({ isBusy }) => {
    maglev(mostSamples >= SAMPLES.maglev);
    const idle = isBusy && workSamples < SPARE.samples ? idleMs() : undefined;
    const hasSpare = idle !== undefined && idleBefore !== undefined && idle - idleBefore >= SPARE.core * SAMPLE_MS;
    idleBefore = idle;
    turbofan(isHeavy && (hasSpare || workSamples >= SPARE.samples));
  };
  const sample = () => {
    const activity = measure();
    count(activity);
    tuneHeap(activity);
    tuneCompilers(activity);
  };
  setInterval(sample, SAMPLE_MS).unref();
}
