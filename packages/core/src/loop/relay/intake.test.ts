import t from 'tap';
import { SampleCluster } from '../../machine/sample.ts';
import { PendingCommands } from '../pending.ts';
import { propose } from '../propose.ts';
import { Intake } from './intake.ts';

const AGENT = 4;

/** A leader with agents that all report the same. A payload is `user/request`, padded to its size. */
function leader(agents = 1) {
  const log: string[] = [];
  const lines: object[] = [];
  const textOf = (data: Uint8Array) => Buffer.from(data).toString().trim();
  const node = { lastIndex: 0 };
  const append = (payloads: Uint8Array[]) => {
    node.lastIndex = log.push(...payloads.map(textOf));
    return true;
  };
  const readable = (data: Uint8Array) => {
    const [principal, requestId] = textOf(data).split('/');
    return {
      requestId,
      command: { type: requestId?.startsWith('lock') ? 'lockRenew' : 'annotate' },
      by: principal === '' ? undefined : { principal },
    };
  };
  const journal = { log: (_level: string, event: string, fields: object) => lines.push({ event, ...fields }) };
  const sample = new SampleCluster();
  for (const name of ['n2', 'n3', 'n4']) sample.join(name);
  const state = () => sample.state;
  const intake = new Intake({ hostId: 1, consensus: { node, propose: append }, readable, journal, state } as never, 0);
  let nowMs = 0;
  let sent = 0;
  const send = (text: string, bytes = 1_000) => intake.propose([Buffer.from(text.padEnd(bytes))]);
  /** Keeps `clients` changes of 1 kB open. Returns the number of new entries. */
  const run = (ms: number, applied: () => number, clients = 0): number => {
    const before = log.length;
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 50) {
      for (let open = sent - log.length; clients > 0 && open < clients; open++) send(`ann/${sent++}`);
      const index = applied();
      for (let at = 0; at < agents; at++) intake.window.reported(AGENT + at, index, log.length);
      intake.tick(nowMs);
    }
    return log.length - before;
  };
  run(5_000, () => 0);
  return { intake, sample, log, lines, send, run };
}

t.test('a burst grows to the speed of its clients while the agents keep up', async (t) => {
  const { log, run } = leader();
  run(1_000, () => log.length, 200);
  t.equal(
    run(1_000, () => log.length, 200),
    20 * 200,
  );
});

t.test('an agent that crawls leaves 24 kB/s, and one that is stuck stops counting', async (t) => {
  const { run } = leader();
  let reports = 0;
  const crawling = () => Math.floor(reports++ / 20);
  run(1_000, crawling, 40);
  const entries = run(20_000, crawling, 40);
  t.ok(Math.abs(entries - 20 * 24) <= 1, `${entries} entries`);
  run(9_000, () => 21, 40);
  t.equal(
    run(1_000, () => 21, 40),
    20 * 40,
  );
});

t.test('users take turns, hosts do not wait, and a repeated change keeps its place', async (t) => {
  const { log, lines, send, run } = leader();
  send('ann/large', 24_000);
  run(100, () => 0);
  for (const text of ['ann/1', 'ann/2', 'ann/1', 'ann/2', 'bob/1', '/report']) send(text);
  t.same(log, ['ann/large', '/report']);
  run(2_000, () => 0);
  t.same(log.slice(2), ['ann/1', 'bob/1', 'ann/2']);
  t.same(lines, [{ event: 'relay.changesWait', bytes: 2_000, slowest: 'n4' }]);
});

t.test('the leader warns once a minute while most agents lag', async (t) => {
  const { lines, send, run } = leader(20);
  for (let at = 0; at < 200; at++) send(`/report${at}`);
  let reports = 0;
  const crawling = () => Math.floor(reports++ / 20);
  run(3_000, crawling);
  t.same(lines, []);
  run(70_000, crawling);
  t.match(lines, { length: 2, 0: { event: 'relay.agentsLag', entries: 197 }, 1: { entries: 137 } });
});

t.test('a change without a client is dropped, and one user cannot fill the queue', async (t) => {
  const { log, send, run } = leader();
  send('ann/large', 1_000_000);
  send('bob/abandoned');
  run(3_500, () => 0);
  for (let at = 0; at < 400; at++) send(`ann/${at}`, 100_000);
  send('bob/1');
  run(2_000, () => log.length);
  t.same(
    log.filter((text) => text.startsWith('bob')),
    ['bob/1'],
  );
  t.equal(log.at(-1), 'ann/10');
});

t.test('a change that the relays cannot pass on in time is refused, and its neighbours are not', async (t) => {
  const answers: unknown[] = [];
  const sizes: number[] = [];
  const commands = new PendingCommands({ commandDone: (...answer: unknown[]) => answers.push(answer) } as never, 10);
  for (const id of [164, 165, 1]) commands.add({ id } as never, String(id), 0);
  propose({
    commands,
    own: {},
    nowMs: 0,
    unreadable: () => undefined,
    state: { hostIds: () => new Set([4]) },
    topology: { relays: [1, 2, 3, 4], relayed: new Set(Array(997).keys()) },
    consensus: { propose: (all: Uint8Array[]) => sizes.push(...all.map(({ length }) => length / 1024)) },
    encode: (requestId: string) => new Uint8Array(1024 * Number(requestId)),
  } as never);
  t.same(sizes, [164, 1]);
  t.match(answers, [[165, { result: { error: { code: 'N3X_REFUSED', details: { limitKib: 164 } } } }]]);
});

t.test('locks do not wait behind a large change, within their own limit', async (t) => {
  const { log, send } = leader();
  send('ann/large', 100_000);
  for (let at = 0; at < 20; at++) send(`ann/lock${at}`, 1_024);
  t.equal(log.at(-1), 'ann/lock7');
});

t.test('a change that has just left the queue does not enter it again', async (t) => {
  const { log, send, run } = leader();
  for (const text of ['ann/1', 'ann/2']) send(text, 24_000);
  run(1_200, () => 0);
  send('ann/2', 24_000);
  run(5_000, () => 0);
  t.same(log, ['ann/1', 'ann/2']);
});

t.test('the waiting changes of a server are dropped when it is removed', async (t) => {
  const { intake, sample, log, send, run } = leader();
  send('ann/large', 24_000);
  for (const senders of [
    [2, 2],
    [3, 2],
    [3, 3],
  ])
    t.notOk(intake.passes(senders, Buffer.from(`bob/${senders}`)));
  sample.state.delete(sample.state.host(2) as never);
  run(2_000, () => 0);
  t.same(log, ['ann/large', 'bob/3,3']);
});
