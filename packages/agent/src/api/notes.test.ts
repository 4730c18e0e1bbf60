import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { PlanView } from '@n3x/core/api/collection-routes';
import { sampleFacts } from '@n3x/core/machine/sample';
import { HARMS } from '@n3x/core/model/consent';
import { NOTE_LEVELS, type NoteCode, type WithNotes } from '@n3x/core/model/note';
import t, { type Test } from 'tap';
import { guarded, PLAIN } from '../access/test-access.ts';
import { settle, withData } from '../access/test-data.ts';

const ROOT = { name: 'root', sizeMib: 256, fsType: 'none' };
const own = (boot = {}, source = {}) => ({ source: { kind: 'inline', volumes: [ROOT], boot, ...source } });

async function start(t: Test) {
  const lab = await guarded(t);
  const data = withData(lab, 100_000);
  const plan = async (object: object) => {
    const answer = await lab.root('POST', '/v1/collections/one/plan', { objects: [object], take: true });
    return (answer.json as PlanView).objects[0];
  };
  const pairs = ({ notes = [], noteCodes = [] }: WithNotes = {}) =>
    notes.map((note, at) => `${noteCodes[at]}: ${note}`).filter((line) => !line.startsWith('TakenOver'));
  /** A plan and a request get the same notes, with `code` among them. */
  const agree = async (code: NoteCode, declared: object, request: string, body: object) => {
    const [method = '', path] = request.split(' ');
    const planned = pairs(await plan(declared));
    const answer = await lab.root(method, `/v1/${path}`, body);
    t.match(answer.text, `"${code}"`, code);
    t.strictSame(planned, pairs(answer.json as WithNotes), code);
  };
  return { ...lab, data, state: data.state, plan, agree };
}

t.test('the manual explains every code', async (t) => {
  const page = readFileSync(new URL('../../../../docs/reference/notes.md', import.meta.url), 'utf8');
  t.strictSame(page.match(/(?<=^\| `)[A-Z]\w+/gm), Object.keys(NOTE_LEVELS));
  t.strictSame(page.match(/(?<=^\| `)\w+(?=` \| \*\*Harm)/gm)?.sort(), HARMS.toSorted());
});

t.test('new VMs and sets', async (t) => {
  const { agree } = await start(t);
  for (const [code, spec] of [
    ['NoDisk', own({ cdroms: ['debian/13'] }, { volumes: [] })],
    ['NoVirtioDrivers', own({ cdroms: ['debian/13'], os: 'windows' })],
    ['NoLogin', own()],
    ['NoSerialLogin', own()],
    ['UserDataDoubtful', own({ userData: '#cloud-config\na: 1\na: 2' })],
    ['SmallRootDisk', { source: { kind: 'inline', volumes: [{ name: 'root', sizeMib: 20, mountPoint: '/' }] } }],
    ['NoLiveMove', { source: { kind: 'inline', interfaces: [{ type: 'user' }] }, failover: 'restart' }],
    ['GraceUnused', { ...PLAIN, failover: 'stay', hostLossGraceSeconds: 60 }],
    ['SecretExposed', { source: { kind: 'flake', ref: 'git+https://me:sesame@localhost/vms', attribute: 'a' } }],
  ] as const) {
    const vm = { name: 'a', spec };
    await agree(code, { kind: 'vm', ...vm }, 'POST vms?dryRun=true', vm);
    const set = { name: 'a', template: spec, replicas: 1 };
    await agree(code, { kind: 'vmset', ...set }, 'POST sets/plan', set);
  }
});

t.test('changed VMs and sets', async (t) => {
  const { agree, vm, root, state, plan, data } = await start(t);
  const update = (code: NoteCode, name: string, spec: object) =>
    agree(code, { kind: 'vm', name, spec }, `POST vms/${name}/spec?dryRun=true`, { spec });
  vm('web', PLAIN, 1);
  await update('FailoverKept', 'web', { ...PLAIN, placement: { host: 'n1' }, failover: 'restart' });
  const objects = ['films', 'songs'].map((name) => ({
    kind: 'device',
    name,
    projects: ['default'],
    mappings: [{ type: 'folder', host: 'n2', path: `/srv/${name}/` }],
  }));
  await root('POST', '/v1/collections/folders/apply', { objects });
  t.has(state.table('device').get('films')?.mappings[0], { path: '/srv/films' });
  const uid = data.vm('db');
  const db = {
    kind: 'vm',
    name: 'db',
    spec: { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 128 }] } },
  };
  await agree('GuestMustGrow', db, `POST volumes/${uid}/grow`, { sizeMib: 128 });
  const settings = { replicateSeconds: 300, replicas: 3 };
  await agree('TooFewReplicas', { ...db, volumes: { data: settings } }, `POST volumes/${uid}/settings`, settings);

  const set = { name: 'api', replicas: 2, template: own() };
  await root('POST', '/v1/sets', set);
  const { index } = state;
  const template = own({ nic: 'e1000' });
  await agree('GuestRestarts', { kind: 'vmset', ...set, template }, 'POST sets/api/template?dryRun=true', { template });
  t.equal(state.index, index);
  const larger = { template: own({}, { volumes: [{ ...ROOT, sizeMib: 512 }] }) };
  t.match((await root('POST', '/v1/sets/api/template', larger)).text, /N3X_REFUSED.*create another set/);
  t.match(await plan({ kind: 'vmset', ...set, ...larger }), {
    errorCode: 'N3X_REFUSED',
    notes: [/create another set/],
  });
});

t.test('the other kinds', async (t) => {
  const { agree, must } = await start(t);
  const project = { name: 'lab', quotas: { diskMib: { maximum: 4096 } } };
  await agree('SnapshotsUnlimited', { kind: 'project', ...project }, 'POST projects', project);
  const lan = (more: object) => ({
    name: 'lan',
    spec: { ipv4: { subnet: '10.9.0.0/24' }, link: { vxlan: 7 }, ...more },
  });
  const closed = lan({ rules: [{ from: {}, to: {}, outside: 'internet' }] });
  await agree('OutsideLimited', { kind: 'network', ...closed }, 'POST networks', closed);
  const changes = { dns: ['10.9.0.53'], rules: [{ from: { vm: 'typo' }, to: {} }] };
  await agree('RuleUnmatched', { kind: 'network', ...lan(changes) }, 'POST networks/lan/settings', {
    ...changes,
    force: true,
  });
  const settings = { repository: '/none/nas', keyFile: '/none/key' };
  for (const code of ['KeepBackupKey', 'TargetOnOwnDisk'] as const)
    await agree(
      code,
      { kind: 'backuptarget', name: 'nas', ...settings },
      'PUT backup-targets/nas?dryRun=true',
      settings,
    );
  must({ type: 'backupTargetAdd', name: 'nas', settings });
  const schedule = { target: 'nas', select: {}, at: ['2:30'], timeZone: 'UTC', keep: { days: 7 } };
  const declared = { kind: 'backupschedule', name: 'nightly', ...schedule };
  await agree('NoVmSelected', declared, 'PUT backup-schedules/nightly', schedule);
  const keep = { days: 2 };
  await agree('BackupsExpireSooner', { ...declared, keep }, 'POST backup-schedules/nightly/settings?accept=all', {
    keep,
  });
  must({ type: 'backupTargetAdd', name: 'far', settings: { ...settings, repository: '/none/far' } });
  for (const [code, field, value] of [
    ['BackupCopiesEnd', 'copyTo', 'far'],
    ['BackupChecksEnd', 'verifyDays', 7],
    ['BackupChecksEnd', 'testDays', 30],
  ] as const) {
    must({ type: 'backupScheduleSet', name: 'nightly', changes: { [field]: value } });
    await agree(code, { ...declared, keep }, 'POST backup-schedules/nightly/settings', { [field]: null });
  }
});

t.test('VLANs on a bridge', async (t) => {
  const { agree, must, state, vm } = await start(t);
  const settings = state.host(1)?.settings;
  assert(settings !== undefined);
  must({ type: 'hostReport', hostId: 1, addresses: [], settings, facts: sampleFacts({ bridges: ['br0'] }) });
  const network = (name: string, vlans: object) => ({ name, spec: { link: { bridge: 'br0', ...vlans } } });
  for (const [code, one] of [
    ['BehindRouter', network('iot', { vlan: 20 })],
    ['TrunkUnfiltered', network('uplink', { trunk: [20, 30] })],
  ] as const)
    await agree(code, { kind: 'network', ...one }, 'POST networks', one);
  vm('cam', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'iot' }] } });
  const changes = { vlan: 21 };
  await agree('VlanChanged', { kind: 'network', ...network('iot', changes) }, 'POST networks/iot/settings', changes);
});

t.test('a stored VM keeps the user-data and the timeouts that a new one would not get', async (t) => {
  const { vm, root, plan, state } = await start(t);
  const spec = own({ userData: '\ufeff#cloud-config\na: [b' });
  vm('old', spec);
  t.match((await root('POST', '/v1/vms', { name: 'new', spec })).text, /N3X_INVALID.*byte order mark/);
  t.has((await root('POST', '/v1/vms', { name: 'old', spec })).json, { changed: false });
  t.equal((await plan({ kind: 'vm', name: 'old', spec }))?.action, 'take');
  t.has((await root('PUT', '/v1/vms/old', { spec: { ...spec, vcpu: 2 } })).json, { changed: true });
  const other = { kind: 'vm', name: 'old', spec: own({ userData: '#cloud-config\na: [c' }) };
  t.has(await plan(other), { errorCode: 'N3X_INVALID', noteCodes: ['InvalidSettings'] });
  await root('POST', '/v1/vms', { name: 'new', spec: own() });
  t.strictSame(
    ['old', 'new'].map((name) => state.vm(name)?.spec.stopTimeoutSeconds),
    [60, 480],
  );
});

t.test('no answer repeats a password', async (t) => {
  const { root, state } = await start(t);
  const image = (url: string) => ({ kind: 'image', name: 'disk', source: { type: 'url', url } });
  await root('PUT', '/v1/images/disk', { source: image('HTTP://localhost/ä b#top').source });
  t.has(state.table('image').get('disk'), image('http://localhost/%C3%A4%20b'));
  const urls = [
    'http://me:sesame@localhost/b',
    'http://me:1#sesame@localhost/',
    'http://me:a/sesame@localhost/',
    'me:sesame@localhost/a',
    'localhost/a?sig=sesame',
  ];
  for (const object of [...urls.map(image), { kind: 'vm', name: 'a', spec: own({ passwordHash: 'sesame' }) }]) {
    const { text } = await root('POST', '/v1/collections/one/plan', { objects: [object] });
    t.match(text, /^(?!.*sesame).*N3X_(?:INVALID|CONFLICT)/);
  }
});

t.test('the verbs for volumes and members name what they end', async (t) => {
  const lab = await start(t);
  const codes = async (method: string, path: string, body?: object) =>
    (await lab.root(method, `/v1/${path}`, body)).at('noteCodes');
  const uidOf = (vm: string) => lab.state.vm(vm)?.volumes?.[0]?.uid ?? '';
  lab.data.vm('db');
  lab.data.snapshot('db', 'old');
  lab.data.stop('db');
  t.strictSame(await codes('POST', 'vms/db/recreate-volumes', {}), ['SnapshotsStay']);
  lab.must({ type: 'volumeSet', uid: uidOf('db'), changes: { replicateSeconds: 300 } });
  t.strictSame(await codes('POST', `volumes/${uidOf('db')}/detach`), ['ReplicasEnd']);
  const volume = { name: 'data', sizeMib: 64, mountPoint: '/data' };
  t.strictSame((await lab.root('POST', '/v1/vms/db/volumes?accept=VolumeStartsEmpty', volume)).at('ended.noteCodes'), [
    'FailoverDefaultEnds',
  ]);

  const template = { source: { kind: 'inline', volumes: [volume] } };
  await codes('POST', 'sets', { name: 'kv', template, replicas: 1 });
  settle(lab.cluster);
  lab.must({ type: 'volumeSet', uid: uidOf('kv-0'), changes: { snapshotSeconds: 3600 } });
  t.strictSame(await codes('DELETE', 'vms/kv-0?accept=SnapshotsEnd'), ['SnapshotsEnd']);
});
