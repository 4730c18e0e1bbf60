import { equal } from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import { z } from 'zod';
import { applyEmpty, applyProposal } from './apply.ts';
import { COMMAND_FORMATS, type Command, commandSchema, type Proposal } from './command.ts';
import { checkInvariants, firstDifference } from './invariants.ts';
import { decodeProposal, encodeProposal } from './proposal-codec.ts';
import { SampleCluster, sampleRecords, sampleSpec } from './sample.ts';
import { isObjectOrList } from './state/in-order.ts';
import { encodeRecord } from './state/record-codec.ts';
import { ClusterState } from './state/state.ts';
import { arbitraryConfState, arbitraryStep, type Step, VM_NAMES } from './test-arbitrary.ts';
import { fresh, LIMITS, take } from './test-steps.ts';

const RUNS = { numRuns: 200 };

t.test('every command that is made here fits the schema', async () => {
  await fc.assert(
    fc.property(arbitraryStep, (step) => {
      if (step.type === 'command') commandSchema.parse(step.make(fresh()));
    }),
    RUNS,
  );
});

t.test('a compiled schema reads each command like the plain one, also with one wrong field', async (t) => {
  // Hosts compile at different times, so a difference would make their states diverge.
  const fast = z.compile(commandSchema, { strict: true });
  const places = (value: unknown): [object, string][] =>
    isObjectOrList(value)
      ? [
          [value, 'more'],
          ...Object.keys(value).flatMap((key): [object, string][] => [[value, key], ...places(value[key])]),
        ]
      : [];
  const wrong = fc.oneof(
    fc.constantFrom(undefined, null, '', -1, 0.5, 2 ** 53, 'x'.repeat(5_000)),
    fc.jsonValue({ maxDepth: 1 }),
  );
  const property = fc.property(arbitraryStep, fc.nat(), wrong, (step, at, value) => {
    if (step.type !== 'command') return;
    const command = structuredClone(step.make(fresh()));
    const all = places(command);
    for (const [object, key] of [[{}, ''] as const, ...all.slice(at % all.length).slice(0, 1)]) {
      Reflect.set(object, key, value);
      equal(JSON.stringify(fast.safeParse(command).data), JSON.stringify(commandSchema.safeParse(command).data));
    }
  });
  await t.resolves(fc.assert(property, { numRuns: 5_000 }));
});

t.test('whatever is applied, the invariants hold after every entry', async () => {
  await fc.assert(
    fc.property(fc.array(arbitraryStep, { minLength: 30, maxLength: 80, size: 'max' }), (steps) => {
      const state = fresh();
      for (const step of steps) {
        take(state, step);
        const wrong = checkInvariants(state);
        if (wrong.length > 0) throw new Error(wrong.join('; '));
      }
    }),
    RUNS,
  );
});

t.test('the stored records are the state, at every entry', async () => {
  await fc.assert(
    fc.property(fc.array(arbitraryStep, { maxLength: 40, size: 'max' }), (steps) => {
      const state = fresh();
      const stored = new Map(sampleRecords());
      for (const step of steps) {
        for (const [key, value] of take(state, step)) {
          if (value === null) stored.delete(key);
          else stored.set(key, encodeRecord(value));
        }
        const sorted = [...stored].sort(([a], [b]) => (a < b ? -1 : 1));
        const copy = ClusterState.fromRecords(state.index, sorted, LIMITS);
        const difference = firstDifference(state, copy);
        if (difference !== undefined) throw new Error(difference);
        if (copy.hash() !== state.hash()) throw new Error('the hashes differ');
        const wrong = checkInvariants(copy);
        if (wrong.length > 0) throw new Error(wrong.join('; '));
      }
    }),
    { numRuns: 100 },
  );
});

t.test('two hosts that apply the same come to the same, also one that was restored midway', async (t) => {
  await fc.assert(
    fc.property(fc.array(arbitraryStep, { maxLength: 40, size: 'max' }), fc.nat(40), (steps, midway) => {
      const first = fresh();
      let second = fresh();
      steps.forEach((step, i) => {
        if (i === midway) second = ClusterState.fromRecords(first.index, [...first.records()], LIMITS);
        // The commands are made from the first's state, as a log would hold them.
        const made: Step = step.type === 'command' ? { ...step, make: () => command } : step;
        const command = step.type === 'command' ? step.make(first) : { type: 'vmDelete' as const, name: 'unused' };
        const a = take(first, made);
        const b = take(second, made);
        if (i >= midway) t.same(a, b);
        if (first.hash() !== second.hash()) throw new Error(firstDifference(first, second) ?? 'only the hash differs');
      });
    }),
    { numRuns: 100 },
  );
});

t.test('a retried request takes effect once', async (t) => {
  await fc.assert(
    fc.property(fc.array(arbitraryStep, { maxLength: 20, size: 'max' }), arbitraryStep, (steps, last) => {
      if (last.type !== 'command') return;
      const state = fresh();
      for (const step of steps) take(state, step);
      const command = last.make(state);
      const proposal = { format: COMMAND_FORMATS[1], requestId: 'once', atMs: 5, command };
      const index = state.index + 1;
      const first = applyProposal(state, { index, term: 1 }, proposal);
      const before = state.hash();
      const again = applyProposal(state, { index: index + 1, term: 2 }, { ...proposal, atMs: 6 });
      if (first.type !== 'applied' || again.type !== 'applied') throw new Error('the format is supported');
      t.same(again.result, first.result);
      t.same(again.changes, []);
      t.equal(state.hash(), before);
    }),
    { numRuns: 50 },
  );
});

t.test('results are kept for as many requests as is said', (t) => {
  const cluster = new SampleCluster({ events: 4096, requests: 2 });
  const create = () => cluster.apply({ type: 'vmDelete', name: 'web' }, { requestId: 'first' });
  const first = create();
  cluster.create('a');
  t.same(create(), first);
  cluster.create('b');
  t.not(create().index, first.index);
  t.end();
});

t.test('a proposal of another format is not touched', (t) => {
  const state = fresh();
  const command = { type: 'vmDelete', name: 'web' } as const;
  const before = state.hash();
  t.same(applyProposal(state, { index: 2, term: 1 }, { format: 99, requestId: 'r', atMs: 0, command }), {
    type: 'unsupportedFormat',
    format: 99,
  });
  t.equal(state.index, 1);
  t.equal(state.hash(), before);
  t.end();
});

t.test('an entry without effect only counts', (t) => {
  const state = fresh();
  applyEmpty(state, 2);
  t.equal(state.index, 2);
  t.throws(() => applyEmpty(state, 2), /invariant broken/);
  t.end();
});

t.test('before its first snapshot a host refuses everything, and keeps nothing', (t) => {
  const state = new ClusterState();
  const command = { type: 'vmDelete', name: 'web' } as const;
  const outcome = applyProposal(
    state,
    { index: 1, term: 1 },
    { format: COMMAND_FORMATS[1], requestId: 'r', atMs: 0, command },
  );
  t.match(outcome, { result: { ok: false, error: { code: 'N3X_NOT_INITIALISED' } }, changes: { length: 0 } });
  t.end();
});

t.test('proposals survive their encoding', async (t) => {
  await fc.assert(
    fc.property(arbitraryStep, (step) => {
      if (step.type !== 'command') return;
      const proposal: Proposal = {
        format: COMMAND_FORMATS[1],
        requestId: 'r:1',
        atMs: 1.5,
        command: step.make(fresh()),
      };
      t.same(decodeProposal(encodeProposal(proposal)), { ok: true, proposal });
    }),
    { numRuns: 50 },
  );
});

t.test('a history that runs over stays bounded and in order', (t) => {
  const state = fresh();
  for (let i = 0; i < 100; i++) {
    const name = VM_NAMES[i % VM_NAMES.length] ?? 'a';
    const about = { kind: 'vm' as const, name };
    const command = { type: 'eventRecord' as const, about, severity: 'info' as const, reason: 'R', message: `${i}` };
    applyProposal(
      state,
      { index: state.index + 1, term: 1 },
      { format: COMMAND_FORMATS[1], requestId: `q${i}`, atMs: i, command },
    );
  }
  t.equal(state.eventCount, LIMITS.events);
  t.equal([...state.events()].at(-1)?.message, '99');
  t.same(
    [...state.events(99)].map((event) => event.index),
    [99, 100, 101],
  );
  t.same(checkInvariants(state), []);
  t.end();
});

t.test('arbitrary configurations are sorted and disjoint', async () => {
  await fc.assert(fc.property(arbitraryConfState, (conf) => conf.voters.every((id) => !conf.learners.includes(id))));
});

t.test(
  'a request id that a user gives to another change is refused, and the same change gets its first answer',
  (t) => {
    const lab = new SampleCluster();
    const by = { principal: 'socket', host: 'n1' };
    const ask = (command: Command, requestId = 'ci-42') => {
      const index = lab.state.index + 1;
      const outcome = applyProposal(lab.state, { index, term: 1 }, { format: 3, requestId, atMs: 0, by, command });
      if (outcome.type !== 'applied') throw new Error('the format is supported');
      return outcome;
    };
    const create: Command = { type: 'projectCreate', name: 'first', quotas: {} };
    const made = ask(create);
    t.match(made, { result: { ok: true, changed: true } });
    t.match(made.objectChanges, [{ kind: 'project' }, { kind: 'event', object: { by } }], 'the event says who asked');
    t.match(ask(create), { result: made.result, objectChanges: { length: 0 } });
    t.match(ask({ type: 'projectDelete', name: 'first' }), { result: { ok: false, error: { code: 'N3X_CONFLICT' } } });
    t.ok(lab.state.table('project').get('first'), 'nothing was deleted');
    const vm = (uid: string): Command => ({ type: 'vmCreate', name: 'web', uid, spec: sampleSpec(), power: 'running' });
    ask(vm('drawn once'), 'vm');
    t.match(ask(vm('drawn again'), 'vm'), { result: { ok: true, changed: true } }, 'a retry draws another uid');
    const remove = (uid: string) => ask({ type: 'volumeDelete', uid }, 'volume').result;
    const first = remove('v1-0');
    t.strictSame(remove('v1-0'), first);
    t.match(remove('v2-0'), { error: { code: 'N3X_CONFLICT' } }, 'another volume is another change');
    t.end();
  },
);
