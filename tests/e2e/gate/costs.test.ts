/**
 * The work of three real n3xd together, in counts that do not depend on the speed of the machine: calls of JavaScript
 * functions, allocated bytes, system calls that write, and their bytes. If one is above its limit, find the new work
 * with `npm run bench -- --only commits` before you raise the limit.
 */
import { connect } from 'node:net';
import { join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { Cluster, until } from '../cluster.ts';

t.setTimeout(10 * 60_000);

const KINDS = ['calls', 'allocatedBytes', 'writeCalls', 'writtenBytes'] as const;
type Work = Record<(typeof KINDS)[number], number>;
type Counts = Work & { ticks: number };

/** About a quarter above the counts of this build. Threads also write to wake each other, so system calls have more room. */
const LIMITS = {
  awake: { calls: 3_500, allocatedBytes: 104_000, writeCalls: 10 },
  rest: { calls: 3_500, allocatedBytes: 98_000, writeCalls: 4, writtenBytes: 150 },
  write: { calls: 2_900, allocatedBytes: 79_000, writeCalls: 4, writtenBytes: 6_400 },
  read: { calls: 790, allocatedBytes: 22_000, writeCalls: 1.3, writtenBytes: 630 },
};
/** Requests that go out with one system call, so that they arrive as one batch on any machine. */
const BATCH = 100;
const BATCHES = 15;

const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
for (const host of cluster.hosts) {
  host.prefix = ['env', `N3X_COUNTS=${host.socket}.counts`];
  // Each task of the garbage collector would wake the event loop with a write.
  host.nodeFlags = [
    '--no-incremental-marking',
    '--no-minor-gc-task',
    '--single-threaded-gc',
    '--import',
    join(import.meta.dirname, 'counting.mjs'),
  ];
  // An election on a busy machine would be counted too.
  await host.configure('[raft]\nelection_ticks = 60');
}
await cluster.form();
const leader = await cluster.leader();

/** Adds the work of all hosts since the last call. */
async function counted(sum: Counts = { ticks: 0, calls: 0, allocatedBytes: 0, writeCalls: 0, writtenBytes: 0 }) {
  for (const { socket } of cluster.hosts) {
    const counts = (await json(connect(`${socket}.counts`))) as Counts;
    for (const kind of [...KINDS, 'ticks'] as const) sum[kind] += counts[kind];
  }
  return sum;
}

async function send(request: (number: number) => readonly [line: string, body?: object], count = BATCH): Promise<void> {
  const texts = Array.from({ length: count }, (_, number) => {
    const [line, body] = request(number);
    const content = JSON.stringify(body) ?? '';
    const last = number === count - 1 ? 'connection: close\r\n' : '';
    return `${line} HTTP/1.1\r\nhost: n3x\r\ncontent-type: application/json\r\ncontent-length: ${content.length}\r\n${last}\r\n${content}`;
  });
  const socket = connect(leader.socket);
  socket.write(texts.join(''));
  const answers = await text(socket);
  if (answers.match(/HTTP\/1.1 20[01]/g)?.length !== count) throw new Error(answers.slice(0, 1_000));
}

const annotate = (vm: number, note: string) =>
  [`POST /v1/vms/vm${vm}/annotations`, { set: { note: note.padEnd(256, 'v') } }] as const;

/**
 * The changes of a VM follow each other directly. A host stores only an object's last change within a second, so
 * changes that are spread over all batches would be stored more often on a slow machine.
 */
const write = (round: number) =>
  send((number) => {
    const change = round * BATCH + number;
    return annotate(Math.floor(change / BATCHES), String(change));
  });
const read = () => send((vm) => [`GET /v1/vms/vm${vm}/annotations`]);

/**
 * The work since the last count, and during so many further ticks of each host. With `staysAwake`, two writes per second keep
 * the hosts from resting, so that their ticks are like those between requests.
 */
async function afterTicks(ticks: number, staysAwake: boolean): Promise<Counts> {
  const sum = await counted();
  const end = sum.ticks + 3 * ticks;
  await until('the ticks have passed', 60_000, async () => {
    for (const vm of [0, 1]) {
      if (staysAwake) await send(() => annotate(vm, String(sum.ticks)), 1);
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
    return (await counted(sum)).ticks >= end;
  });
  return sum;
}

function within(t: Test, limits: Partial<Work>, found: (kind: keyof Work) => number): void {
  for (const kind of KINDS) {
    const limit = limits[kind];
    if (limit !== undefined)
      t.ok(found(kind) > 0 && found(kind) <= limit, `${kind}: ${found(kind).toFixed(1)}, limit ${limit}`);
  }
}

await send((vm) => ['POST /v1/vms', { name: `vm${vm}`, power: 'stopped', spec: { source: { kind: 'inline' } } }]);
await send((vm) => annotate(vm, 'first'));
await read();
await afterTicks(30, true);
const idle = await afterTicks(70, true);
await afterTicks(45, false);
// A host at rest has few ticks, so rarer work, such as a sample of its usage, would outweigh them. The quietest period counts.
const rests: Counts[] = [];
while (rests.length < 3) rests.push(await afterTicks(10, false));

// Its written bytes are those of the writes that keep it awake.
await t.test('a tick between requests', async (t) => within(t, LIMITS.awake, (kind) => idle[kind] / idle.ticks));

await t.test('a tick of a host at rest', async (t) =>
  within(t, LIMITS.rest, (kind) => Math.min(...rests.map((rest) => rest[kind] / rest.ticks))),
);

for (const [name, batch] of [
  ['write', write],
  ['read', read],
] as const) {
  await t.test(`a ${name}`, async (t) => {
    await counted();
    for (let round = 0; round < BATCHES; round++) await batch(round);
    // The audit log and the applied state reach the disks later.
    const all = await (name === 'write' ? afterTicks(30, true) : counted());
    within(t, LIMITS[name], (kind) => (all[kind] - (idle[kind] * all.ticks) / idle.ticks) / BATCH / BATCHES);
  });
}
