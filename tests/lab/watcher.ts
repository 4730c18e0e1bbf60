/**
 * The watcher, a separate process that is independent of n3x: `node watcher.ts PLACE`, where PLACE is a `Watched` as
 * JSON. While a VM runs, it looks every 20 ms for the QEMU processes of each VM on all hosts. It also receives the guests' counters, and
 * reports starts, ends and duplicates to its parent through the IPC channel. It ends with its parent.
 */

import { createServer } from 'node:net';
import { constants, setPriority } from 'node:os';
import { createInterface } from 'node:readline';
import { GuestCounters } from './guest-counters.ts';
import { inDirectory, inGroup, QemuProcesses } from './qemu-processes.ts';
import { monotonicMs, type Seen, type WatchEvent, type Watched } from './watch-report.ts';

const PERIOD_MS = 20;
/** While no VM runs, none can run twice without a further start. */
const REST_MS = 200;
const LATE_MS = 50;

const [place] = process.argv.slice(2);
if (place === undefined || process.send === undefined) throw new Error('to be started by a lab: watcher.ts PLACE');
const watched = JSON.parse(place) as Watched;

function tell(event: WatchEvent): void {
  process.send?.(event);
}

/** Raises its priority on a busy machine, if that is allowed. */
function hurry(): void {
  try {
    setPriority(0, constants.priority.PRIORITY_HIGHEST);
  } catch (error) {
    process.stderr.write(`watcher: runs at normal priority: ${error instanceof Error ? error.message : error}\n`);
  }
}

const processes = new QemuProcesses(
  'group' in watched ? inGroup(watched.group, watched.stateDirectory) : inDirectory(watched.directory),
);
const counters = new GuestCounters(tell);
let there = new Map<string, Seen>();
/** VMs that ran twice at the last check, so that each overlap is reported once. */
let doubled = new Set<string>();
let samples = 0;
let lastMs = 0;
let longestGapMs = 0;
let gapsOver50 = 0;

/** Whether the later of two processes was started as a paused receiver. `tests/hosts/live` asks both which one executes. */
function isLiveMigration(of: readonly Seen[]): boolean {
  const [, later, third] = of.toSorted((a, b) => Number(a.startTicks) - Number(b.startTicks));
  return later?.isReceiver === true && third === undefined;
}

function look(): void {
  const atMs = monotonicMs();
  if (there.size > 0) {
    longestGapMs = Math.max(longestGapMs, atMs - lastMs);
    if (atMs - lastMs > LATE_MS) gapsOver50 += 1;
  }
  lastMs = atMs;
  samples += 1;
  const now = new Map<string, Seen>();
  const byVm = new Map<string, Seen[]>();
  for (const seen of processes.look(atMs)) {
    now.set(`${seen.pid} ${seen.startTicks}`, seen);
    byVm.set(seen.vm, [...(byVm.get(seen.vm) ?? []), seen]);
  }
  for (const [key, seen] of there) if (!now.has(key)) tell({ type: 'end', atMs, ...seen });
  for (const [key, seen] of now) if (!there.has(key)) tell({ type: 'begin', atMs, ...seen });
  there = now;
  const twice = new Set<string>();
  for (const [vm, of] of byVm) {
    if (of.length < 2 || isLiveMigration(of)) continue;
    twice.add(vm);
    if (!doubled.has(vm)) tell({ type: 'twice', atMs, vm, processes: of });
  }
  doubled = twice;
}

const server = createServer((socket) => {
  socket.on('error', () => undefined);
  createInterface({ input: socket }).on('line', (line) => counters.hear(line, monotonicMs()));
});
server.listen(0, watched.address, () => {
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  tell({ type: 'ready', atMs: monotonicMs(), port: address.port });
});
process.on('message', () => {
  tell({ type: 'summary', atMs: monotonicMs(), samples, longestGapMs, gapsOver50, guestLines: counters.lines });
});
process.on('disconnect', () => process.exit(0));
hurry();
// Checks have fixed times, so a slow one does not delay the next ones.
let dueMs = monotonicMs();
function next(): void {
  look();
  dueMs = Math.max(dueMs + (there.size > 0 ? PERIOD_MS : REST_MS), monotonicMs());
  setTimeout(next, Math.max(0, dueMs - monotonicMs()));
}
next();
