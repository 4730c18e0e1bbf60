/** What the simulator's workload `deploys` does not declare. */
import t from 'tap';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import type { DataPlace } from '../model/volume/data-place.ts';
import { declaredStep, type StepInput } from './steps.ts';

const prebuilt = { vcpu: 1, memoryMib: 512 };
const source = { kind: 'flake', ref: '/nix/store/db', attribute: 'n1.microvm.vms.db', prebuilt } as const;
const IMAGE: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', isOccupied: true };
const SHARE: DataPlace = { type: 'share', path: 'persist', mountPoint: '/persist', isOccupied: true };

/** The request with which a deploy gives `maxLoss` to a running guest with these plain places. */
function requestFor(places: DataPlace[], more: object = {}) {
  const lab = new DataCluster({ source, failover: 'stay' });
  const { name, uid, assignment, generation, spec } = lab.db;
  const seen = { phase: 'running', currentRunner: source.ref, observedGeneration: generation } as const;
  const status = { ...lab.db.status, ...seen, evaluated: { ...prebuilt, places } };
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  const input = {
    state: lab.state,
    host: lab.state.host(1),
    deploy: { objects: [] },
    handOver: { guests: [{ name, runner: source.ref, evaluated: prebuilt, autostart: true }] },
    answers: new Map(),
    isPatient: true,
  } as never as StepInput;
  const step = declaredStep(input, { kind: 'vm', name, spec: { ...spec, maxLossSeconds: 300 }, ...more });
  return step.type === 'request' ? step.request : step;
}

t.test('a new maxLoss is applied at once, because the leader has the places adopted', async (t) => {
  t.equal(requestFor([IMAGE]).type, 'apply');
  t.equal(requestFor([IMAGE, SHARE]).type, 'apply');
  t.equal(requestFor([IMAGE], { atNextStart: true }).type, 'apply');
  t.equal(requestFor([]).type, 'apply');
});

t.test('a new guest waits until the restart of its n3xd is over', async (t) => {
  const { state, db } = new DataCluster({ source, failover: 'stay' });
  const stepWith = (restarting: object | undefined) => {
    const input = {
      state,
      host: { ...state.host(1), restarting },
      deploy: { objects: [] },
      handOver: { guests: [{ name: 'web', runner: source.ref, evaluated: prebuilt, autostart: true }] },
      answers: new Map(),
      isPatient: true,
    } as never as StepInput;
    return declaredStep(input, { kind: 'vm', name: 'web', spec: db.spec }).type;
  };
  t.equal(stepWith({}), 'wait');
  t.equal(stepWith(undefined), 'request');
});

t.test('an adoption that another host has abandoned is forgotten only if that host has no files', async (t) => {
  const lab = new DataCluster({ source, failover: 'stay' });
  const { spec } = lab.db;
  lab.run({ type: 'vmAdopt', name: 'web', uid: 'web', spec, power: 'stopped', hostId: 2 });
  const stepAfter = (reason: string) => {
    const vm = lab.state.vm('web') ?? lab.db;
    lab.state.put({ ...vm, status: { ...vm.status, reason } });
    const input = {
      state: lab.state,
      host: lab.state.host(1),
      deploy: { objects: [] },
      handOver: { guests: [{ name: 'web', runner: source.ref, evaluated: prebuilt, autostart: true }] },
      answers: new Map(),
      isPatient: true,
    } as never as StepInput;
    const step = declaredStep(input, { kind: 'vm', name: 'web', spec });
    return step.type === 'request' ? step.name : step.type === 'done' ? step.problem : step.type;
  };
  t.equal(stepAfter('Adopted'), 'wait');
  t.match(stepAfter('NotAdopted'), /^n2 has not finished its adoption/);
  t.equal(stepAfter('Gone'), 'release');
});
