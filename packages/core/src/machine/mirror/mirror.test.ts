/** The rules of mirrors that the simulation does not reach: pairing, removed hosts, room, and refusals. */
import * as fc from 'fast-check';
import t from 'tap';
import { mirrorBlocker } from '../../host/mirrors/start-blocker.ts';
import type { CommandResult } from '../command-result.ts';
import { firstDifference } from '../invariants.ts';
import { sampleSpec } from '../sample.ts';
import { ClusterState } from '../state/state.ts';
import { arbitraryMirrorHistory } from './test-arbitrary.ts';
import { MirrorLab, there } from './test-cluster.ts';

const said = (result: CommandResult): string => (result.ok ? 'ok' : result.error.message);

await t.test('volumes of a VM share a peer, and peers have room', async (t) => {
  const lab = new MirrorLab();
  lab.paired('db', ['data', 'logs']);
  lab.paired('web');
  const peers = [...lab.volumes(), ...lab.volumes('web')].map(({ mirror }) => mirror?.peer?.host);
  t.same(peers, ['n2', 'n2', 'n3']);
  t.same(
    lab.mirror().members.map(({ address }) => address),
    ['192.0.2.1', '192.0.2.2'],
  );
});

await t.test('DRBD takes no port that a VM publishes, and the popular ones last', async (t) => {
  const portAfter = (published: number[]) => {
    const lab = new MirrorLab();
    const forwards = published.map((port) => ({ hostPort: port, guestPort: port }));
    const spec = sampleSpec({ source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } });
    lab.apply({ type: 'vmCreate', name: 'web', uid: 'uid-web', spec, power: 'stopped' });
    // The search begins at the index of the log.
    while (lab.state.index < 270) lab.voters([1, 2, 3]);
    lab.paired();
    return lab.mirror().drbd?.port ?? 0;
  };
  const first = portAfter([]);
  t.ok(first >= 7800 && first < 8000, `port ${first}`);
  t.equal(portAfter([first]), first + 1);
});

await t.test('a VM without a peer says so, and does not start', async (t) => {
  const lab = new MirrorLab([1000, 200, 0]);
  lab.paired();
  t.match(mirrorBlocker(lab.state, there(lab.state.vm('db')), 1, new Map()), {
    reason: 'NoMirrorPeer',
    message: 'a second host must be up and have 300M free in a DRBD pool default',
  });
  t.same(lab.steps(1), { actions: [], commands: [] });
});

await t.test('a host reports its storage address before it listens', async (t) => {
  const lab = new MirrorLab();
  lab.paired();
  t.same(lab.steps(2, [], null).actions, []);
  const { actions, commands } = lab.steps(2, [], '10.9.0.2');
  t.same(actions, []);
  for (const command of commands) lab.apply(command);
  t.match(lab.steps(2, [], '10.9.0.2').actions, [{ type: 'setUp', setup: { address: '10.9.0.2', node: 1 } }]);
});

await t.test('a VM moves to its peer without a copy, and to no other host', async (t) => {
  const lab = new MirrorLab();
  const uid = lab.running();
  const { hostId: _, ...which } = lab.which();
  const move = (targetId: number) => lab.apply({ type: 'vmMove', ...which, targetId, cause: 'migrate' });
  t.match(said(move(3)), /cannot go to n3: it is not the peer of its mirrored volume data/);
  const { index } = move(2);
  lab.apply({ type: 'vmMoveBuilt', hostId: 2, name: which.name, uid: which.uid, index });
  lab.apply({ type: 'vmRemoved', hostId: 1, ...which, moveIndex: index });
  t.match(lab.volumes(), [{ uid, place: { host: 'n2' }, mirror: { peer: { host: 'n1', inSync: true } } }]);
  const { name, revision } = lab.mirror();
  t.match(said(lab.apply({ type: 'mirrorBehind', hostId: 1, name, ask: 'late' })), /has changed/);
  t.match(said(lab.apply({ type: 'mirrorOpened', hostId: 1, name, epoch: which.epoch, revision })), /has changed/);
});

await t.test('after its host was removed, a VM continues on the peer and gets a new one', async (t) => {
  const lab = new MirrorLab();
  lab.running();
  const before = there(lab.mirror().drbd);
  lab.remove(1);
  t.match(lab.state.vm('db')?.status.message, /vm start db. continues with its mirrored data/);
  lab.apply({ type: 'vmSetPower', name: 'db', power: 'running' });
  t.equal(said(lab.assign('db', 2)), 'ok');
  for (const command of lab.steps(2).commands) lab.apply(command);
  t.same(lab.volumes()[0]?.mirror?.peer, { hostId: 3, host: 'n3', inSync: false });
  t.match(lab.mirror(), { members: [{ hostId: 3 }, { hostId: 2 }], drbd: { minor: before.minor } });
  t.not(lab.mirror().drbd?.pairedAt, before.pairedAt);
});

await t.test('an image from an old disk is not opened without the peer', async (t) => {
  const lab = new MirrorLab();
  lab.running();
  const { epoch } = lab.which();
  const { name, revision } = lab.mirror();
  lab.apply({ type: 'mirrorOpened', hostId: 1, name, epoch, revision });
  const [setUp] = lab.steps(1).actions;
  const drbd = {
    setup: there(setUp?.type === 'setUp' ? setUp.setup : undefined),
    disk: 'good',
    link: 'searching',
  } as const;
  const { actions, commands } = lab.steps(1, [{ name, epoch: epoch - 1, isOpen: false, isFormatted: true, drbd }]);
  t.same(actions, []);
  t.match(commands, [{ type: 'mirrorReport', problem: 'not up to date' }]);
});

await t.test('a kept volume moves at once, and its mirror goes when both hosts have deleted it', async (t) => {
  const lab = new MirrorLab();
  const uid = lab.running();
  const { name } = lab.mirror();
  const which = lab.which();
  t.match(said(lab.apply({ type: 'mirrorRemoved', hostId: 1, name })), /has changed/);
  lab.apply({ type: 'vmDelete', name: 'db', keepVolumes: true });
  lab.apply({ type: 'vmRemoved', ...which });
  t.match(said(lab.apply({ type: 'volumeMove', uid, host: 'n3' })), /only n2, while it is in sync, can take it over/);
  t.equal(said(lab.apply({ type: 'volumeMove', uid, host: 'n2' })), 'ok');
  lab.apply({ type: 'volumeDelete', uid });
  lab.apply({ type: 'volumeRemoved', hostId: 2, uid });
  for (const hostId of [1, 2]) {
    t.match(lab.steps(hostId).actions, [{ type: 'remove' }]);
    lab.apply({ type: 'mirrorRemoved', hostId, name });
  }
  t.equal(lab.state.table('mirror').size, 0);
});

await t.test('a VM that fails over before its volume exists gets a new mirror', async (t) => {
  const lab = new MirrorLab([1000, 1000, 0], 'rbd');
  lab.paired('db', ['data'], { failover: 'restart' });
  const first = lab.mirror().name;
  lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
  t.match(said(lab.assign('db', 3)), /pool/);
  lab.assign('db', 2);
  for (const command of lab.steps(2).commands) lab.apply(command);
  t.not(lab.mirror().name, first);
  t.match(lab.steps(1).actions, [{ type: 'remove', mirror: { name: first } }]);
});

await t.test(
  'whatever hosts and users propose, the invariants hold and a restarted host has the same state',
  async (t) => {
    const isRestored = (play: () => MirrorLab): boolean => {
      const { state } = play();
      return firstDifference(state, ClusterState.fromRecords(state.index, state.records())) === undefined;
    };
    await t.resolves(fc.assert(fc.property(arbitraryMirrorHistory, isRestored), { numRuns: 20 }));
  },
);
