import { refusedConsequences } from '@n3x/core/model/consent';
import t, { type Test } from 'tap';
import { guarded, PLAIN } from '../access/test-access.ts';
import { settle, withData } from '../access/test-data.ts';

const NIGHTLY = { target: 'nas', at: ['2:30'], timeZone: 'UTC', keep: { days: 7 } };

async function start(t: Test) {
  const lab = await guarded(t);
  const data = withData(lab, 100_000);
  lab.must({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/none/nas', keyFile: '/none/key' } });
  /** The codes for which a request is refused. A request without any must succeed. */
  const refusal = async (request: string, body?: object) => {
    const [method = '', path] = request.split(' ');
    const answer = await lab.root(method, `/v1/${path}`, body);
    const codes = refusedConsequences(Object(answer.json).error).map(({ code }) => code);
    if (codes.length === 0) t.ok(answer.status < 300, `${request}: ${answer.status >= 300 ? answer.text : ''}`);
    else t.equal(answer.status, 422, request);
    return codes;
  };
  return { ...lab, data, state: data.state, refusal };
}

t.test('a request with a harm is refused until it accepts that code', async (t) => {
  const { vm, root, state, refusal } = await start(t);
  const labelled = { ...PLAIN, labels: { tier: 'prod' } };
  vm('web', labelled, 1);
  await refusal('PUT backup-schedules/prod', { ...NIGHTLY, select: { tier: 'prod' } });
  const spec = { ...PLAIN, labels: { owner: 'ann' } };
  const { index } = state;
  t.strictSame(await refusal('POST vms/web/spec', { spec }), ['BackupsEnd']);
  t.strictSame(await refusal('PUT vms/web', { spec }), ['BackupsEnd']);
  t.strictSame(await refusal('POST vms/web/spec?accept=RulesEnd', { spec }), ['BackupsEnd']);
  const objects = [{ kind: 'vm', name: 'web', spec }];
  t.strictSame(await refusal('POST collections/one/apply', { objects, take: true }), ['BackupsEnd']);
  const dryRun = await root('POST', '/v1/vms/web/spec?dryRun=true', { spec });
  t.match(dryRun.json, { dryRun: { consequences: [{ code: 'BackupsEnd' }] } });
  t.equal((await root('POST', '/v1/vms/web/spec?accept=a+b', { spec })).status, 400);
  t.equal(state.index, index, 'nothing has reached the log');
  t.strictSame(await refusal('POST vms/web/spec?accept=RulesEnd,BackupsEnd', { spec }), []);
  t.strictSame(state.vm('web')?.spec.labels, spec.labels);
  t.strictSame(await refusal('POST vms/web/spec', { spec: labelled }), []);
  t.strictSame(await refusal('POST collections/one/apply?accept=all', { objects, take: true }), []);
  t.strictSame(state.vm('web')?.spec.labels, spec.labels);
});

const DISK = { name: 'data', sizeMib: 64 };
const withDisk = (more = {}) => ({ source: { kind: 'inline', volumes: [{ ...DISK, ...more }] } });

t.test('a VM that returns does not start empty beside its kept volume', async (t) => {
  const { data, cluster, refusal } = await start(t);
  const uid = data.vm('wiki');
  const wiki = { name: 'wiki', spec: withDisk() };
  await refusal('DELETE vms/wiki?keepVolumes=true');
  t.strictSame(await refusal('POST vms', wiki), ['VolumeStartsEmpty'], 'while it is being deleted');
  settle(cluster);
  t.strictSame(await refusal('POST vms', wiki), ['VolumeStartsEmpty']);
  t.strictSame(await refusal('PUT vms/wiki', wiki), ['VolumeStartsEmpty']);
  const objects = [{ kind: 'vm', ...wiki }];
  t.strictSame(await refusal('POST collections/one/apply', { objects }), ['VolumeStartsEmpty']);
  t.strictSame(await refusal('POST vms', { ...wiki, name: 'other' }), []);
  t.strictSame(await refusal('POST vms', { name: 'wiki', spec: withDisk({ from: uid }) }), []);
});

t.test('a VM does not return to the data from before a restore', async (t) => {
  const { data, cluster, refusal } = await start(t);
  const old = data.vm('wiki');
  data.snapshot('wiki', 'before');
  data.stop('wiki');
  await refusal('POST vms/wiki/restore', { snapshot: 'before' });
  settle(cluster);
  await refusal('DELETE vms/wiki?keepVolumes=true');
  settle(cluster);
  t.strictSame(await refusal('POST vms', { name: 'wiki', spec: withDisk({ from: old }) }), ['VolumeOutdated']);
});

t.test('a set deletes no data, and leaves none behind', async (t) => {
  const { cluster, refusal } = await start(t);
  for (const [name, template] of Object.entries({ plain: withDisk(), kept: withDisk({ keep: true }), none: PLAIN }))
    await refusal('POST sets', { name, template, replicas: 2 });
  settle(cluster);
  t.strictSame(await refusal('POST sets/plain/scale', { replicas: 1 }), ['VolumesDeleted']);
  t.strictSame(await refusal('DELETE vms/plain-0?keepVolumes=true'), ['VolumeStartsEmpty']);
  t.strictSame(await refusal('DELETE vms/kept-0'), ['VolumeStartsEmpty']);
  for (const name of ['kept', 'none']) t.strictSame(await refusal(`POST sets/${name}/scale`, { replicas: 1 }), []);
  settle(cluster);
  t.strictSame(await refusal('POST sets/kept/scale', { replicas: 2 }), ['VolumeStartsEmpty']);
  t.strictSame(await refusal('POST sets/none/scale', { replicas: 2 }), []);
});

t.test('a new volume hides no files, and ends no failover', async (t) => {
  const { vm, data, state, refusal } = await start(t);
  const pg = { name: 'pg', sizeMib: 64, mountPoint: '/var/lib/postgresql' };
  const root = { name: 'root', sizeMib: 256, mountPoint: '/' };
  vm('db', { source: { kind: 'inline', volumes: [root] } }, 1);
  vm('empty', PLAIN, 1);
  vm('asked', { ...PLAIN, failover: 'restart' }, 1);
  for (const name of ['db', 'empty', 'asked']) data.stop(name);
  t.strictSame(await refusal('POST vms/db/volumes', pg), ['FilesHidden']);
  const objects = [{ kind: 'vm', name: 'db', spec: { source: { kind: 'inline', volumes: [root, pg] } } }];
  t.strictSame(await refusal('POST collections/one/apply', { objects, take: true }), ['FilesHidden']);
  t.strictSame(await refusal('POST vms/db/volumes', { name: 'raw', sizeMib: 64 }), []);
  t.strictSame(await refusal('POST vms/empty/volumes', pg), [], 'it keeps no files');
  t.strictSame(await refusal('POST vms/asked/volumes', pg), ['FailoverEnds']);
  const uid = data.vm('wiki');
  data.stop('wiki');
  await refusal(`POST volumes/${uid}/detach`);
  t.strictSame(await refusal('POST vms/wiki/volumes', DISK), ['VolumeStartsEmpty']);
  t.strictSame(await refusal(`POST volumes/${uid}/attach`, { vm: 'db', mountPoint: '/srv' }), ['FilesHidden']);
  t.equal(state.vm('db')?.volumes?.length, 2);
});

t.test('a volume of a deleted VM hides no files of its namesake', async (t) => {
  const { data, must, cluster, refusal } = await start(t);
  const uid = data.vm('db');
  must({ type: 'vmDelete', name: 'db', keepVolumes: true });
  settle(cluster);
  data.vm('db', [], { source: { kind: 'inline', volumes: [{ name: 'root', sizeMib: 256, mountPoint: '/' }] } });
  data.stop('db');
  t.strictSame(await refusal(`POST volumes/${uid}/attach`, { vm: 'db', mountPoint: '/srv' }), ['FilesHidden']);
});

t.test('a release deletes no snapshots', async (t) => {
  const { data, refusal } = await start(t);
  data.vm('wiki');
  data.snapshot('wiki', 'before');
  t.strictSame(await refusal('POST vms/wiki/release'), ['SnapshotsDeleted']);
});

t.test('schedules and rules end only what a request names', async (t) => {
  const { vm, must, refusal } = await start(t);
  const outside = { from: { labels: { role: 'camera' } }, to: {}, outside: 'none' };
  const all = { from: {}, to: {} };
  const spec = { ipv4: { subnet: '10.9.0.0/24' }, link: { vxlan: 7 }, rules: [all, outside] };
  await refusal('POST networks', { name: 'iot', spec });
  const source = { kind: 'inline', interfaces: [{ type: 'tap', network: 'iot' }] };
  vm('cam', { source, labels: { tier: 'prod', role: 'camera' } });
  t.strictSame(await refusal('POST vms/cam/spec', { spec: { source, labels: { tier: 'prod' } } }), ['RulesEnd']);
  t.strictSame(await refusal('POST networks/iot/settings', { rules: [all] }), ['RulesEnd']);
  const objects = [{ kind: 'network', name: 'iot', spec: { ...spec, rules: undefined } }];
  t.strictSame(await refusal('POST collections/one/apply', { objects, take: true }), ['RulesEnd']);
  t.strictSame(await refusal('POST networks/iot/settings', { rules: [outside] }), []);
  t.strictSame(await refusal('POST networks/iot/settings', { removeRule: outside }), []);

  vm('web', { ...PLAIN, labels: { tier: 'prod' } }, 1);
  must({ type: 'backupTargetAdd', name: 'far', settings: { repository: '/none/far', keyFile: '/none/key' } });
  await refusal('PUT backup-schedules/prod', { ...NIGHTLY, select: { tier: 'prod' }, copyTo: 'far', verifyDays: 7 });
  const setting = (changes: object) => refusal('POST backup-schedules/prod/settings', changes);
  t.strictSame(await setting({ select: { tier: 'test' } }), ['BackupsEnd']);
  t.strictSame(await setting({ keep: { days: 2 } }), ['BackupsExpireSooner']);
  for (const changes of [{ keep: { days: 9 } }, { at: ['2:30', '14:30'] }, { copyTo: null }, { verifyDays: null }])
    t.strictSame(await setting(changes), [], JSON.stringify(changes));
});

t.test('a pool in memory takes only disposable VMs', async (t) => {
  const { state, must, root } = await start(t);
  for (const { id: hostId, addresses, settings, facts } of [...state.hosts()]) {
    if (facts === undefined) continue;
    const pools = facts.pools?.map((pool) => ({ ...pool, isVolatile: true as const }));
    must({ type: 'hostReport', hostId, addresses, settings, facts: { ...facts, pools } });
  }
  const create = (name: string, spec: object) => root('POST', '/v1/vms', { name, spec });
  t.match((await create('db', withDisk())).text, /N3X_REFUSED.*in memory.*allow_tmpfs/);
  t.match((await root('POST', '/v1/volumes', DISK)).text, /N3X_REFUSED.*in memory/);
  t.equal((await create('cache', { ...withDisk(), disposable: true })).status, 201);
});
