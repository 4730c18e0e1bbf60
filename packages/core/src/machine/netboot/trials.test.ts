import * as fc from 'fast-check';
import t from 'tap';
import { rebootObstacle } from '../host/reboot-obstacle.ts';
import { said } from '../snapshot/test-cluster.ts';
import { clusterWarnings } from '../warning/warnings.ts';
import { NetbootCluster } from './test-cluster.ts';

const STEPS = ['ask', 'boot', 'boot alone', 'pass', 'keep', 'go back'] as const;
type Step = (typeof STEPS)[number];
/** The state of the trial of a new system. */
type Model = 'new' | 'asked' | 'used' | 'keep' | 'go back';

function modelAfter(model: Model, step: Step): Model {
  if (model === 'keep' || model === 'go back') return model;
  if (step === 'keep' || step === 'go back') return step;
  if (step === 'pass' || (step === 'boot' && model === 'asked')) return 'used';
  return step === 'ask' && model === 'new' ? 'asked' : model;
}

function expectedImage(model: Model, step: Step): string {
  return model === 'keep' || (model === 'asked' && step === 'boot') ? '2' : '1';
}

t.test('a new system is sent at most once before it is kept, and never without a guard or a quorum', async (t) => {
  const steps = fc.array(fc.constantFrom(...STEPS), { maxLength: 10 });
  const property = fc.property(steps, (all) => {
    const lab = new NetbootCluster();
    lab.installNetboot();
    const { begin, report } = lab.rollOut(1, 2);
    lab.serve();
    const token = begin().index;
    let model: Model = 'new';
    for (const step of all) {
      if (step === 'ask') lab.apply({ type: 'bootTrialAsk', hostId: 3, token });
      else if (step === 'pass') report({ type: 'passed', token });
      else if (step === 'keep' || step === 'go back')
        report({ type: 'ended', token, kept: step === 'keep', message: '' });
      else if (lab.boot(step === 'boot') !== expectedImage(model, step)) return false;
      model = modelAfter(model, step);
    }
    return true;
  });
  await t.resolves(fc.assert(property));
});

t.test('a turn waits for its image, and the last two images stay', async (t) => {
  const lab = new NetbootCluster();
  lab.installNetboot();
  for (const to of [2, 3]) {
    const { begin, report, finish } = lab.rollOut(to - 1, to);
    t.match(said(begin()), 'n2 builds the boot image');
    lab.serve();
    lab.apply({ type: 'hostReachable', hostId: 2, reachable: false });
    t.match(said(begin()), 'n3 could not roll back: no boot server is reachable');
    t.ok([...clusterWarnings(lab.state)].some(({ code }) => code === 'NetbootFailing'));
    t.match([...lab.state.hosts()].map((host) => rebootObstacle(lab.state, host))[2], 'n3 boots from the network');
    lab.apply({ type: 'hostReachable', hostId: 2, reachable: true });
    report({ type: 'ended', token: begin().index, kept: true, message: '' });
    finish();
  }
  t.same(
    [...lab.state.table('bootimage').all()].map(({ name }) => name.at(-1)),
    ['2', '3'],
  );
});
