import t from 'tap';
import type { RolloutSpec } from '../../model/rollout/rollout.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import { applyConfState } from '../apply.ts';
import { nextFormat } from '../cluster/formats.ts';
import type { Command } from '../command.ts';
import { COMMAND_FORMATS } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { checkInvariants, checkStep } from '../invariants.ts';
import { SampleCluster, sampleFacts } from '../sample.ts';
import { sampleRolloutSpec, sampleSystem } from '../sample-rollout.ts';
import type { RolloutControl, RolloutReport } from './commands.ts';

const OLD = sampleSystem('old');
const NEW = sampleSystem('new');

/** A cluster of voters in which every step is checked. */
class Lab extends SampleCluster {
  constructor(hosts = 3) {
    super();
    for (let number = 2; number <= hosts; number++) this.join(`n${number}`);
    const voters = Array.from({ length: hosts }, (_, at) => at + 1);
    const confState = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    applyConfState(this.state, this.state.index + 1, confState);
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command);
    t.same([...checkInvariants(this.state), ...checkStep(this.state, this.last.objectChanges)], []);
    return result;
  }

  begin(spec: Partial<RolloutSpec> = {}, change: object = {}): CommandResult {
    return this.apply({ type: 'rolloutCreate', name: 'r', spec: sampleRolloutSpec(spec), plan: false, ...change });
  }

  get #createdIndex(): number {
    return this.state.table('rollout').get('r')?.createdIndex ?? 1;
  }

  report(hostId: number, report: RolloutReport): CommandResult {
    return this.apply({ type: 'rolloutReport', name: 'r', createdIndex: this.#createdIndex, hostId, report });
  }

  control(step: RolloutControl): CommandResult {
    return this.apply({ type: 'rolloutControl', name: 'r', createdIndex: this.#createdIndex, step });
  }

  built(hostId: number, change: object = {}): CommandResult {
    const report = {
      type: 'built',
      from: OLD,
      to: NEW,
      way: 'live',
      changes: '',
      unchanged: false,
      ...change,
    } as const;
    return this.report(hostId, report);
  }

  turn(hostId: number, lost: number[] = []): CommandResult {
    return this.control({ type: 'begin', hostId, lost });
  }

  host(hostId: number): RolloutHost | undefined {
    return this.state.table('rollouthost').get(`r.${hostId}`);
  }

  /** Takes a host through its turn. */
  update(hostId: number, kept = true): void {
    t.ok(this.turn(hostId).ok);
    const token = this.host(hostId)?.token ?? 0;
    if (kept) t.ok(this.report(hostId, { type: 'passed', token }).ok);
    t.ok(this.report(hostId, { type: 'ended', token, kept, message: kept ? '' : 'a check failed' }).ok);
  }

  get steps(): string {
    return [1, 2, 3].map((id) => this.host(id)?.step ?? '-').join(' ');
  }
}

t.test('hosts build, take their turns and are updated', (t) => {
  const lab = new Lab();
  t.match(lab.begin(), { ok: true, values: { name: 'r', hosts: 3 } });
  t.equal(lab.steps, 'building building building');
  for (const id of [1, 2, 3]) lab.built(id, id === 3 ? { unchanged: true } : {});
  t.equal(lab.steps, 'ready ready unchanged');
  t.match(lab.turn(1), { ok: true });
  t.match(lab.turn(2), { error: { code: 'N3X_REFUSED', message: 'n1 is being updated' } });
  const token = lab.host(1)?.token ?? 0;
  t.match(lab.report(1, { type: 'passed', token: token - 1 }), { error: { code: 'N3X_CONFLICT' } }, 'an earlier turn');
  lab.report(1, { type: 'passed', token });
  t.equal(lab.steps, 'keeping ready unchanged');
  t.match(lab.control({ type: 'finish' }), { error: { code: 'N3X_CONFLICT' } }, 'hosts are under way');
  lab.report(1, { type: 'ended', token, kept: true, message: '' });
  lab.update(2);
  lab.control({ type: 'finish' });
  t.match(lab.state.table('rollout').get('r'), { state: 'done', message: '2 updated, 1 unchanged' });
  t.end();
});

t.test('a voter is spared only while one more may fail', (t) => {
  const lab = new Lab(5);
  lab.begin({ maxUnavailable: 3 });
  for (const id of [1, 2, 3, 4, 5]) lab.built(id);
  t.ok(lab.turn(1).ok);
  t.match(lab.turn(2), { error: { message: 'n2 votes, and n1 is away: one more failure would stop the cluster' } });
  const token = lab.host(1)?.token ?? 0;
  lab.report(1, { type: 'ended', token, kept: true, message: '' });
  t.match(lab.turn(2, [3]), { error: { message: /n3 is away/ } }, 'the leader does not hear from it now');
  lab.apply({ type: 'hostReachable', hostId: 4, reachable: false });
  t.match(lab.turn(2), { error: { message: /n4 is away/ } });
  lab.apply({ type: 'hostReachable', hostId: 4, reachable: true });
  t.ok(lab.turn(2).ok);
  t.end();
});

t.test('all hosts build the revision that the first one has found', (t) => {
  const lab = new Lab();
  const locked = (): string | undefined => lab.state.table('rollout').get('r')?.locked;
  lab.begin({ flake: 'github:me/infra' });
  t.match(lab.built(1), { error: { code: 'N3X_CONFLICT' } }, 'a build of any other revision does not count');
  t.match(lab.report(2, { type: 'locked', flake: 'github:me/infra/1' }), { ok: true, changed: true });
  t.match(lab.report(1, { type: 'locked', flake: 'github:me/infra/2' }), { ok: true, changed: false });
  t.equal(locked(), 'github:me/infra/1');
  for (const id of [1, 2, 3]) t.ok(lab.built(id).ok);
  t.match(lab.report(3, { type: 'locked', flake: 'github:me/infra/3' }), { error: { code: 'N3X_CONFLICT' } });
  t.equal(locked(), 'github:me/infra/1');
  t.end();
});

t.test('a host that could not go back tries it again, to the same system', (t) => {
  const lab = new Lab();
  const back = () => lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort', back: true });
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id, id === 1 ? {} : { unchanged: true });
  lab.update(1);
  for (const attempt of ['first', 'second']) {
    t.ok(back().ok);
    t.match(lab.host(1), { step: 'ready', back: true, from: NEW, to: OLD }, attempt);
    lab.update(1, false);
    t.match(lab.host(1), { step: 'updated' }, 'it still runs the new system');
    t.ok(lab.control({ type: 'finish' }).ok);
  }
  t.end();
});

t.test('only hosts that a user has seen fail are accepted', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id);
  lab.update(1);
  lab.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  lab.control({ type: 'pause', message: 'n1 failed' });
  t.ok(lab.apply({ type: 'rolloutSet', name: 'r', action: 'resume' }).ok);
  lab.apply({ type: 'hostReachable', hostId: 1, reachable: true });
  lab.update(2, false);
  t.match(lab.turn(3), { error: { message: 'n2 failed' } }, 'n1 is well again, and leaves no room for n2');
  t.end();
});

t.test('an updated host that does not stay well counts as a failure', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id);
  t.match(lab.report(1, { type: 'ill', message: 'x' }), { error: { code: 'N3X_CONFLICT' } }, 'it has not changed yet');
  lab.update(1);
  t.ok(lab.report(1, { type: 'ill', message: 'nginx.service is inactive' }).ok);
  t.match(lab.host(1), { step: 'updated', ill: true, message: 'nginx.service is inactive' });
  t.match(lab.turn(2), { error: { message: 'n1 failed' } });
  t.end();
});

t.test('a plan that was dropped does not take away the way back', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id, id === 1 ? {} : { unchanged: true });
  lab.update(1);
  lab.control({ type: 'finish' });
  lab.apply({ type: 'rolloutCreate', name: 'plan', spec: sampleRolloutSpec(), plan: true });
  lab.apply({ type: 'rolloutSet', name: 'plan', action: 'abort' });
  const { createdIndex = 1 } = lab.state.table('rollout').get('plan') ?? {};
  lab.apply({ type: 'rolloutControl', name: 'plan', createdIndex, step: { type: 'finish' } });
  t.ok(lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort', back: true }).ok);
  t.match(lab.host(1), { step: 'ready', back: true });
  t.end();
});

t.test('an aborted rollout lets go of hosts that are through, and of hosts that stay silent', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id);
  lab.update(1);
  lab.turn(2);
  lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort' });
  const next = { type: 'rolloutCreate', name: 'next', spec: sampleRolloutSpec(), plan: false } as const;
  t.match(lab.apply({ ...next, hosts: ['n2'] }), { error: { message: /n2 is part of rollout r/ } });
  t.ok(lab.apply({ ...next, hosts: ['n1', 'n3'] }).ok);
  const back = { type: 'rolloutSet', name: 'r', action: 'abort', back: true } as const;
  t.match(lab.apply(back), { error: { message: /n1 was part of rollout next since/ } });
  t.match(lab.control({ type: 'skip', hostId: 2 }), { ok: false }, 'it answers');
  lab.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.ok(lab.control({ type: 'skip', hostId: 2 }).ok);
  t.ok(lab.control({ type: 'finish' }).ok);
  t.end();
});

t.test('no host has to read a newer format with its previous n3xd', (t) => {
  const lab = new Lab();
  const format = (newest: number): void => {
    for (const id of [1, 2, 3]) {
      const { addresses = [], settings, facts } = lab.state.host(id) ?? {};
      if (settings === undefined || facts === undefined) throw new Error('it has joined');
      const reads = { ...facts, commandFormats: [2, newest] as [number, number] };
      lab.apply({ type: 'hostReport', hostId: id, addresses: [...addresses], settings, facts: reads });
    }
  };
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id, id === 1 ? {} : { unchanged: true });
  const next = COMMAND_FORMATS[1] + 1;
  format(next);
  t.equal(nextFormat(lab.state), undefined, 'hosts may still go back');
  lab.update(1);
  lab.control({ type: 'finish' });
  t.equal(nextFormat(lab.state), next);
  lab.apply({ type: 'commandFormatRaise', format: next });
  const back = { type: 'rolloutSet', name: 'r', action: 'abort', back: true } as const;
  t.match(lab.apply(back), { error: { message: /newer command format/ } });
  t.end();
});

t.test('a single voter is updated too', (t) => {
  const lab = new SampleCluster();
  lab.apply({ type: 'rolloutCreate', name: 'r', spec: sampleRolloutSpec(), plan: false });
  const report = { type: 'built', from: OLD, to: NEW, way: 'live', changes: '', unchanged: false } as const;
  const { createdIndex = 1 } = lab.state.table('rollout').get('r') ?? {};
  const command = { name: 'r', createdIndex } as const;
  lab.apply({ type: 'rolloutReport', ...command, hostId: 1, report });
  t.match(lab.apply({ type: 'rolloutControl', ...command, step: { type: 'begin', hostId: 1, lost: [] } }), {
    ok: true,
  });
  t.end();
});

t.test('an abort stops, or takes all hosts back', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id);
  lab.update(1);
  lab.turn(2);
  const token = lab.host(2)?.token ?? 0;
  lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort' });
  t.equal(lab.steps, 'updated switching skipped');
  t.match(lab.turn(3), { error: { code: 'N3X_CONFLICT' } });
  lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort', back: true });
  t.match(lab.host(1), { step: 'ready', from: NEW, to: OLD, back: true });
  t.match(lab.report(2, { type: 'passed', token }), { error: { code: 'N3X_CONFLICT' } }, 'it may not keep it any more');
  lab.report(2, { type: 'ended', token, kept: false, message: 'the rollout was aborted' });
  lab.update(1);
  t.equal(lab.steps, 'returned returned skipped');
  lab.control({ type: 'finish' });
  t.match(lab.state.table('rollout').get('r'), { state: 'aborted' });
  t.end();
});

t.test('a finished rollout can be taken back until a later one', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id, id === 1 ? {} : { unchanged: true });
  lab.update(1);
  lab.control({ type: 'finish' });
  t.match(lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort' }), { ok: true, changed: false });
  lab.apply({ type: 'rolloutCreate', name: 'later', spec: sampleRolloutSpec(), plan: true });
  const back = { type: 'rolloutSet', name: 'r', action: 'abort', back: true } as const;
  t.match(lab.apply(back), { error: { message: /n1 was part of rollout later since/ } });
  t.end();
});

t.test('a system that a host went back from is not tried again unasked', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id);
  lab.update(1, false);
  lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort' });
  lab.control({ type: 'finish' });
  lab.apply({ type: 'rolloutCreate', name: 'again', spec: sampleRolloutSpec(), plan: false });
  const { createdIndex = 1 } = lab.state.table('rollout').get('again') ?? {};
  const report = { type: 'built', from: OLD, to: NEW, way: 'live', changes: '', unchanged: false } as const;
  lab.apply({ type: 'rolloutReport', name: 'again', createdIndex, hostId: 1, report });
  t.match(lab.state.table('rollouthost').get('again.1'), {
    step: 'failed',
    message: /rolled back from this system in rollout r/,
  });
  t.end();
});

t.test('only a system that failed by itself is refused, and a user may insist', (t) => {
  const again = (interrupted: boolean, retry: boolean): string | undefined => {
    const lab = new Lab();
    lab.begin();
    lab.built(1);
    lab.turn(1);
    const token = lab.host(1)?.token ?? 0;
    const ended = { type: 'ended', token, kept: false, message: 'x' } as const;
    lab.report(1, interrupted ? { ...ended, interrupted } : ended);
    lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort' });
    const spec = sampleRolloutSpec(retry ? { retry } : {});
    lab.apply({ type: 'rolloutCreate', name: 'again', spec, plan: false, hosts: ['n1'] });
    const { createdIndex = 1 } = lab.state.table('rollout').get('again') ?? {};
    const report = { type: 'built', from: OLD, to: NEW, way: 'live', changes: '', unchanged: false } as const;
    lab.apply({ type: 'rolloutReport', name: 'again', createdIndex, hostId: 1, report });
    return lab.state.table('rollouthost').get('again.1')?.step;
  };
  t.equal(again(false, false), 'failed');
  t.equal(again(true, false), 'ready');
  t.equal(again(false, true), 'ready');
  t.end();
});

t.test('a host that must reboot is drained first, and takes VMs again after it', (t) => {
  const lab = new Lab();
  lab.create('web');
  lab.assign('web', 2);
  lab.begin({ drainSeconds: 60 });
  for (const id of [1, 2, 3]) lab.built(id, { way: 'reboot' });
  lab.turn(2);
  t.match(lab.host(2), { step: 'draining', drained: true });
  t.match(lab.state.host(2), { drain: { mode: 'drain' } });
  t.match(lab.control({ type: 'drained', hostId: 2, lost: [] }), { error: { message: 'n2 is draining' } });
  const index = lab.state.host(2)?.drain?.index ?? 0;
  lab.apply({ type: 'hostDrainNote', hostId: 2, index, outcome: 'expired', message: 'the deadline passed' });
  lab.control({ type: 'drained', hostId: 2, lost: [] });
  const token = lab.host(2)?.token ?? 0;
  t.equal(lab.host(2)?.step, 'switching');
  lab.report(2, { type: 'ended', token, kept: true, message: '' });
  t.equal(lab.state.host(2)?.cordonedSinceMs, undefined);
  t.match(lab.turn(1), { error: { message: /n2 is .* getting VMs back/ } });
  lab.control({ type: 'settle', hostId: 2 });
  lab.turn(1);
  t.equal(lab.host(1)?.step, 'switching', 'a host without VMs needs no drain');
  t.end();
});

t.test('a host that a user cordons or drains during its rollout stays so', (t) => {
  for (const wish of [
    { type: 'hostSet', name: 'n2', cordoned: true },
    { type: 'hostDrain', name: 'n2', mode: 'drain', parallel: 1 },
  ] as const) {
    const lab = new Lab();
    lab.create('web');
    lab.assign('web', 2);
    lab.begin({ drainSeconds: 60 });
    for (const id of [1, 2, 3]) lab.built(id, { way: 'reboot' });
    lab.turn(2);
    t.ok(lab.apply(wish).ok);
    t.notOk(lab.host(2)?.drained);
    const index = lab.state.host(2)?.drain?.index ?? 0;
    lab.apply({ type: 'hostDrainNote', hostId: 2, index, outcome: 'expired', message: 'the deadline passed' });
    lab.control({ type: 'drained', hostId: 2, lost: [] });
    t.ok(lab.report(2, { type: 'ended', token: lab.host(2)?.token ?? 0, kept: true, message: '' }).ok);
    t.match(lab.state.host(2), { cordonedSinceMs: Number });
  }
  t.end();
});

t.test('wrong requests change nothing', (t) => {
  const lab = new Lab();
  const refused = (command: object, expected: object): void => {
    const before = lab.state.table('rollout').size;
    t.match(lab.begin({}, { name: 'new', ...command }), { ok: false, error: expected });
    t.equal(lab.state.table('rollout').size, before);
  };
  refused({ hosts: ['n9'] }, { code: 'N3X_NOT_FOUND', message: /host n9 does not exist/ });
  refused({ select: { role: 'edge' } }, { code: 'N3X_NOT_FOUND', message: /no host has the labels role=edge/ });
  refused({ spec: { ...sampleRolloutSpec(), flake: undefined } }, { code: 'N3X_INVALID' });
  lab.begin();
  refused({ name: 'r' }, { code: 'N3X_CONFLICT', message: /there is a rollout r already/ });
  refused({ hosts: ['n2'] }, { code: 'N3X_CONFLICT', message: /n2 is part of rollout r, which is running/ });
  lab.join('n4', { facts: sampleFacts({ features: [] }) });
  refused({ hosts: ['n4'] }, { code: 'N3X_REFUSED', message: /^n4: n3xd found no NixOS/ });
  t.match(lab.apply({ type: 'rolloutSet', name: 'x', action: 'pause' }), { error: { code: 'N3X_NOT_FOUND' } });
  t.match(lab.apply({ type: 'rolloutSet', name: 'r', action: 'resume' }), { ok: true, changed: false });
  t.end();
});

t.test('a plan is replaced by the next one, and members without NixOS are left out unless named', (t) => {
  const lab = new Lab();
  lab.join('n4', { facts: sampleFacts({ features: [] }) });
  t.match(lab.begin({}, { plan: true }), { values: { hosts: 3 } });
  lab.report(1, { type: 'failed', message: 'does not build' });
  t.ok(lab.begin({}, { plan: true, name: 'second' }).ok);
  t.match(lab.state.table('rollout').get('r'), { state: 'aborted', message: 'replaced by second' });
  t.equal(lab.steps, 'failed skipped skipped');
  t.end();
});

t.test('whoever starts a plan accepts the failures that it shows', (t) => {
  const lab = new Lab();
  lab.begin({}, { plan: true });
  lab.report(1, { type: 'failed', message: 'does not build' });
  for (const id of [2, 3]) lab.built(id);
  t.match(lab.turn(2), { ok: false }, 'it is only a plan');
  lab.apply({ type: 'rolloutSet', name: 'r', action: 'start' });
  lab.update(2, false);
  t.match(lab.turn(3), { error: { message: 'n2 failed' } });
  t.end();
});

t.test('only hosts that were not changed are left out', (t) => {
  const lab = new Lab();
  lab.begin();
  for (const id of [1, 2]) lab.built(id);
  lab.turn(2);
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  lab.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.match(lab.control({ type: 'skip', hostId: 1 }), { error: { code: 'N3X_CONFLICT' } }, 'it is there');
  t.match(lab.control({ type: 'skip', hostId: 2 }), { error: { code: 'N3X_CONFLICT' } }, 'nobody knows what it runs');
  t.ok(lab.control({ type: 'skip', hostId: 3 }).ok);
  t.equal(lab.steps, 'ready switching skipped');
  t.end();
});

t.test('a host begins only with a slot of the lock, and gives it back when it is through', (t) => {
  const lab = new Lab();
  const acquire = (holder: string, change: object = {}) =>
    lab.apply({ type: 'lockAcquire', name: 'l', holder, reason: '', ttlMs: 5_000, wait: false, ...change });
  const holders = () => (lab.state.table('lock').get('l')?.holders ?? []).map(({ holder }) => holder).join(' ');
  lab.begin({ maxUnavailable: 3, lock: 'l' });
  for (const id of [1, 2, 3]) lab.built(id);
  acquire('ci');
  t.match(lab.turn(1), { error: { code: 'N3X_REFUSED', message: 'lock l is held by ci' } });
  const { token = 0 } = lab.state.table('lock').get('l')?.holders[0] ?? {};
  lab.apply({ type: 'lockRelease', name: 'l', holder: 'ci', token });
  t.ok(lab.turn(1).ok);
  t.equal(holders(), 'r/n1');
  t.match(lab.turn(2), { error: { message: 'lock l is held by r/n1 (rollout)' } });
  t.match(acquire('ci'), { error: { code: 'N3X_LOCKED', message: /held by r\/n1 \(rollout\): wait for it$/ } });
  t.match(acquire('ci', { wait: true }), { values: { state: 'waiting' } });
  const own = lab.host(1)?.token ?? 0;
  lab.report(1, { type: 'passed', token: own });
  lab.report(1, { type: 'ended', token: own, kept: true, message: '' });
  t.equal(holders(), 'ci', 'the first in the queue gets the slot in the same entry');
  t.match(lab.turn(2), { error: { message: 'lock l is held by ci' } });
  t.end();
});

t.test('nobody but the rollout ends its hold on a lock', (t) => {
  const lab = new Lab();
  lab.begin({ lock: 'l' });
  for (const id of [1, 2, 3]) lab.built(id);
  lab.turn(2);
  const { token = 0, renewedIndex = 0, holder = '' } = lab.state.table('lock').get('l')?.holders[0] ?? {};
  const way = {
    error: { code: 'N3X_REFUSED', message: /^lock l: rollout r has the slot of r\/n2 .*`n3xctl rollout status r`/ },
  };
  t.match(lab.apply({ type: 'lockBreak', name: 'l', reason: 'in the way' }), way);
  t.match(lab.apply({ type: 'lockRelease', name: 'l', holder, token }), way);
  t.match(lab.apply({ type: 'lockRenew', name: 'l', holder, token }), way);
  const claim = { type: 'lockAcquire', name: 'l', holder, reason: '', ttlMs: 5_000, wait: false } as const;
  t.match(lab.apply(claim), way, 'a client that takes the name of the host');
  t.match(lab.apply({ type: 'lockExpire', name: 'l', ticket: token, renewedIndex }), { ok: false });
  lab.apply({ type: 'rolloutSet', name: 'r', action: 'abort' });
  t.equal(lab.state.table('lock').size, 1, 'the host is still switching');
  lab.report(2, { type: 'ended', token: lab.host(2)?.token ?? 0, kept: false, message: 'aborted' });
  t.equal(lab.state.table('lock').size, 0);
  t.end();
});

t.test('a rollout and the other users of its lock agree on the number of slots', (t) => {
  const lab = new Lab(5);
  const acquire = (holder: string, slots: number) =>
    lab.apply({ type: 'lockAcquire', name: 'l', holder, reason: '', ttlMs: 5_000, wait: false, slots });
  acquire('ci', 3);
  lab.begin({ lock: 'l', lockSlots: 2 });
  for (const id of [1, 2, 3, 4, 5]) lab.built(id);
  t.match(lab.turn(1), { error: { message: /^lock l has a slot count of 3, not 2/ } });
  const { token = 0 } = lab.state.table('lock').get('l')?.holders[0] ?? {};
  lab.apply({ type: 'lockRelease', name: 'l', holder: 'ci', token });
  t.ok(lab.turn(1).ok);
  t.match(lab.state.table('lock').get('l'), { slots: 2 });
  t.ok(acquire('ci', 2).ok, 'the other slot');
  t.end();
});

t.test('a voter that goes away under a lock counts like one of a rollout', (t) => {
  const lab = new Lab();
  const reboot = (holder: string, hostId: number, wait = false) =>
    lab.apply({ type: 'lockAcquire', name: 'l', holder, reason: '', ttlMs: 5_000, slots: 2, wait, hostId });
  lab.begin();
  for (const id of [1, 2, 3]) lab.built(id);
  t.ok(reboot('a', 1).ok);
  t.ok(reboot('a', 1).ok, 'it asks again');
  const why = 'n2 votes, and n1 is away: one more failure would stop the cluster';
  t.match(lab.turn(2), { error: { code: 'N3X_REFUSED', message: why } });
  t.match(reboot('b', 2), { error: { code: 'N3X_REFUSED', message: why } });
  lab.apply({ type: 'lockAcquire', name: 'l', holder: 'ci', reason: '', ttlMs: 5_000, wait: false });
  t.match(reboot('b', 2, true), { error: { code: 'N3X_LOCKED' } }, 'it gets no slot from the queue');
  t.end();
});
