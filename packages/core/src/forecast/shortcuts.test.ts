/** The shortcuts of a forecast change no result. */
import { deepStrictEqual } from 'node:assert';
import * as fc from 'fast-check';
import t from 'tap';
import { runToEnd } from '../base/steps.ts';
import { applyConfState, rehearse } from '../machine/apply.ts';
import { SAMPLE_START_MS, SampleCluster } from '../machine/sample.ts';
import { differences } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { arbitraryStep } from '../machine/test-arbitrary.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { SCHEDULE_LIMITS, schedule, scheduleInSteps } from '../scheduler/schedule.ts';
import { forecastDeaths, forecastHost } from './forecast.ts';
import { snapshotOf } from './sandbox.ts';
import { clusterWith } from './test-cluster.ts';

const RUNS = { numRuns: 40 };
const NO_PORTS = { source: { kind: 'inline' } } as const;
const TRAITS: Partial<VmSpecInput>[] = [
  {},
  NO_PORTS,
  { ...NO_PORTS, priority: 5 },
  { priority: -5 },
  { hostLossGraceSeconds: 5 },
  { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] }, disposable: true },
  { source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards: [{ guestPort: 80, hostPort: 8080 }] } },
  { ...NO_PORTS, placement: { strategy: 'round-robin' } },
  { ...NO_PORTS, labels: { app: 'db' }, placement: { apart: ['app=db'] } },
  { ...NO_PORTS, labels: { app: 'shop' }, placement: { near: ['app=shop'] } },
];

/** Four hosts. A VM that does not fit on its host is pending. */
const arbitraryState = fc
  .array(fc.tuple(fc.constantFrom(...TRAITS), fc.integer({ min: 1, max: 3 }), fc.integer({ min: 1, max: 4 })), {
    minLength: 8,
    maxLength: 24,
  })
  .map((vms) => {
    const cluster = clusterWith(4, []);
    for (const [at, [trait, vcpu, hostId]] of vms.entries()) {
      cluster.create(`vm${at}`, { vcpu, ...trait });
      cluster.assign(`vm${at}`, hostId);
    }
    return cluster.state;
  });

const withoutHistory = (state: ClusterState) =>
  [...state.objects()].filter(({ kind }) => kind !== 'event' && kind !== 'request');

t.test('a rehearsed command has the effect of an applied one', async (t) => {
  const property = fc.property(fc.array(arbitraryStep, { minLength: 30, maxLength: 60 }), (steps) => {
    const real = new SampleCluster();
    const { state: copy } = new SampleCluster();
    for (const step of steps) {
      if (step.type === 'conf') {
        // A change of the voters takes its time from the last event.
        if (real.state.lastEvent !== undefined) copy.put(real.state.lastEvent);
        for (const state of [real.state, copy]) applyConfState(state, state.index + 1, step.confState);
        continue;
      }
      const command = step.make(real.state);
      const { ok } = real.apply(command, { atMs: step.atMs });
      deepStrictEqual(rehearse(copy, { index: copy.index + 1, term: 1 }, step.atMs, command).ok, ok);
      deepStrictEqual(differences(withoutHistory(real.state), withoutHistory(copy)), []);
    }
  });
  await t.resolves(fc.assert(property, RUNS));
});

t.test('the scheduler decides the same in steps', async (t) => {
  const property = fc.property(arbitraryState, (state) => {
    const whole = schedule(state, 1).map((one) => (one.type === 'vmAssign' ? { ...one, weighing: undefined } : one));
    const limits = { ...SCHEDULE_LIMITS, explanations: 0 };
    deepStrictEqual(
      runToEnd(scheduleInSteps(state, limits)),
      whole.filter(({ type }) => type !== 'vmUnplaceable'),
    );
  });
  await t.resolves(fc.assert(property, RUNS));
});

t.test('one copy for all hosts gives the same forecasts as a copy for each', async (t) => {
  const property = fc.property(arbitraryState, (state) => {
    const snapshot = snapshotOf(state, SAMPLE_START_MS);
    const each = [...state.hosts()].map((host) => runToEnd(forecastHost(snapshot, host, 'dies')));
    deepStrictEqual(runToEnd(forecastDeaths(snapshot)), each);
  });
  await t.resolves(fc.assert(property, RUNS));
});
