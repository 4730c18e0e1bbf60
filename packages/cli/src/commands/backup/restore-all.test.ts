import type { VmView } from '@n3x/core/api/schemas';
import type { BackupView, JobView } from '@n3x/core/api/vm-backup-routes';
import { manifestSchema } from '@n3x/core/model/backup/backup-job';
import { type VmSpecInput, vmSpecSchema } from '@n3x/core/model/vm/vm';
import t, { type Test } from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeHost, makeStatus, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const DAY_MS = 86_400_000;
const INDEX = { index: 1, stale: false };
let made = 0;

function backup(vm: string, daysAgo: number, clusterId = 'a'.repeat(32), cluster = 'home'): BackupView {
  const id = (++made).toString(16).padStart(8, '0').repeat(8);
  const atMs = Date.now() - daysAgo * DAY_MS;
  return {
    id,
    target: 'vault',
    vm,
    vmUid: vm,
    cluster,
    clusterId,
    atMs,
    schedule: null,
    consistency: 'running',
    sizeMib: 1,
  };
}

/** A cluster whose repository has these backups. Restores of the VMs in `refused` and `broken` fail. */
async function spare(t: Test, backups: BackupView[], specs: Record<string, Partial<VmSpecInput>> = {}) {
  const api = await ApiDouble.start(t);
  const vms: VmView[] = [];
  const jobs: JobView[] = [];
  const asked: BackupView[] = [];
  const started: string[] = [];
  const problems: string[] = [];
  const refused = new Set<string>();
  const broken = new Set<string>();
  const named = (input: unknown): BackupView => {
    const found = backups.find(({ id }) => JSON.stringify(input).includes(id));
    if (found === undefined) throw apiError('N3X_NOT_FOUND', 'no such backup');
    return found;
  };
  api
    .on('listBackups', () => ({ ...INDEX, items: backups.toSorted((a, b) => b.atMs - a.atMs), problems }))
    .on('listVms', () => ({ ...INDEX, items: vms }))
    .on('listProjects', () => ({ ...INDEX, items: [] }))
    .on('listBackupJobs', () => ({ ...INDEX, items: jobs }))
    .on('createProject', () => {
      throw apiError('N3X_FORBIDDEN', 'you may not create projects');
    })
    .on('getBackupManifest', ({ query }) => {
      const { vm: name, atMs } = named(query);
      const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, ...specs[name] });
      return manifestSchema.parse({
        format: 1,
        name,
        uid: name,
        spec,
        pins: [],
        cluster: '',
        atMs,
        consistency: 'running',
        volumes: [],
      });
    })
    .on('restoreBackup', ({ body }) => {
      const one = named(body);
      if (refused.has(one.vm)) throw apiError('N3X_REFUSED', 'no room');
      asked.push(one);
      if (Object(body).start !== false) started.push(one.vm);
      if (!broken.has(one.vm)) vms.push(makeVm({ name: one.vm, uid: one.vm, restoredFrom: one.id }));
      const job: JobView = {
        kind: 'backup',
        name: `j${jobs.length}`,
        type: 'restore',
        index: 1,
        hostId: 1,
        host: 'n1',
        state: 'waiting',
        starts: 0,
        bytes: 0,
        createdAtMs: 0,
        modifiedIndex: 1,
        creates: { name: one.vm, uid: one.vm, start: true },
      };
      jobs.push(job);
      return { job, notes: [] };
    })
    .on('getBackupJob', ({ params }) => {
      const job = jobs.find(({ name }) => name === params['name']);
      if (job === undefined) throw apiError('N3X_NOT_FOUND', 'no such job');
      const state = broken.has(job.creates?.name ?? '') ? 'failed' : 'done';
      return Object.assign(job, { state, endedAtMs: 1, message: 'so it went' });
    });
  const run = (...flags: string[]) => runCli(['--socket', api.socket, 'backup', 'restore', '--all', ...flags]);
  return { api, run, vms, asked, started, problems, refused, broken };
}

t.test('one failure does not stop the others, and a second run does what is left', async (t) => {
  const newest = backup('a', 1);
  const lab = await spare(t, [backup('a', 2), newest, backup('b', 1), backup('c', 1), backup('d', 1)]);
  lab.refused.add('b');
  lab.broken.add('c');
  t.match(await lab.run('--dry-run'), { code: 0, stdout: /\n4 VMs: 4 to restore\n$/ });
  t.same(lab.asked, []);
  t.match(await lab.run(), {
    code: 7,
    stdout: /\n4 VMs: 2 restored, 2 failed\n$/,
    stderr: /vm start a d\nn3xctl: b: no room\nn3xctl: c: the restore of c failed: so it went\n$/,
  });
  t.equal(lab.asked[0], newest);
  lab.refused.clear();
  lab.broken.clear();
  t.match(await lab.run('--no-wait'), { code: 0, stdout: /\n4 VMs: 2 being restored, 2 already there\n$/ });
  t.match(await lab.run(), { code: 0, stdout: /\n4 VMs: 2 restored, 2 already there\n$/ }, 'it waits for running jobs');
  t.equal(lab.asked.length, 5);
});

t.test('a VM with the name but not the data is a failure, and so is a project that cannot be created', async (t) => {
  const lab = await spare(t, [backup('a', 1), backup('b', 1), backup('shop.c', 1)]);
  lab.vms.push(makeVm({ name: 'a' }));
  t.match(await lab.run('--project', 'default', '-q'), {
    code: 4,
    stdout: /^b\n$/,
    stderr: /a exists, but is not from/,
  });
  const { code, stdout } = await lab.run('-o', 'json');
  t.equal(code, 10);
  t.match(JSON.parse(stdout).items, [{ error: { code: 'N3X_CONFLICT' } }, { result: 'exists' }, { result: 'failed' }]);
});

t.test(
  'VMs whose backups ended long before the loss are listed and skipped, whatever a wrong clock says',
  async (t) => {
    const lab = await spare(t, [backup('a', 100), backup('gone', 120), backup('ahead', -400)]);
    t.match(await lab.run(), {
      code: 0,
      stdout: /\ngone .* skipped as old/,
      stderr: /skipped 1 of the VMs.*--max-age any/,
    });
    t.same(
      lab.asked.map(({ vm }) => vm),
      ['a', 'ahead'],
    );
    t.match(await lab.run('--max-age', 'any'), { stdout: /3 VMs: 1 restored, 2 already there/ });
  },
);

t.test('it never guesses the cluster, nor the newest backup', async (t) => {
  const b = 'b'.repeat(32);
  const c = 'c'.repeat(32);
  const lab = await spare(t, [backup('a', 1), backup('b', 1, b), backup('c', 1, c, 'work')]);
  t.match(await lab.run(), { code: 2, stderr: /--cluster from .*bbbbbbbb \(home, last backup / });
  t.match(await lab.run('--cluster', 'home'), { code: 2, stderr: /home matches several/ });
  t.match(await lab.run('--cluster', 'hom'), { code: 3 });
  lab.problems.push('target two does not answer');
  t.match(await lab.run('--cluster', 'work'), { code: 1, stderr: /not complete: target two/ });
  t.same(lab.asked, []);
  t.match(await lab.run('--cluster', 'work', '--cluster', 'bbbbbbbb', '--force', '-q'), {
    code: 0,
    stdout: /^b\nc\n$/,
  });
});

t.test('fixed addresses come first, and each VM after its neighbour', async (t) => {
  const specs: Record<string, Partial<VmSpecInput>> = {
    a: { placement: { near: ['is=b'] } },
    b: { labels: { is: 'b' }, placement: { near: ['is=d'] } },
    c: { vcpu: 64 },
    d: { labels: { is: 'd' } },
    e: { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.0.0.2' }] } },
  };
  const lab = await spare(
    t,
    Object.keys(specs).map((vm) => backup(vm, 1)),
    specs,
  );
  await lab.run();
  t.equal(lab.asked.map(({ vm }) => vm).join(''), 'edbac');
});

t.test('a deleted VM is skipped, and one that may have been deleted stays stopped', async (t) => {
  const lab = await spare(t, [backup('a', 1), { ...backup('gone', 0), vmDeleted: true }]);
  const stdout = /\n2 VMs: 1 to restore, 1 skipped as deleted\n$/;
  t.match(await lab.run('--dry-run'), { code: 0, stdout });
  t.match(await lab.run(), { code: 0, stderr: /were deleted: --max-age any.*n3xctl vm start a\n$/s });
  t.same(
    lab.asked.map(({ vm }) => vm),
    ['a'],
  );
  await lab.run('--max-age', 'any');
  t.same([lab.asked.map(({ vm }) => vm), lab.started], [['a', 'gone'], []]);
});

t.test('wrong usage', async (t) => {
  for (const line of ['', 'web --all', '--all --as x', 'web --dry-run', '--all --max-age soon']) {
    const words = line.split(' ').filter(Boolean);
    t.match(await runCli(['backup', 'restore', ...words]), { code: 2, stderr: /^n3xctl: .*--(all|max-age)/ }, line);
  }
});

t.test('a dry run does not promise that the VMs fit', async (t) => {
  const lab = await spare(t, [backup('a', 1)]);
  t.match(await lab.run('--dry-run'), { stdout: /to restore +not checked\n/, stderr: /does not check whether/ });
});

t.test('an empty repository is not called a missing right', async (t) => {
  const { api, run } = await spare(t, []);
  const cluster = { id: 'a'.repeat(32), name: 'home', endpoints: [] };
  for (const [role, stderr] of [
    ['admin', /no target has backups: check the repository/],
    ['member', /are for admins/],
  ] as const) {
    api.on('whoami', () => ({ principal: 'ops', via: 'socket' as const, key: null, grants: [{ role }], cluster }));
    t.match(await run(), { code: 3, stderr });
  }
  t.match((await runCli(['--socket', api.socket, 'backup', 'list'])).stderr, /-A shows all projects/);
});

t.test('a second VM with the same name is not left out in silence', async (t) => {
  const of = (vmUid: string, daysAgo: number) => ({ ...backup('db', daysAgo), vmUid });
  const renamed = of('renamed', 3);
  const lab = await spare(t, [of('new', 1), of('new', 2), renamed, of('renamed', 4), of('long gone', 30)]);
  t.same((await lab.run()).stderr.match(/restore \w+ --as/g), [`restore ${renamed.id.slice(0, 8)} --as`]);
});

t.test('only a VM whose volumes a host has seen is already there, and only lost data is replaced', async (t) => {
  const on = (hostId: number, more: object = { usedBytes: 1 }) => ({
    uid: 'v1-0',
    name: 'data',
    sizeMib: 1,
    fsType: 'ext4' as const,
    pool: 'default',
    created: true,
    writer: 1,
    place: { hostId, host: `n${hostId}`, since: 1 },
    ...more,
  });
  const gone = on(1, { missing: true });
  const volumes = {
    away: [on(2)],
    half: [on(1), gone],
    removed: [on(3)],
    there: [on(1)],
    unseen: [on(1, {})],
    wiped: [gone],
  };
  const lab = await spare(t, [
    ...Object.keys(volumes).map((vm) => ({ ...backup(vm, 1), vmUid: vm })),
    { ...backup('wiped', 0), vmUid: 'namesake' },
  ]);
  for (const [name, own] of Object.entries(volumes)) lab.vms.push(makeVm({ name, uid: name, volumes: own }));
  lab.api.on('listHosts', () => ({
    ...INDEX,
    items: [makeHost({ id: 1 }), makeHost({ id: 2, name: 'n2', reachable: false })],
  }));
  t.match(await lab.run(), {
    code: 4,
    stdout: /6 VMs: 2 restored, 1 already there, 3 failed/,
    stderr: /away: .*host delete n2.*\n.*half: only data .*\n.*unseen: no host has reported/,
  });
  t.same(
    lab.asked.map(({ vmUid }) => vmUid),
    ['removed', 'wiped'],
  );
});

t.test('cluster restore brings back no deleted VM, and fails for each VM that stays without its data', async (t) => {
  const of = (vm: string, order: number, more: Partial<BackupView> = {}) => ({
    ...backup(vm, 1),
    vmUid: vm,
    order,
    ...more,
  });
  const drill = of('db', 2_000, { clusterId: 'd'.repeat(32), atMs: Date.now() });
  const namesake = of('db', 60, { vmUid: 'later' });
  const wanted = [of('db', 40), of('newer', 60)];
  const lab = await spare(t, [...wanted, drill, namesake, of('deleted', 40), of('emptied', 40), of('pinned', 40)]);
  const place = { hostId: 9, host: 'n9', since: 1 };
  const volume = {
    uid: 'v1-0',
    name: 'data',
    sizeMib: 1,
    fsType: 'ext4' as const,
    pool: 'default',
    created: true,
    writer: 1,
    place,
  };
  const waiting = (name: string) =>
    makeVm({ name, uid: name, assignment: null, volumes: [{ ...volume, origin: { type: 'outside' } }] });
  const pinned = waiting('pinned');
  lab.vms.push(
    waiting('db'),
    waiting('unsaved'),
    { ...waiting('emptied'), volumes: [{ ...volume, uid: 'v1100-0' }] },
    { ...pinned, spec: { ...pinned.spec, placement: { ...pinned.spec.placement, host: 'n9' } } },
  );
  const status = makeStatus();
  const recoveries = [
    { fromClusterId: 'a'.repeat(32), atMs: 1, cause: 'restored' as const, lastIndex: 50, index: 1_000 },
  ];
  lab.api
    .on('restoreCluster', () => ({ clusterName: 'home', target: 'vault', notes: [] }))
    .on('getCluster', () => ({ ...status, cluster: { ...status.cluster, recoveries } }))
    .on('listImages', () => ({ ...INDEX, items: [] }))
    .on('listHosts', () => ({ ...INDEX, items: [makeHost({ id: 1 })] }));
  const { code, stderr } = await runCli([
    '--socket',
    lab.api.socket,
    'cluster',
    'restore',
    '--from',
    '/r',
    '--key-file',
    '/k',
  ]);
  t.strictSame([code, lab.asked], [4, wanted]);
  t.match(stderr, `restore ${namesake.id.slice(0, 8)} --as`);
  t.match(
    stderr,
    /emptied: its volumes were created after .*\n.*pinned: it is pinned to n9.*\n.*has no backup of unsaved: /,
  );
});
