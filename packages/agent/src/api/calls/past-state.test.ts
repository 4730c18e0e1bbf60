import { deepStrictEqual } from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { vmBriefListSchema } from '@n3x/core/api/brief';
import { applyConfState, applyProposal } from '@n3x/core/machine/apply';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { sampleRecords } from '@n3x/core/machine/sample';
import { ClusterState } from '@n3x/core/machine/state/state';
import { arbitraryStep, type Step } from '@n3x/core/machine/test-arbitrary';
import { KIND_NAMES, type ObjectChange } from '@n3x/core/model/object';
import * as fc from 'fast-check';
import t from 'tap';
import { guarded } from '../../access/test-access.ts';
import { ChangeHistory } from '../../daemon/change-history.ts';
import { objectView } from '../../views/object-view.ts';
import { open } from '../test-cluster.ts';
import { stateWithChangesUndone } from './past-state.ts';

function changesOf(state: ClusterState, step: Step): readonly ObjectChange[] {
  const index = state.index + 1;
  if (step.type === 'conf') return applyConfState(state, index, step.confState).objectChanges;
  const proposal = { command: step.make(state), atMs: step.atMs, format: COMMAND_FORMATS[1], requestId: `r${index}` };
  const outcome = applyProposal(state, { index, term: 1 }, proposal);
  return outcome.type === 'applied' ? outcome.objectChanges : [];
}

/** Every object with its derived fields, as text. */
function shown(state: ClusterState): string[] {
  return [...state.objects()].flatMap((object) =>
    object.kind === 'event' || object.kind === 'request' || object.kind === 'address'
      ? []
      : JSON.stringify(objectView(state, object, 0, 0)),
  );
}

t.test('every remembered state equals the one that was recorded then', async (t) => {
  const steps = fc.array(arbitraryStep, { minLength: 40, maxLength: 120, size: 'max' });
  const property = fc.property(steps, fc.integer({ min: 8, max: 200 }), async (all, limit) => {
    const state = ClusterState.fromRecords(1, sampleRecords());
    // The clock shows the index.
    const history = new ChangeHistory(limit, 1, 1);
    const recorded = new Map([[1, shown(state)]]);
    for (const step of all) {
      history.add(changesOf(state, step), state.index);
      recorded.set(state.index, shown(state));
    }
    for (const [index, then] of recorded) {
      const later = history.since(index);
      const byTime = history.indexAt(index);
      const isForgotten = index < history.oldest.index;
      deepStrictEqual([later === null, byTime === null], [isForgotten, isForgotten]);
      if (later === null) continue;
      deepStrictEqual(shown(await stateWithChangesUndone(state, later, index)), then);
      deepStrictEqual(recorded.get(byTime ?? 0), then);
    }
    deepStrictEqual(shown(state), recorded.get(state.index));
  });
  await t.resolves(fc.assert(property, { numRuns: 30 }));
});

t.test('lists of the past', async (t) => {
  const { cluster, vm, user, root, must } = await guarded(t);
  const spec = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }] } };
  for (const name of ['shop.web', 'blog.web']) vm(name, spec);
  const ann = user('ann', { role: 'viewer', project: 'shop' }, { role: 'viewer', project: 'blog' });
  const paths = ['vms', 'volumes', 'projects', 'sets', 'networks', 'locks', 'rollouts'].map((kind) => `/v1/${kind}`);
  const lists = (query: string) => Promise.all(paths.map(async (path) => (await root('GET', path + query)).json));
  const at = cluster.state?.index ?? 0;
  const then = await lists('');
  for (const name of ['shop.web', 'blog.web']) must({ type: 'vmDelete', name });
  must({ type: 'userRevoke', name: 'ann', grant: { role: 'viewer', project: 'blog' } });
  t.same((await root('GET', '/v1/vms')).at('items'), []);
  t.strictSame(await lists(`?at=${at}`), then);
  for (const path of paths.slice(0, 3)) {
    const { text } = await ann.ask('GET', `${path}?at=${at}`);
    t.same([text.includes('shop'), text.includes('blog')], [true, false], `today's permissions apply to ${path}`);
  }
  t.equal((await ann.ask('GET', `/v1/vms?at=${at}&project=blog`)).status, 403);
  t.match(await root('GET', '/v1/vms?at=9999'), { status: 400, text: /in the future/ });
  t.match(await root('GET', '/v1/vms?at=1&atMs=1'), { status: 400, text: /either/ });
  cluster.forgottenUpTo = at;
  t.equal((await ann.ask('GET', '/v1/history')).at('oldest.index'), at);
  t.match(await root('GET', `/v1/hosts?at=${at - 1}`), { status: 410, text: `only since index ${at}` });
  t.equal((await root('GET', `/v1/hosts?at=${at}`)).at('items.0.leader'), false);
});

t.test('watches and events: brief, of one project, and without earlier versions', async (t) => {
  const { cluster, one, vm, root } = await guarded(t);
  const from = cluster.state?.index;
  for (const name of ['blog.web', 'shop.web']) vm(name, undefined, 1);
  const watched = async (query: string) => {
    const lines: { kind: string; object: unknown }[] = [];
    const input = await open(one.socket, 'GET', `/v1/watch?from=${from}&kinds=${KIND_NAMES}&${query}`);
    for await (const line of createInterface({ input })) {
      if (line.includes('"bookmark"')) break;
      lines.push(JSON.parse(line));
    }
    return lines;
  };
  for (const view of ['full', 'brief', 'full']) {
    const lines = await watched(`project=shop&view=${view}`);
    const listed = await root('GET', `/v1/vms?project=shop&view=${view}`);
    t.strictSame(lines.findLast(({ kind }) => kind === 'vm')?.object, listed.at('items.0'));
    t.notMatch(JSON.stringify(lines), /"before"|blog/);
    if (view === 'brief') t.strictSame(vmBriefListSchema.parse(listed.json), listed.json);
  }
  const { text } = await root('GET', '/v1/events?project=blog');
  t.same([/blog\.web/.test(text), /shop|"kind":"host"/.test(text)], [true, false]);
  t.match(await root('GET', '/v1/events?project=shopp'), { status: 404, text: /did you mean/ });
});

t.test('a new project does not inherit the past of its name', async (t) => {
  const { cluster, vm, user, root, must } = await guarded(t);
  vm('blog.web');
  vm('shop.web');
  const path = `/v1/vms?at=${cluster.state?.index}`;
  must({ type: 'vmDelete', name: 'shop.web' });
  must({ type: 'projectDelete', name: 'shop' });
  cluster.nowMs = () => Date.now() + 1;
  must({ type: 'projectCreate', name: 'shop', quotas: {} });
  t.equal((await user('new', { role: 'viewer', project: 'shop' }).ask('GET', path)).status, 403);
  t.equal((await user('other', { role: 'viewer', project: 'blog' }).ask('GET', path)).status, 200);
  t.equal((await root('GET', path)).at('items.1.name'), 'shop.web');
  const both = user('both', { role: 'viewer', project: 'shop' }, { role: 'viewer', project: 'blog' });
  for (const asked of [path, `${path}&project=blog`, path.replace('vms', 'projects')]) {
    const { status, text } = await both.ask('GET', asked);
    t.same([status, /blog/.test(text), /shop/.test(text)], [200, true, false], asked);
  }
  t.equal((await both.ask('GET', `${path}&project=shop`)).status, 403);
});
