import t from 'tap';
import { assert } from '../../base/assert.ts';
import { isForHost } from '../../model/secret/secret.ts';
import { applyConfState } from '../apply.ts';
import type { Command } from '../command.ts';
import { checkInvariants } from '../invariants.ts';
import { SampleCluster } from '../sample.ts';
import { missingReaders } from '../secret/readers.ts';
import {
  sampleKeyChange,
  sampleKeys,
  sampleRecipient,
  sampleSecret,
  sampleTargetSecret,
} from '../test-arbitrary-secrets.ts';
import { warningsOf } from '../warning/warnings.ts';
import { dueKeyWork, partsToCopy, unusedKeys } from './keys.ts';

function there<T>(value: T | undefined): T {
  assert(value !== undefined, 'it exists');
  return value;
}

/** The server 1 and the agent 2. The invariants hold after every command. */
function lab() {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.join('n2', { settings: { role: 'agent' } });
  applyConfState(state, state.index + 1, {
    voters: [1],
    learners: [2],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  });
  const apply = (command: Command) => {
    const result = cluster.apply(command);
    assert(checkInvariants(state).length === 0, checkInvariants(state).join());
    return result;
  };
  for (const hostId of [1, 2]) apply({ type: 'hostSealKeys', hostId, sealKeys: [sampleRecipient(hostId)] });
  const target = () => there(state.table('backuptarget').get('nas'));
  const addOwn = () => {
    const value = sampleTargetSecret(state);
    apply({ type: 'backupKeysStore', target: 'nas', value });
    apply({
      type: 'backupTargetAdd',
      name: 'nas',
      settings: { repository: '/nas' },
      draft: { keys: sampleKeys(value.name) },
    });
  };
  const lacking = (name: string | undefined) =>
    missingReaders(state, there(state.table('secret').get(name)), new Map()).map(({ hostId }) => hostId);
  return { state, apply, target, addOwn, lacking, due: () => dueKeyWork(state, target()) };
}

t.test('an agent reads its login only during its jobs, and never the key', async (t) => {
  const { state, apply, target, addOwn, lacking, due } = lab();
  addOwn();
  t.equal(due(), 'renew');
  apply(sampleKeyChange(state, target(), {}, true));
  t.equal(due(), undefined);
  const { secret, forAgents } = there(target().keys);
  t.same([lacking(secret), lacking(forAgents)], [[], []]);
  apply({ type: 'backupTargetVerify', on: 2, name: 'nas' });
  t.same([lacking(secret), lacking(forAgents)], [[], [2]]);
});

t.test('a former key is retired only after somebody has read the new one', async (t) => {
  const { state, apply, target, addOwn, due } = lab();
  addOwn();
  const former = target().keys?.secret;
  apply(sampleKeyChange(state, target(), { retiring: 1, unseen: true }, true));
  const report = (type: 'seen' | 'retired', secret = target().keys?.secret) =>
    apply({ type: 'backupKeysReport', name: 'nas', secret, report: { type } });
  t.equal(due(), undefined);
  t.match([report('retired'), report('seen', former)], [{ changed: false }, { changed: false }]);
  report('seen');
  t.equal(due(), 'retire');
  report('retired');
  t.equal(due(), undefined);
});

t.test('failed work is a warning for as long as it is due', async (t) => {
  const { state, apply, target, addOwn } = lab();
  addOwn();
  const isWarned = () => warningsOf(state, 0).some(({ code }) => code === 'BackupKeyFailed');
  const report = { type: 'failed', message: 'it is read-only' } as const;
  apply({ type: 'backupKeysReport', name: 'nas', secret: target().keys?.secret, report });
  t.ok(isWarned());
  apply(sampleKeyChange(state, target(), {}, true));
  t.notOk(isWarned());
});

t.test('of two changes that began together, the second is refused', async (t) => {
  const { state, apply, target, addOwn } = lab();
  addOwn();
  const before = target();
  t.ok(apply(sampleKeyChange(state, before, { retiring: 1 })).ok);
  t.match(apply(sampleKeyChange(state, before)), { error: { code: 'N3X_CONFLICT' } });
  t.equal(state.table('secret').size, 1);
});

t.test('the key of a removed target stays, however many others are never used', async (t) => {
  const { state, apply, target, addOwn } = lab();
  addOwn();
  apply(sampleKeyChange(state, target(), {}, true));
  const { secret } = there(target().keys);
  apply({ type: 'backupTargetRemove', name: 'nas' });
  t.same(
    unusedKeys(state).map(({ name }) => name),
    [secret],
  );
  for (let n = 0; n < 40; n++) apply({ type: 'backupKeysStore', target: 'typo', value: sampleTargetSecret(state) });
  t.same([unusedKeys(state).length, unusedKeys(state).at(-1)?.name], [17, secret]);
});

t.test('a delivered key is taken from agents, and a warning names those that have had it', async (t) => {
  const { state, apply, target, due } = lab();
  apply(sampleSecret(state, 'backup'));
  apply({ type: 'secretDeliver', name: 'backup', hosts: 'all' });
  apply(sampleSecret(state, 'backup', [1, 2]));
  const settings = { repository: '/nas', keyFile: '/run/n3x/secrets/backup' };
  t.same(partsToCopy(state, { ...settings, keyFile: '/run/secrets/backup' }), [], 'that file is from sops-nix');
  apply({ type: 'backupTargetAdd', name: 'nas', settings });
  t.equal(due(), 'renew');
  apply(sampleKeyChange(state, target(), { own: [], copied: partsToCopy(state, settings) }, true));
  t.equal(due(), undefined);
  const hasFile = () => [...state.hosts()].map((host) => isForHost(there(state.table('secret').get('backup')), host));
  t.same(hasFile(), [true, false]);
  t.match(warningsOf(state, 0).find(({ code }) => code === 'BackupKeyKnown')?.message, 'agent host n2');
  apply(sampleSecret(state, 'backup', [1]));
  t.same([hasFile(), due()], [[true, false], 'renew'], 'also its next value');
});
