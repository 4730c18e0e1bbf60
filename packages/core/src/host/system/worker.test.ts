import t from 'tap';
import { SampleCluster } from '../../machine/sample.ts';
import { sampleRolloutSpec, sampleSystem } from '../../machine/sample-rollout.ts';
import type { SystemOutcome } from '../../ports/system.ts';
import { SystemWorker } from './worker.ts';

const OLD = sampleSystem('old');
const NEW = sampleSystem('new');

/** What a host proposes when each attempt to arm its change has this outcome. */
function proposals(outcome: SystemOutcome): unknown[] {
  const { state } = new SampleCluster();
  const made = { modifiedIndex: 3, createdAtMs: 0, message: '' };
  state.put({
    ...made,
    kind: 'rollout',
    name: 'r',
    createdIndex: 3,
    spec: sampleRolloutSpec(),
    state: 'running',
    hosts: [1],
    accepted: [],
    commandFormat: 3,
  });
  state.put({
    ...made,
    kind: 'rollouthost',
    rollout: 'r',
    hostId: 1,
    host: 'n1',
    step: 'switching',
    sinceMs: 0,
    token: 9,
    from: OLD,
    to: NEW,
    way: 'live',
  });
  const offered = new Map<string, unknown>();
  const begun: number[] = [];
  const system = { perform: (token: number) => void begun.push(token), cancel: () => undefined };
  const ports = { system, journal: { log: () => undefined, fatal: () => undefined } };
  const worker = new SystemWorker({ id: 1, ports, offer: (key, command) => void offered.set(key, command) });
  worker.handle({ type: 'systemObserved', system: { running: OLD, next: OLD } }, 0);
  for (let nowMs = 0; nowMs < 1_000_000; nowMs += 100_000) {
    worker.run({ state, nowMs, wallMs: 0, current: true, lease: { nowMs, untilMs: 0, problem: null } });
    for (const token of begun.splice(0)) worker.handle({ type: 'systemDone', token, outcome }, nowMs);
  }
  return [...offered.values()];
}

t.test('a change that cannot begin is not held against the new system', (t) => {
  const wanted = [{ report: { type: 'ended', kept: false, interrupted: true } }];
  t.match(proposals({ ok: false, message: 'no space left on device' }), wanted);
  t.match(proposals({ ok: false, message: 'switched by hand', final: true }), wanted);
  t.end();
});
