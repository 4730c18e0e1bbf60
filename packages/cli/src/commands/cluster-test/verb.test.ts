/** What `cluster test` refuses, and what its clean-up spares. The tests in tests/hosts/cluster-test run it on real hosts. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { NO_AMOUNTS, untouchedDefault } from '@n3x/core/model/project/project';
import t, { type Test } from 'tap';
import { ApiDouble, scratchDirectory } from '../../testing/api-double.ts';
import { makeClaim, makeLock } from '../../testing/locks.ts';
import { makeHost, makeStatus, makeVm, makeVolume } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';
import { PROJECT_MARK } from './names.ts';

const QEMU = { oldest: '2.4', newest: '9.2', firmwares: ['uefi' as const], tpm: false };
const list = <T>(items: T[]) => ({ items, index: 1, stale: false });
const done = () => ({ changed: true, index: 2 });
const claimAnswer = () => ({ claim: makeClaim(), lock: makeLock(), index: 2 });
const project = (annotations: Record<string, string>) => ({
  ...untouchedDefault(0),
  name: 'n3x-test',
  used: NO_AMOUNTS,
  standing: NO_AMOUNTS,
  annotations,
});

function host(id: number, change: Parameters<typeof makeHost>[0] = {}) {
  const { facts } = makeHost();
  return makeHost({ id, name: `n${id}`, vms: 0, facts: facts && { ...facts, qemu: QEMU }, ...change });
}

async function cluster(t: Test, status: Parameters<typeof makeStatus>[0] = {}) {
  const api = await ApiDouble.start(t);
  const cwd = scratchDirectory(t);
  api.on('getCluster', () => makeStatus({ hosts: [host(1), host(2), host(3)], ...status }));
  api.on('listNetworks', () => list([])).on('listBackupTargets', () => list([]));
  api.on('getProject', () => {
    throw new N3xError('N3X_NOT_FOUND', 'no such project');
  });
  const run = (flags: string) => runCli(['--socket', api.socket, 'cluster', 'test', ...flags.split(' ')], { cwd });
  const changes = () => api.requests.filter(({ requestId }) => requestId !== undefined);
  return { api, cwd, run, changes };
}

t.test('wrong flags get one line, and change nothing', async (t) => {
  const { cwd, run, changes } = await cluster(t);
  mkdirSync(join(cwd, 'folder'));
  for (const [flags, code, stderr] of [
    ['--host n9', 3, /^n3xctl: --host: n9 is not available for the test: choose from n1, n2, n3\n$/],
    ['--pool fast', 3, /--pool: fast is not available for the test: choose from default\n$/],
    ['--network home', 3, /--network: home is not available for the test: there is none\n$/],
    ['--target nas', 3, /--target: nas is not available/],
    ['--only disk,nework', 2, /--only: .*nework.*network/],
    ['--only failover', 2, /name the host with --failover/],
    ['--clean --host n1', 2, /--clean.*cannot be used with/],
    ['--report folder', 2, /is a directory/],
    ['--report missing/report.txt', 2, /cannot write the report/],
    ['--failover n9', 7, /--failover n9: name a tested host .*: n1, n2, n3/],
    ['--failover n2 --host n2', 7, /no other tested host has one of its pools/],
  ] as const) {
    t.match(await run(flags), { code, stderr, stdout: /^$/ }, flags);
  }
  t.same(changes(), []);
});

t.test('a failover that could harm more than the test is refused', async (t) => {
  const busy = await cluster(t, { hosts: [host(1), host(2, { vms: 1 }), host(3)] });
  t.match(await busy.run('--failover n2'), { code: 7, stderr: /it has other VMs/ });
  t.match(await busy.run('--failover n1'), { code: 7, stderr: /it is the host that answers this command/ });
  const weak = await cluster(t, { quorum: { voters: 3, needed: 2, reachable: 2, note: null } });
  t.match(await weak.run('--failover n2'), { code: 7, stderr: /would lose its quorum/ });
  t.same([...busy.changes(), ...weak.changes()], []);
});

t.test('a cluster in which nothing can be tested does not pass', async (t) => {
  const bare = await cluster(t, { hosts: [makeHost()] });
  t.match(await bare.run('--without-kvm'), {
    code: 7,
    stderr: /no host can be tested: n1: .*services.n3x.qemu.enable/,
  });
  const cordoned = await cluster(t, { hosts: [host(1, { cordonedSinceMs: 1 })] });
  t.match(await cordoned.run('--nixos'), { code: 7, stderr: /n1: it is cordoned/ });
  const plain = await cluster(t);
  t.match(await plain.run('--only network'), { code: 7, stderr: /nothing to test: the cluster has no network/ });
});

t.test('a caller who is no admin hears that first', async (t) => {
  const { api, run, changes } = await cluster(t);
  api.on('createProject', () => {
    throw new N3xError('N3X_FORBIDDEN', 'that needs the role admin');
  });
  t.match(await run('--without-kvm'), { code: 10, stderr: /needs the role admin/ });
  t.same(
    changes().map(({ operation }) => operation),
    ['createProject'],
  );
});

t.test("a user's project with the same name is never touched", async (t) => {
  const { api, run, changes } = await cluster(t);
  api.on('getProject', () => project({})).on('acquireLock', () => claimAnswer());
  api.on('releaseLock', done);
  for (const flags of ['--without-kvm', '--clean'])
    t.match(await run(flags), { code: 4, stderr: /the test needs the name of the project n3x-test/ }, flags);
  t.same(
    changes().map(({ operation }) => operation),
    ['acquireLock', 'releaseLock'],
  );
});

t.test(
  "the clean-up spares a user's VM and volume in the test's project, and says that the project stays",
  async (t) => {
    const { api, run } = await cluster(t);
    const isAsked = (operation: 'deleteVm' | 'deleteVolume') => api.seen(operation).length > 0;
    const volume = (uid: string, formerVm: string) => makeVolume({ uid, vm: null, formerVm, state: 'kept' });
    const ownVolumes = () => (isAsked('deleteVolume') ? [] : [volume('v1-0', 'n3x-test.guest-1')]);
    const ownVms = () => (isAsked('deleteVm') ? [] : [makeVm({ name: 'n3x-test.guest-2' })]);
    api.on('getProject', () => project({ [PROJECT_MARK]: 'yes' })).on('acquireLock', () => claimAnswer());
    api.on('releaseLock', done);
    api.on('listImages', () => list([]));
    api.on('listBackupJobs', () => list([])).on('listPools', () => list([]));
    api.on('listVms', () => list([makeVm({ name: 'n3x-test.mine' }), ...ownVms()]));
    api.on('listVolumes', () => list([volume('v2-0', 'n3x-test.mine'), volume('v3-0', 'guest-1'), ...ownVolumes()]));
    api.on('deleteVm', done).on('deleteVolume', done).on('deleteImage', done);
    api.on('deleteProject', () => {
      throw new N3xError('N3X_REFUSED', 'project n3x-test has 1 VM');
    });
    t.match(await run('--clean'), { code: 1, stderr: /project n3x-test stays: project n3x-test has 1 VM\nhint: / });
    t.same(
      [...api.seen('deleteVm'), ...api.seen('deleteVolume')].map(({ params }) => params),
      [{ name: 'n3x-test.guest-2' }, { ref: 'v1-0' }],
    );
  },
);
