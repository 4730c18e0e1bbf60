/** Loaded into an n3xd. Each connection to the socket `N3X_COUNTS` gets the work since the last one. */
import { readdirSync, readFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { createServer } from 'node:net';
import { GCProfiler, getHeapStatistics } from 'node:v8';

const session = new Session();
session.connect();
await session.post('Profiler.enable');
// This also keeps V8 from optimizing, so allocations do not depend on when it would do that.
await session.post('Profiler.startPreciseCoverage', { callCount: true });

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
/** By thread, because the totals of a process include the programs that it has run. */
const io = (name) =>
  sum(
    readdirSync('/proc/self/task').map((id) =>
      Number(new RegExp(`${name}: (\\d+)`).exec(readFileSync(`/proc/self/task/${id}/io`, 'utf8'))[1]),
    ),
  );
const writes = () => ({ writeCalls: io('syscw'), writtenBytes: io('wchar') });
const collections = new GCProfiler();

/** The profiler runs only between two readings of the heap. Otherwise, what a collection frees could count twice. */
function begin() {
  const first = { ...writes(), heap: getHeapStatistics().used_heap_size };
  collections.start();
  return first;
}
let before = begin();

createServer(async (socket) => {
  const { statistics } = collections.stop();
  const now = { heap: getHeapStatistics().used_heap_size, ...writes() };
  const freed = statistics.map(
    (one) => one.beforeGC.heapStatistics.usedHeapSize - one.afterGC.heapStatistics.usedHeapSize,
  );
  const functions = (await session.post('Profiler.takePreciseCoverage')).result.flatMap((script) => script.functions);
  const callsOf = (some) => sum(some.map(({ ranges }) => ranges[0].count));
  socket.end(
    JSON.stringify({
      ticks: callsOf(functions.filter(({ functionName }) => /^#tick(Leader|Election)$/.test(functionName))),
      calls: callsOf(functions),
      allocatedBytes: now.heap - before.heap + sum(freed),
      writeCalls: now.writeCalls - before.writeCalls,
      writtenBytes: now.writtenBytes - before.writtenBytes,
    }),
  );
  before = begin();
})
  .listen(process.env['N3X_COUNTS'])
  .unref();
