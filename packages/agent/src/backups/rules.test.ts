import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SampleCluster, sampleSpec } from '@n3x/core/machine/sample';
import { repositoryProblem } from '@n3x/core/model/backup-target';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import type { Stored } from './catalog.ts';
import { accessTo } from './credentials.ts';
import { expired, inUse } from './expiry.ts';
import { slotsAround } from './slots.ts';

t.test('a schedule has one moment a day, also when the clocks change', async (t) => {
  for (const from of ['2026-03-27T12:00Z', '2026-10-23T12:00Z']) {
    const seen = new Set<number>();
    for (let hour = 0; hour <= 96; hour += 0.5) {
      seen.add(slotsAround({ at: ['02:30'], timeZone: 'Europe/Berlin' }, Date.parse(from) + hour * 3_600_000).lastMs);
    }
    t.equal(seen.size, 5, from);
  }
  t.same(slotsAround({ at: ['06:00', '18:00:30'], timeZone: 'Asia/Kolkata' }, Date.parse('2026-01-01T01:00Z')), {
    lastMs: Date.parse('2026-01-01T00:30Z'),
    nextMs: Date.parse('2026-01-01T12:30:30Z'),
  });
});

t.test('retention deletes only old backups of its own schedules', async (t) => {
  const sample = new SampleCluster();
  sample.apply({ type: 'projectCreate', name: 'shop', quotas: {} }, { atMs: 5_000 });
  const { state } = sample;
  const { cluster } = state;
  if (cluster === undefined) throw new Error('there is no cluster');
  const usual = { target: 'vault', vm: 'db', vmUid: 'a', cluster: '', clusterId: cluster.id, schedule: 'nightly' };
  const others: Partial<Stored>[] = [
    ...[{ id: 'newest' }, { id: 'old' }, { id: 'good' }, { id: 'by hand', schedule: null }],
    ...[
      { id: 'foreign', clusterId: 'x' },
      { id: 'deleted VM', vmUid: 'b' },
      { id: 'removed', schedule: 'weekly' },
    ],
    ...[
      { id: 'step', isWhole: false },
      { id: 'foreign step', isWhole: false, clusterId: 'x' },
    ],
    ...[
      { id: 'newest of the project', atMs: 7_000 },
      { id: 'old of the project', atMs: 6_000 },
      { id: 'newest of an earlier project', vmUid: 'c' },
      { id: 'old of an earlier project', vmUid: 'c' },
    ].map((one) => ({ ...one, vm: 'shop.db', schedule: 'shop.nightly' })),
  ];
  const stored = others.map((one, at) => ({
    ...usual,
    id: '',
    atMs: -at,
    consistency: '',
    sizeMib: 1,
    isWhole: true,
    ...one,
  }));
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { last: 1 } };
  const schedule = { kind: 'backupschedule', name: 'nightly', settings, createdAtMs: 0, modifiedIndex: 1 } as const;
  t.same(
    expired(stored, state, cluster, [schedule, { ...schedule, name: 'shop.nightly' }], new Set(['good'])).map(
      ({ id }) => id,
    ),
    ['step', 'old', 'old of the project'],
  );
});

t.test('retention spares a backup until its restore has ended', async (t) => {
  const lab = new SampleCluster();
  const of = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
  lab.apply({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  lab.apply({ type: 'backupRestore', name: 'db', uid: 'u', spec: sampleSpec(), on: 1, of, labels: [], after: 'start' });
  t.same([...inUse(lab.state)], [of.backup]);
  lab.apply({ type: 'backupCancel', job: `j${lab.state.index}` });
  t.same([...inUse(lab.state)], []);
});

t.test('a repository names no password, option or program', async (t) => {
  for (const good of [
    '/srv/a b',
    'sftp:me@vault:n3x',
    'sftp://me@[::1]:22//srv',
    's3:vault/b',
    'rest:http://vault:80/',
  ]) {
    t.equal(repositoryProblem(good), undefined, good);
  }
  for (const bad of [
    'here',
    'sftp:-oX=y:/p',
    'rclone:x:y',
    'rest:http://me:hunter2@vault/',
    'sftp://me:hunter2@vault/p',
  ]) {
    t.match(repositoryProblem(bad), /^(?!.*hunter2)./, bad);
  }
});

t.test('credentials reach restic only through its environment', async (t) => {
  const directory = await scratch(t);
  const [keyFile, credentialsFile] = [join(directory, 'key'), join(directory, 'login')];
  const settings = { repository: 'rest:http://vault/', keyFile, credentialsFile };
  await t.rejects(accessTo(settings, 'n1'), /the key file .* does not exist on host n1/);
  await writeFile(keyFile, 'key');
  await writeFile(credentialsFile, '# REST\nRESTIC_REST_USERNAME=me\nRESTIC_REST_PASSWORD="a/b"\n');
  const { options, env, secrets } = await accessTo(settings, 'n1');
  t.same([options, env['RESTIC_REPOSITORY'], secrets], [[], 'rest:http://me:a%2Fb@vault/', ['a/b', 'a%2Fb']]);
  await t.rejects(accessTo({ ...settings, repository: 's3:vault/b' }, 'n1'), /S3 needs a --credentials-file/);
  await writeFile(credentialsFile, 'LD_PRELOAD=hunter2\n');
  await t.rejects(accessTo(settings, 'n1'), { message: /^line 1 of (?!.*hunter2)/ });
});
