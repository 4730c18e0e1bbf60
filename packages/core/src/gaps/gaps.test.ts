import t from 'tap';
import type { VmGaps } from '../api/gap-routes.ts';
import { assert } from '../base/assert.ts';
import { runToEnd } from '../base/steps.ts';
import { forecastDeaths } from '../forecast/forecast.ts';
import { snapshotOf } from '../forecast/sandbox.ts';
import { declaredVm, FollowCluster } from '../host/follow/test-cluster.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Vm, type VmSpecInput, vmSpecSchema } from '../model/vm/vm.ts';
import type { DataPlace } from '../model/volume/data-place.ts';
import { gapsOf } from './gaps.ts';

const FLAKE = { source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' } } as const;
const IMAGE: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', sizeMib: 64, fsType: 'ext4' };

function gapsIn(
  { state, wallMs }: { state: ClusterState; wallMs: number },
  name = 'db',
  change: Partial<Vm> = {},
): VmGaps {
  const vm = state.vm(name);
  assert(vm !== undefined, 'the VM exists');
  const forecasts = runToEnd(forecastDeaths(snapshotOf(state, wallMs)));
  const [found] = runToEnd(gapsOf(state, [{ ...vm, ...change }], forecasts, wallMs));
  assert(found !== undefined, 'the VM is listed');
  for (const { nix, commands, advice } of found.gaps)
    assert((nix ?? commands ?? advice) !== undefined, 'a gap has a way out');
  for (const ability of ['updates', 'backups', 'moves', 'failover'] as const) {
    const isLacking = ['no', 'partly'].includes(found[ability].state);
    assert(isLacking === found.gaps.some(({ lacks }) => lacks.includes(ability)), `${ability} agrees with the gaps`);
  }
  return found;
}

const states = ({ updates, backups, moves, failover }: VmGaps) =>
  [updates, backups, moves, failover].map(({ state }) => state).join(' ');
const codes = ({ gaps }: VmGaps) => gaps.map(({ code, lacks }) => `${code}: ${lacks.join(' ')}`);
const gap = ({ gaps }: VmGaps, code: string) => gaps.find((one) => one.code === code);

/** A cluster whose running VM `db` has these places. */
function running(spec: Partial<VmSpecInput>, places: DataPlace[] = [], more: object = {}): DataCluster {
  const lab = new DataCluster(spec);
  const { name, uid, assignment, generation, status: before } = lab.db;
  const evaluated = { vcpu: 1, memoryMib: 512, places, ...more };
  const status = {
    ...before,
    phase: 'running' as const,
    reason: '',
    pid: 7,
    observedGeneration: generation,
    evaluated,
  };
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  return lab;
}

t.test('data outside of volumes is one gap for each way out', async (t) => {
  const found = gapsIn(
    running(FLAKE, [
      { ...IMAGE, isOccupied: true },
      { type: 'share', path: 'my files', isOccupied: true },
      { type: 'share', path: '/srv/a', role: 'host' },
      { type: 'share', path: '/home', role: 'system' },
      { type: 'share', path: '/mnt/nas', role: 'host', isRemote: true },
      { type: 'share', path: '/run/secrets', readOnly: true },
      { type: 'other', path: 'pci:0000:01:00.0' },
    ]),
  );
  t.equal(states(found), 'no no no no');
  t.same(codes(found), [
    'UpdatedByHand: updates',
    ...['NoVolume', 'NoVolume', 'DataFixed', 'NotShared', 'DataFixed'].map((code) => `${code}: backups moves failover`),
    'NoSchedule: backups',
    'NoMaxLoss: failover',
  ]);
  t.same(gap(found, 'NoVolume')?.commands, ["n3xctl volume adopt db var.img 'my files'"]);
  t.same(gap(found, 'NotShared')?.commands, ['n3xctl vm update db --shared-storage /mnt/nas']);
  t.match(found.gaps[2], { commands: ['n3xctl volume adopt db /srv/a'], advice: /add --exclusive/ });
  t.equal(gap(found, 'DataFixed')?.message, "the share /home belongs to the host's system");
});

t.test('shared storage moves, and has no backups', async (t) => {
  const spec = { ...FLAKE, sharedStorage: ['/mnt/nas'], failover: 'restart' as const };
  const found = gapsIn(running(spec, [{ type: 'share', path: '/mnt/nas/db' }]));
  t.equal(states(found), 'no no yes yes');
  t.equal(
    states(gapsIn(running({ ...spec, backupExclude: ['/mnt/nas'] }, [{ type: 'share', path: '/mnt/nas/db' }]))),
    'no unneeded yes yes',
  );
});

t.test('the failover is that of the forecast', async (t) => {
  const guest = { credentials: [{ name: 'key', path: '/run/agenix/key' }] };
  const lab = running({ ...FLAKE, failover: 'restart', maxLossSeconds: 300 }, [IMAGE], { guest });
  lab.settle(200);
  t.match(gapsIn(lab), { failover: { state: 'yes', message: 'loses up to 5m' } });
  const lacks = [{ why: 'lacks the credential /run/agenix/key', wayOut: 'provide it', nix: 'a = 1;' }];
  const unmet = { vms: [{ uid: lab.db.uid, lacks }], taps: [] };
  for (const hostId of [2, 3]) lab.run({ type: 'hostNeeds', hostId, unmet });
  t.equal(states(gapsIn(lab)), 'no no no no');
  t.has(gap(gapsIn(lab), 'HostLacks'), {
    message: 'n2 lacks the credential /run/agenix/key',
    nix: { where: 'the configuration of n2', lines: ['a = 1;'] },
  });
  for (const hostId of [2, 3]) lab.run({ type: 'hostNeeds', hostId, unmet: { vms: [], taps: [] } });
  lab.reach(3, false);
  t.match(gap(gapsIn(lab), 'NoQuorum'), { message: 'the cluster would lose its quorum with n1' });
});

t.test('a pool without instant snapshots is named before anybody sets maxLoss', async (t) => {
  const lab = new DataCluster({}, { backend: 'ext4', snapshots: 'copy', changes: false });
  t.match(gap(gapsIn(lab), 'NoInstantSnapshots'), { message: 'pool default of n1 cannot replicate a running VM' });
});

t.test('no two lines give one option different values', async (t) => {
  const lab = running({ ...FLAKE, failover: 'stay', placement: { host: 'n1' } }, [IMAGE]);
  const found = gapsIn(lab, 'db', { collection: { name: 'home', digest: 0 } });
  t.same(
    found.gaps.flatMap(({ nix }) => nix?.lines ?? []).filter((line) => line.includes('.vms.')),
    [
      'n3x.collections.home.vms.db.host = null;',
      'n3x.collections.home.vms.db.failover = "restart";',
      'n3x.collections.home.vms.db.maxLoss = "5min";',
    ],
  );
  t.same(gap(found, 'NoMaxLoss')?.lacks, ['moves', 'failover']);
});

t.test("a host's guest has its updates and its lines there", async (t) => {
  const lab = running(FLAKE, [IMAGE]);
  const n1 = lab.state.host(1);
  assert(n1 !== undefined, 'the host exists');
  const objects = [{ kind: 'vm' as const, name: 'db', runner: '/nix/store/r' }];
  const deploy = {
    id: 'a',
    digest: '0',
    index: 1,
    state: 'done' as const,
    objects,
    problems: [],
    changed: [],
    formerDigests: [],
  };
  const inHost = { collection: { name: 'host-n1', digest: 0 } };
  lab.state.put({ ...n1, deploy });
  const found = gapsIn(lab, 'db', inHost);
  t.same(found.updates, { state: 'yes', message: 'deploys of n1' });
  t.same(gap(found, 'NoMaxLoss')?.nix, {
    where: 'the configuration of n1',
    lines: ['services.n3x.collection.vms.db.maxLoss = "5min";'],
  });
  const adopted = { spec: { ...lab.db.spec, source: { ...FLAKE.source, attribute: 'n1.microvm.vms.db' } } };
  t.same(gap(gapsIn(lab, 'db', adopted), 'NotDeployed')?.nix?.lines, ['services.n3x.manageMicrovms = true;']);
  lab.state.put({ ...n1, deploy: { ...deploy, objects: [] } });
  t.ok(gap(gapsIn(lab, 'db', inHost), 'NotDeclared'));
});

t.test('a follow updates the guests that its commits change', async (t) => {
  const lab = new FollowCluster();
  const { flake } = lab.follow.settings;
  const rev = `rev=${'a'.repeat(40)}`;
  const from = (ref: string) => ({ source: { kind: 'flake', ref, attribute: 'n1' } });
  const objects = [
    declaredVm('own', 256, from(`${flake}&${rev}`)),
    declaredVm('other', 256, from(`github:acme/vms?${rev}`)),
    declaredVm('locked', 256, { source: { kind: 'inline', nixpkgs: `github:NixOS/nixpkgs?${rev}` } }),
    declaredVm('plain'),
  ];
  lab.push({ objects }, 30);
  lab.apply({ type: 'vmCreate', name: 'wiki', uid: 'w', spec: vmSpecSchema.parse(from(flake)), power: 'running' });
  const updates = (name: string) => gapsIn(lab, name).gaps.find(({ lacks }) => lacks.includes('updates'))?.code;
  t.same(['own', 'other', 'locked', 'plain', 'wiki'].map(updates), [
    undefined,
    'FixedFlake',
    undefined,
    'UpdatedByHand',
    'NotFollowed',
  ]);
  t.same(gap(gapsIn(lab, 'wiki'), 'NotFollowed')?.nix?.lines, ['n3x.collections.home.vms.wiki.flake = ".#n1";']);
  lab.apply({ type: 'followPause', name: 'infra' });
  t.equal(updates('own'), 'Paused');
});
