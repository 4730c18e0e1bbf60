import t from 'tap';
import { applyConfState } from '../../machine/apply.ts';
import { BOOTSTRAP_CONF_STATE } from '../../machine/bootstrap.ts';
import type { Command } from '../../machine/command.ts';
import { SampleCluster } from '../../machine/sample.ts';
import { sampleRecipient, sampleSecret, sampleWraps } from '../../machine/test-arbitrary-secrets.ts';
import type { FoundSecrets, SecretAction, SecretOutcome } from '../../ports/secrets.ts';
import type { Turn } from '../worker.ts';
import { SecretWorker } from './worker.ts';

class Counted extends SecretWorker {
  runs = 0;

  protected override reconcile(turn: Turn): void {
    this.runs++;
    super.reconcile(turn);
  }
}

/** The worker of host 1, which leads. Host 2 is a server too. */
function lab() {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.join('n2');
  applyConfState(state, state.index + 1, { ...BOOTSTRAP_CONF_STATE, learners: [2] });
  const actions: SecretAction[] = [];
  const offered: Command[] = [];
  const logged: string[] = [];
  const worker = new Counted({
    id: 1,
    ports: {
      journal: { log: (_level, event) => void logged.push(event), fatal: () => undefined },
      secrets: { perform: (_token, action) => void actions.push(action) },
    },
    offer: (_key, command) => void offered.push(command),
  });
  let nowMs = 0;
  const pass = (ticks: number, current = true): void => {
    for (let tick = 0; tick < ticks; tick++) {
      nowMs += 50;
      worker.ticks.sinceRun++;
      worker.stateChanged();
      worker.run({ state, current, nowMs, isLeader: true });
    }
  };
  const withSecret = (readers: number[], found: Partial<FoundSecrets> = {}): number => {
    for (const hostId of [1, 2]) cluster.apply({ type: 'hostSealKeys', hostId, sealKeys: [sampleRecipient(hostId)] });
    cluster.apply(sampleSecret(state, 'pw', readers));
    worker.handle(
      { type: 'secretsObserved', found: { keys: [sampleRecipient(1)], files: [], disks: [], ...found } },
      0,
    );
    return state.index;
  };
  const end = (outcome: SecretOutcome) => worker.handle({ type: 'secretDone', token: actions.length, outcome }, nowMs);
  return { cluster, worker, actions, offered, logged, pass, withSecret, end };
}

t.test('without secrets, neither writes nor ticks make it run, and its driver gets no action', async (t) => {
  const { cluster, worker, actions, pass } = lab();
  for (const name of ['n3', 'n4', 'n5']) {
    cluster.join(name);
    pass(50, name !== 'n4');
  }
  t.same([worker.runs, actions], [1, []]);
});

t.test('with secrets and no work, ticks do not make it run', async (t) => {
  const { worker, actions, pass, withSecret } = lab();
  withSecret([1, 2]);
  pass(100);
  t.same([worker.runs, actions], [1, []]);
});

t.test('without a quorum it writes missing files, and leaves the values of an earlier daemon', async (t) => {
  const { cluster, actions, pass, withSecret, end } = lab();
  withSecret([1, 2], { files: ['pw', 'later'].map((name) => ({ name, valueIndex: undefined })), disks: ['db'] });
  cluster.apply(sampleSecret(cluster.state, 'vpn', [1, 2]));
  for (const name of ['pw', 'vpn']) cluster.apply({ type: 'secretDeliver', name, hosts: 'all' });
  pass(1, false);
  t.same(actions, [{ type: 'writeFiles', secrets: [cluster.state.table('secret').get('vpn')] }]);
  end({});
  pass(1);
  t.same(actions.slice(1), [
    { type: 'removeFiles', names: ['later'] },
    { type: 'removeDisks', names: ['db'] },
  ]);
});

t.test('a wrap stays out of the log if its host was removed while it was made', async (t) => {
  for (const isRemoved of [false, true]) {
    const { cluster, offered, pass, withSecret, end } = lab();
    const wrapped = [{ name: 'pw', valueIndex: withSecret([1]), wraps: sampleWraps(cluster.state, [2]) }];
    pass(1);
    if (isRemoved) cluster.apply({ type: 'hostRemove', name: 'n2', force: true });
    end({ wrapped });
    pass(1);
    t.same(offered, isRemoved ? [] : [{ type: 'secretWrap', secrets: wrapped }]);
  }
});

t.test('it repeats a failed wrap after a pause, gives up an invalid recipient, and logs each once', async (t) => {
  const { actions, logged, pass, withSecret, end } = lab();
  const valueIndex = withSecret([1]);
  pass(1);
  for (const attempts of [1, 2]) {
    end({ failure: 'it failed' });
    pass(10);
    t.equal(actions.length, attempts);
    pass(100);
  }
  end({ wrapped: [{ name: 'pw', valueIndex, wraps: [] }] });
  pass(200);
  t.same([actions.length, logged], [3, ['secrets.delayed', 'secrets.invalidRecipient']]);
});

t.test('a request gets an attempt of its own at once, when an earlier attempt fails after it', async (t) => {
  const { worker, actions, pass, end } = lab();
  worker.handle({ type: 'secretsObserved', found: { keys: [], files: [], disks: [] } }, 0);
  for (const _request of [1, 2]) {
    worker.handle({ type: 'sealKeyWanted' }, 0);
    pass(1);
  }
  for (const _attempt of [1, 2]) {
    end({ failure: 'no room' });
    pass(1);
    t.same(actions, [{ type: 'addKey' }, { type: 'addKey' }]);
  }
});

t.test('the disk of a VM on another host stays only while the VM moves here', async (t) => {
  for (const isMoving of [true, false]) {
    const { cluster, actions, pass, withSecret } = lab();
    cluster.create('db');
    cluster.assign('db', 2);
    const { uid = '', assignment } = cluster.state.vm('db') ?? {};
    const epoch = assignment?.epoch ?? 0;
    if (isMoving) cluster.apply({ type: 'vmMove', name: 'db', uid, epoch, cause: 'migrate', targetId: 1 });
    withSecret([1, 2], { disks: ['db'] });
    pass(1);
    t.same(actions, isMoving ? [] : [{ type: 'removeDisks', names: ['db'] }]);
  }
});
