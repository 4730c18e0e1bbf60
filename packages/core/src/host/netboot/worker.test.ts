import t from 'tap';
import { SAMPLE_INSTALL, SAMPLE_LAYOUT } from '../../machine/netboot/sample.ts';
import { NetbootCluster } from '../../machine/netboot/test-cluster.ts';
import type { NetbootAction, NetbootOutcome } from '../../ports/netboot.ts';
import type { WholeTurn } from '../worker.ts';
import { NetbootWorker } from './worker.ts';

function server(lab: NetbootCluster) {
  const actions = new Map<number, NetbootAction>();
  const nothing = () => undefined;
  const netboot = { perform: (token: number, action: NetbootAction) => actions.set(token, action), cancel: nothing };
  const worker = new NetbootWorker({
    id: 2,
    ports: { netboot, journal: { log: nothing, fatal: nothing } },
    offer: (_, one) => lab.apply(one),
  });
  const run = (nowMs: number, current = true) => {
    worker.wake();
    worker.run({ state: lab.state, current, nowMs, wallMs: 0 } as WholeTurn);
    return lab.state.table('install').get('n3');
  };
  const end = (outcome: NetbootOutcome) => worker.handle({ type: 'netbootDone', token: actions.size, outcome }, 0);
  return { worker, actions, run, end };
}

t.test('an install fails when its installer is silent for a minute', async (t) => {
  const lab = new NetbootCluster();
  const { worker, run } = server(lab);
  lab.accept();
  run(0);
  worker.handle({ type: 'installerHeard', peerId: 'key' }, 50_000);
  worker.handle({ type: 'installerHeard', peerId: 'its next key' }, 100_000);
  t.equal(run(100_000)?.step, 'building');
  t.match(run(111_000), { step: 'failed', message: /accept its new code. No disk was touched$/ });
});

t.test('a build with another layout than the checked one is not used', async (t) => {
  const lab = new NetbootCluster();
  const { run, end } = server(lab);
  lab.accept();
  run(0);
  end({ type: 'install', built: SAMPLE_INSTALL, layout: { ...SAMPLE_LAYOUT, pools: ['zfs:tank'] } });
  t.match(run(1), { step: 'failed', message: /layout has changed/ });
});

t.test('without a quorum it serves netboot hosts, and gives up no image', async (t) => {
  const lab = new NetbootCluster();
  lab.installNetboot();
  const { run, actions } = server(lab);
  run(0, false);
  t.strictSame([...actions.values()], [{ type: 'serve', isOn: true, roots: undefined }]);
});

t.test('an image that the host has lost is withdrawn, and built again', async (t) => {
  const lab = new NetbootCluster();
  lab.installNetboot();
  const { run, actions, end } = server(lab);
  const root = `image.system-${'1'.repeat(32)}`;
  run(0);
  end({ type: 'serve', url: 'http://10.0.0.2:7424', missing: [root] });
  run(1);
  t.has(actions.get(2), { type: 'image', root });
  t.same([...lab.state.table('bootimage').all()][0]?.holders, [{ hostId: 2 }]);
});

t.test('it does not answer on the network before it has an installer', async (t) => {
  const lab = new NetbootCluster();
  lab.apply({ type: 'discoveryStart', name: 'installer', flake: 'path:/a', locked: 'path:/a', forMs: 60_000 });
  const { run, actions } = server(lab);
  run(0);
  t.has([...actions.values()], [{ type: 'serve', isOn: false }, { type: 'image' }]);
});
