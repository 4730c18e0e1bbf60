import t from 'tap';
import { assert } from '../../base/assert.ts';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { declaredVm, FollowCluster } from './test-cluster.ts';

const BRANCH = 'git+ssh://git.example/infra?ref=main';
const fromFlake = (ref: string) => ({ source: { kind: 'flake', ref, attribute: 'n1' } });
const behind = (lab: FollowCluster) => lab.warnings.filter((one) => one.startsWith('FollowBehind'));

/** Creates a running VM outside of all collections. */
function create(lab: FollowCluster, name: string, more: object): void {
  lab.apply({ type: 'vmCreate', name, uid: `uid-${name}`, spec: vmSpecSchema.parse(more), power: 'running' });
  lab.run(2);
}

/** Lets the host report that it has built the VM from `locked`. */
function built(lab: FollowCluster, name: string, ref: string, locked: string): void {
  const vm = lab.state.vm(name);
  const build = { runner: '/nix/store/runner', pins: [{ ref, locked }], generation: 1, rebuilds: 0 };
  assert(vm?.assignment != null, 'the VM has a host');
  const { hostId, epoch } = vm.assignment;
  lab.apply({
    type: 'vmReport',
    hostId,
    reports: [{ name, uid: vm.uid, epoch, status: { ...vm.status, built: build } }],
  });
}

t.test('a VM from the branch that no collection declares is behind from the first commit that it lacks', async (t) => {
  const lab = new FollowCluster();
  const first = lab.push({ objects: [declaredVm('db')] }, 10);
  create(lab, 'wiki', fromFlake(BRANCH));
  create(lab, 'adopted', fromFlake('git+https://git.example/infra.git'));
  create(lab, 'other', fromFlake('git+ssh://git.example/infra?ref=testing'));
  create(lab, 'trunk', fromFlake('git+ssh://git.example/infra'));
  built(lab, 'wiki', BRANCH, `${BRANCH}&rev=${first}`);
  built(lab, 'trunk', 'git+ssh://git.example/infra', `git+ssh://git.example/infra?ref=refs/heads/trunk&rev=${first}`);
  t.same(behind(lab), []);

  const second = lab.push({ objects: [declaredVm('db')] }, 10);
  t.equal(behind(lab).length, 1);
  t.match(
    behind(lab)[0],
    /: vm (?:wiki, vm adopted|adopted, vm wiki) have been behind .* `n3xctl export --nix`, .* --take`\)$/,
  );

  built(lab, 'wiki', BRANCH, `${BRANCH}&rev=${second}`);
  t.match(behind(lab)[0], /: vm adopted has been behind/, 'a rebuild by hand catches up');
});

t.test('so is one with a module of the branch, or from another flake in it', async (t) => {
  const lab = new FollowCluster();
  lab.push({ objects: [declaredVm('db')] }, 10);
  create(lab, 'web', { source: { kind: 'inline', modules: [{ kind: 'flake', ref: BRANCH, attribute: 'web' }] } });
  create(lab, 'lab', fromFlake(`${BRANCH}&dir=lab`));
  lab.push({ objects: [declaredVm('db')] }, 10);
  t.match(behind(lab)[0], /vm web has been behind .* no collection there declares it/);
  t.match(behind(lab)[0], /vm lab has been behind .* `n3xctl vm update lab --rebuild`/);
});

t.test('a declared VM is behind only if its URL has no commit', async (t) => {
  const lab = new FollowCluster();
  const objects = [
    declaredVm('fixed', 256, fromFlake(`${BRANCH}&rev=${'b'.repeat(40)}`)),
    declaredVm('loose', 256, fromFlake('git+ssh://git.example/infra')),
  ];
  lab.push({ objects }, 20);
  lab.push({ objects }, 10);
  t.match(behind(lab)[0], /: vm loose has been behind for \w+ \(its declaration names this flake by a URL; [^)]*\)$/);
});
