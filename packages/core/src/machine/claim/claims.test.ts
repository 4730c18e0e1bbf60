import t from 'tap';
import { withClaims } from '../../host/vm/claims.ts';
import { driverVm } from '../../host/vm/want.ts';
import type { HostFacts } from '../../model/host/host.ts';
import type { Evaluated } from '../../model/vm/revision.ts';
import type { Vm, VmSpecInput, VmStatus } from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import { firstStartNotes, sharingAtStart, yieldingCopyNotes } from '../../notes/collisions.ts';
import { localStorageNotes } from '../../notes/data-places.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';
import { JudgedCluster } from '../test-judged.ts';
import type { VmReport } from '../vm/commands.ts';
import { vmWarnings } from '../warning/warnings.ts';

type Guest = Pick<Evaluated, 'macs' | 'guest' | 'places'>;

const MAC = '02:00:00:00:00:07';
const LAN: Guest = { macs: [MAC], guest: { addresses: ['10.0.0.7'] } };
const PHOTOS: DataPlace = { type: 'share', path: '/srv/photos' };
const DISK: DataPlace = { type: 'image', path: '/srv/db.img' };

function block(attribute: string, ref = 'github:acme/vms'): Partial<VmSpecInput> {
  return { source: { kind: 'flake', ref, attribute } };
}

class Lab extends JudgedCluster {
  constructor() {
    super();
    this.join('n2');
    this.members([1, 2]);
    for (const hostId of [1, 2]) this.facts(hostId, {});
  }

  facts(hostId: number, facts: Partial<HostFacts>): void {
    this.apply({ type: 'hostReport', hostId, addresses: [], settings: sampleSettings(), facts: sampleFacts(facts) });
  }

  vm(name: string): Vm {
    const vm = this.state.vm(name);
    if (vm === undefined) throw new Error(`${name} is gone`);
    return vm;
  }

  report(name: string, changes: Partial<VmStatus>, gate?: VmReport['gate']): void {
    const { uid, assignment, generation, status: before } = this.vm(name);
    const { pid: _pid, bootedRunner: _booted, ...rest } = before;
    const status = { ...rest, reason: '', message: '', observedGeneration: generation, ...changes };
    const reports = [{ name, uid, epoch: assignment?.epoch ?? 0, status, ...(gate && { gate }) }];
    this.apply({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports });
  }

  /** Creates a VM, and lets its host report the build. */
  build(name: string, hostId: number, spec: Partial<VmSpecInput>, guest: Guest): this {
    if (this.state.vm(name) === undefined) this.create(name, spec);
    this.assign(name, hostId);
    const evaluated = { vcpu: 1, memoryMib: 512, disks: 0, places: [], ...guest };
    this.report(name, { phase: 'starting', currentRunner: '/nix/store/r', evaluated });
    return this;
  }

  /** Whether its host would start it now. */
  mayStart(name: string): boolean {
    const vm = this.vm(name);
    const found = { name, ready: false, ...(vm.status.evaluated && { evaluated: vm.status.evaluated }) };
    const step = { action: { type: 'start', vm: driverVm(vm, 1), restarts: 0 }, seen: vm.status } as const;
    const { phase, reason, message } = step.seen;
    const { action } = withClaims(this.state, vm, found, { action: step.action, seen: { phase, reason, message } });
    return vm.power === 'running' && action !== undefined;
  }

  run(name: string): this {
    this.report(name, { phase: 'running', pid: 7, bootedRunner: '/nix/store/r' });
    return this;
  }

  power(name: string, power: Vm['power'], shares?: string[]): string {
    return said(this.apply({ type: 'vmSetPower', name, power, ...(shares && { shares }) }));
  }

  stop(name: string): void {
    this.power(name, 'stopped');
    this.report(name, { phase: 'stopped' });
  }

  collisionWarning(name: string): string | undefined {
    return vmWarnings(this.state, this.vm(name), 0).find(({ code }) => code === 'Collides')?.message;
  }
}

/** A cluster in which `wiki` runs on n1. */
function withWiki(guest: Guest, spec: Partial<VmSpecInput> = {}): Lab {
  return new Lab().build('wiki', 1, { ...block('wiki'), ...spec }, guest).run('wiki');
}

t.test('a second VM from one block is stopped, and stays so while the first restarts', async (t) => {
  const lab = withWiki(LAN).build('copy', 2, block('wiki'), LAN);
  t.same([lab.mayStart('wiki'), lab.mayStart('copy'), lab.vm('copy').power], [true, false, 'stopped']);
  t.match(lab.collisionWarning('copy'), /VM wiki has the MAC 02:00:00:00:00:07.*the address 10.0.0.7/);
  lab.report('copy', { phase: 'stopped' });
  lab.report('wiki', { phase: 'starting' });
  t.match(lab.power('copy', 'running'), /cannot start, because VM wiki has the MAC/);
  t.equal(sharingAtStart(lab.state, lab.vm('copy')), undefined, 'twins cannot share a MAC');
  t.equal(lab.power('copy', 'stopped'), 'ok');
  t.equal(lab.collisionWarning('copy'), undefined);
});

t.test('a copy runs while its original is stopped, and gives way to it', async (t) => {
  const lab = withWiki(LAN);
  lab.power('wiki', 'stopped');
  lab.build('copy', 2, block('wiki', 'github:acme/vms/1a2b3c'), LAN);
  t.same([lab.vm('copy').power, lab.mayStart('copy')], ['running', false], 'it waits for the shutdown');
  lab.report('wiki', { phase: 'stopped' });
  t.ok(lab.mayStart('copy'));
  lab.run('copy');
  t.same(
    yieldingCopyNotes(lab.state, lab.vm('wiki')).map(({ code }) => code),
    ['CopyStops'],
  );
  t.equal(lab.power('wiki', 'running'), 'ok');
  t.same([lab.vm('copy').power, lab.mayStart('wiki')], ['stopped', false]);
  lab.report('copy', { phase: 'stopped' });
  t.ok(lab.mayStart('wiki'));
});

t.test('of two unrelated guests, the one that runs keeps what it has', async (t) => {
  const lab = withWiki(LAN);
  lab.stop('wiki');
  lab.build('mail', 2, block('mail'), { guest: { addresses: ['10.0.0.7'] } }).run('mail');
  t.match(lab.power('wiki', 'running'), /VM mail has the address 10.0.0.7/);
  t.equal(lab.vm('mail').power, 'running');
});

t.test('two blocks with one MAC and address on separate bridges can both run, and their copies cannot', async (t) => {
  const lab = withWiki(LAN).build('mail', 2, block('mail'), LAN);
  t.match(lab.collisionWarning('mail'), /VM wiki has the MAC .* `n3xctl vm start mail --yes`/);
  lab.report('mail', { phase: 'stopped' });
  t.equal(lab.power('mail', 'running', sharingAtStart(lab.state, lab.vm('mail'))?.shares), 'ok');
  lab.run('mail').stop('wiki');
  t.equal(lab.power('wiki', 'running'), 'ok');
  t.same([lab.mayStart('wiki'), lab.mayStart('mail'), lab.collisionWarning('mail')], [true, true, undefined]);
  lab.stop('wiki');
  lab.build('copy', 1, block('mail'), LAN);
  t.same([lab.mayStart('copy'), sharingAtStart(lab.state, lab.vm('copy'))], [false, undefined]);
});

t.test('a VM can share its MAC with an unmanaged guest from another block', async (t) => {
  for (const [name, mayStart] of [
    ['router', true],
    ['mail', false],
  ] as const) {
    const lab = new Lab();
    lab.facts(1, { unmanaged: [{ name, macs: [MAC] }] });
    lab.build('new', 2, block('mail'), LAN).report('new', { phase: 'stopped' });
    lab.power('new', 'running', sharingAtStart(lab.state, lab.vm('new'))?.shares);
    t.equal(lab.mayStart('new'), mayStart, name);
  }
});

t.test('which places collide', async (t) => {
  const nas = { sharedStorage: ['/srv'] };
  for (const [what, place, hostId, spec, mayStart] of [
    ['a share of one block', PHOTOS, 1, block('wiki'), false],
    ['that share on another host', PHOTOS, 2, block('wiki'), true],
    ['that share on shared storage', PHOTOS, 2, { ...block('wiki'), ...nas }, false],
    ['that share on a network file system', { ...PHOTOS, isRemote: true }, 2, block('wiki'), false],
    ['that share, read-only', { ...PHOTOS, readOnly: true }, 1, block('wiki'), true],
    ['a share that another block names too', PHOTOS, 1, block('gallery'), true],
    ['that share in another flake of the repository', PHOTOS, 1, block('wiki', 'github:acme/vms?dir=b'), true],
    ['an image that another block names too', DISK, 1, block('gallery'), false],
    ['that image on another host', DISK, 2, block('gallery'), true],
    ['a relative path', { ...DISK, path: 'db.img', isOccupied: true }, 1, block('wiki'), true],
  ] as const) {
    const lab = withWiki({ places: [place] }).build('second', hostId, spec, { places: [place] });
    t.equal(lab.mayStart('second'), mayStart, what);
  }
});

t.test('a user can declare a folder shared', async (t) => {
  const lab = withWiki({ places: [PHOTOS] }).build('copy', 1, block('wiki'), { places: [PHOTOS] });
  lab.report('copy', { phase: 'stopped' });
  t.equal(lab.power('copy', 'running', sharingAtStart(lab.state, lab.vm('copy'))?.shares), 'ok');
  lab.run('copy').stop('wiki');
  t.equal(lab.power('wiki', 'running'), 'ok');
  t.same([lab.mayStart('wiki'), lab.mayStart('copy'), lab.collisionWarning('copy')], [true, true, undefined]);
});

t.test('a clone with the folder of its original stays stopped, and another VM may name that folder', async (t) => {
  const lab = new Lab();
  const mappings = [{ type: 'folder' as const, host: 'n1', path: '/srv/films' }];
  t.equal(said(lab.apply({ type: 'devicePut', name: 'films', mappings, projects: ['default'] })), 'ok');
  const spec = { source: { kind: 'inline' as const, shares: [{ name: 'films', mountPoint: '/media' }] } };
  for (const name of ['media', 'player']) lab.create(name, spec);
  t.ok(lab.mayStart('player'));
  const cloned = lab.apply({ type: 'vmClone', name: 'media', to: 'copy', uid: 'c', power: 'running' });
  t.match(cloned.ok && cloned.values?.['notes'], /copy stays stopped, because VM media has the folder films/);
  t.equal(lab.vm('copy').power, 'stopped');
});

t.test('the first start of a copy can declare an address of its original shared', async (t) => {
  const guest = { guest: { addresses: ['10.0.0.7'] } };
  const modules = [{ kind: 'text' as const, name: 'lan.nix', text: '{ }' }];
  const lab = withWiki(guest, { source: { kind: 'inline', modules, interfaces: [{ type: 'bridge', bridge: 'br0' }] } });
  const cloned = lab.apply({ type: 'vmClone', name: 'wiki', to: 'copy', uid: 'c', power: 'running' });
  t.match(cloned.ok && cloned.values?.['notes'], /run `n3xctl vm start copy --yes`/);
  const sharing = sharingAtStart(lab.state, lab.vm('copy'));
  t.match(sharing, { shares: ['address 10.0.0.7'], note: { code: 'BothUse' } });
  t.equal(lab.power('copy', 'running', sharing?.shares), 'ok');
  t.ok(lab.build('copy', 1, {}, guest).mayStart('copy'));
});

t.test('the first start of a copy is judged by its original, until the copy is changed', async (t) => {
  const modules = [{ kind: 'text' as const, name: 'lan.nix', text: '{ }' }];
  const lab = withWiki(LAN, { source: { kind: 'inline', modules } });
  t.equal(said(lab.apply({ type: 'vmClone', name: 'wiki', to: 'copy', uid: 'c', power: 'stopped' })), 'ok');
  t.equal(sharingAtStart(lab.state, lab.vm('copy')), undefined);
  t.match(firstStartNotes(lab.state, lab.vm('copy')), [{ message: /probably stop copy .* VM wiki has the MAC/ }]);
  const { spec } = lab.vm('copy');
  lab.apply({ type: 'vmUpdate', name: 'copy', spec: { ...spec, memoryMib: 768 }, rebuild: false });
  t.same(firstStartNotes(lab.state, lab.vm('copy')), []);
});

t.test('an update that takes the address of another guest is rolled back', async (t) => {
  const lab = withWiki(LAN)
    .build('mail', 2, block('mail'), { macs: ['02:00:00:00:00:08'] })
    .run('mail');
  lab.apply({ type: 'vmUpdate', name: 'mail', spec: lab.vm('mail').spec, rebuild: true });
  const evaluated = { vcpu: 1, memoryMib: 512, ...LAN };
  const runners = { currentRunner: '/nix/store/new', bootedRunner: '/nix/store/r' };
  lab.report('mail', { phase: 'running', reason: 'AwaitsClaims', pid: 7, evaluated, ...runners });
  const { power, revision, revisions, claims } = lab.vm('mail');
  t.same([power, revision?.restores, claims], ['running', 1, [{ type: 'mac', id: '02:00:00:00:00:08' }]]);
  t.match(revisions?.at(-1)?.message, /VM wiki has the MAC/);
});

t.test('guests that run already keep running, with a warning', async (t) => {
  const lab = new Lab();
  const { cluster } = lab.state;
  if (cluster !== undefined) lab.state.put({ ...cluster, commandFormat: 8 });
  const guest = { places: [DISK] };
  for (const name of ['idle', 'wiki', 'copy']) lab.build(name, 1, block(name), guest);
  lab.run('wiki').run('copy');
  t.equal(said(lab.apply({ type: 'commandFormatRaise', format: 9 })), 'ok');
  t.same(
    ['wiki', 'copy', 'idle'].map((name) => lab.mayStart(name)),
    [true, true, false],
  );
  t.match(lab.collisionWarning('copy'), /VM wiki has the image \/srv\/db.img too, and both run/);
});

t.test('a released guest keeps its name and its claims while it runs', async (t) => {
  const lab = new Lab().build('old', 1, block('wiki'), { places: [PHOTOS] }).run('old');
  const { uid, assignment } = lab.vm('old');
  lab.apply({ type: 'vmRelease', name: 'old' });
  lab.facts(1, { unmanaged: [{ name: 'old', macs: [MAC] }] });
  lab.apply({ type: 'vmRemoved', hostId: 1, name: 'old', uid, epoch: assignment?.epoch ?? 0 });
  t.match(said(lab.create('old')), /a microVM old that n3x does not manage runs on n1/);
  lab.build('twin', 1, block('wiki'), { places: [PHOTOS] }).build('mail', 2, block('mail'), LAN);
  t.match(lab.collisionWarning('twin'), /the unmanaged microVM old on n1 has the share \/srv\/photos/);
  t.match(lab.collisionWarning('mail'), /the unmanaged microVM old on n1 has the MAC/);
  lab.facts(1, {});
  t.equal(lab.state.host(1)?.released, undefined);
  t.same([said(lab.create('old')), lab.power('twin', 'running'), lab.mayStart('twin')], ['ok', 'ok', true]);
});

t.test('only a running guest can empty a share on shared storage', async (t) => {
  const lab = withWiki({ places: [{ ...PHOTOS, isOccupied: true }] }, { sharedStorage: ['/srv'] });
  const evaluated = { vcpu: 1, memoryMib: 512, places: [PHOTOS] };
  lab.report('wiki', { phase: 'starting', evaluated });
  t.same(driverVm(lab.vm('wiki'), 1).filledPaths, ['/srv/photos']);
  lab.run('wiki');
  t.equal(driverVm(lab.vm('wiki'), 1).filledPaths, undefined);
});

t.test('shared storage on a local file system gets a note', async (t) => {
  const codesFor = (place: DataPlace) => {
    const lab = withWiki({ places: [place] });
    const wiki = lab.vm('wiki');
    return localStorageNotes(lab.state, wiki, { ...wiki.spec, sharedStorage: ['/srv'] }).map(({ code }) => code);
  };
  t.same([codesFor(PHOTOS), codesFor({ ...PHOTOS, isRemote: true })], [['StorageLooksLocal'], []]);
});
