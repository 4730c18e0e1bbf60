import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { ROUTES } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster, sampleSpec } from '@n3x/core/machine/sample';
import t from 'tap';
import { keyOf, parseTraceparent, rootOf, type Span } from './span.ts';
import { Tracer } from './tracer.ts';

const CREATE: Command = { type: 'vmCreate', name: 'web', uid: 'u', spec: sampleSpec(), power: 'running' };

function host(role: string, sampleChanges = 1, name = 'n1') {
  const spans: Span[] = [];
  const lab = new SampleCluster();
  const tracer = new Tracer(
    { config: { sampleChanges, sampleReads: 0 }, add: (span) => spans.push(span) },
    () => name,
    () => role,
  );
  const apply = (command: Command, isWritten = true): void => {
    const index = lab.state.index + 1;
    const entries = [{ type: 'normal', index, term: 1, data: new Uint8Array() }] as const;
    if (isWritten) tracer.writing({ token: index, sync: true, entries });
    tracer.applying();
    const by = { principal: 'socket', host: 'n1', action: 'any' };
    const proposal = { format: 4, requestId: `r${index}`, atMs: 1, by, command };
    tracer.applied({ index, proposal, result: lab.apply(command), changes: lab.last.objectChanges });
    tracer.input({ type: 'stored', token: index, outcome: { ok: true } });
  };
  return { spans, tracer, apply, nextRequestId: () => `r${lab.state.index + 1}` };
}

t.test('an entry gets its span for the disk even after it was applied', async (t) => {
  const { spans, apply } = host('follower');
  apply(CREATE);
  t.same(
    spans.map(({ name }) => name),
    ['commit', 'apply', 'sync'],
  );
});

t.test('a retry on a host that lags behind gets its own root span', async (t) => {
  const [first, retry] = ['n1', 'n2'].map((name) => {
    const { spans, tracer, apply, nextRequestId } = host('follower', 1, name);
    const answer = new ServerResponse(new IncomingMessage(new Socket()));
    tracer.requests.begin(answer, ROUTES.createVm, 'socket', 0);
    tracer.requests.setRequestId(answer, nextRequestId());
    apply(CREATE);
    answer.emit('close');
    return { root: spans.find(({ isServer }) => isServer), parent: spans[0]?.parentSpanId };
  });
  t.type(first?.parent, 'string');
  t.equal(first?.root?.spanId, first?.parent);
  t.equal(retry?.root?.traceId, first?.root?.traceId);
  t.not(retry?.root?.spanId, first?.root?.spanId);
});

t.test('replayed and unsampled entries have no spans', async (t) => {
  const restarted = host('leader');
  const unsampled = host('leader', 0);
  restarted.apply(CREATE, false);
  unsampled.apply(CREATE);
  unsampled.apply({ type: 'vmDelete', name: 'web' });
  t.same([...restarted.spans, ...unsampled.spans], []);
});

t.test("a follower's failure belongs to the leader's root, and has no message", async (t) => {
  const leader = host('leader');
  const follower = host('follower');
  for (const { apply } of [leader, follower]) apply(CREATE);
  follower.tracer.actions.onVm(1, { type: 'remove', name: 'web', uid: 'u' });
  const outcome = { ok: false, reason: 'DiskFull', message: 'private', retriable: true } as const;
  follower.tracer.input({ type: 'driverDone', token: 1, outcome });
  for (const { apply } of [leader, follower]) apply({ type: 'vmDelete', name: 'web' });
  const root = leader.spans.find(({ name }) => name === 'vm create');
  t.match(root, { attributes: { 'n3x.outcome': 'deleted' } });
  const found = follower.spans.filter(({ traceId }) => traceId === root?.traceId);
  t.same(
    found.map(({ parentSpanId, error }) => [parentSpanId, error]),
    [[root?.spanId, 'DiskFull']],
  );
  t.notMatch(JSON.stringify(found), 'private');
});

t.test('sampling keeps its share, and a larger share keeps the same traces', async (t) => {
  const kept = Array.from({ length: 2000 }, (_, at) => `r${at}`).filter((key) => rootOf(key, 0.1));
  t.ok(Math.abs(kept.length - 200) < 40);
  t.ok(kept.every((key) => rootOf(key, 0.2)));
  t.equal(keyOf('h12.:abc'), 'abc', "an agent's prefix does not change the trace");
});

t.test('an invalid traceparent is ignored', async (t) => {
  const traceId = '1a'.repeat(16);
  const spanId = '2b'.repeat(8);
  const rest = `${traceId}-${spanId}-01`;
  for (const text of [`00-${rest}`, `01-${rest}-more`]) t.same(parseTraceparent(text), { traceId, spanId });
  const zeros = [traceId, spanId].map((id) => `00-${rest.replace(id, '0'.repeat(id.length))}`);
  for (const text of [undefined, `ff-${rest}`, `00-${rest}-more`, `00-${rest.toUpperCase()}`, ...zeros])
    t.equal(parseTraceparent(text), undefined);
});
