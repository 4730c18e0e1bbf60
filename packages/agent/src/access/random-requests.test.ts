/**
 * Random requests as each role, through the API. After each one the cluster comes to rest, and the test compares what
 * exists before and after. Its own table says who may delete what.
 */
import { SeededRandom } from '@n3x/core/base/random';
import { checkInvariants } from '@n3x/core/machine/invariants';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { ROLE_NAMES } from '@n3x/core/model/user/role';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import t from 'tap';
import { guarded } from './test-access.ts';
import { settle, withData } from './test-data.ts';
import { randomRequest } from './test-requests.ts';

const SEED = Number(process.env['N3X_SEED'] ?? 1);
const RUNS = 4;
const REQUESTS = 350;
const QUOTAS = { vms: { maximum: 6 }, diskMib: { maximum: 256 } };
const KINDS = ['vm', 'volume', 'snapshot', 'backup'] as const;
type Kind = (typeof KINDS)[number];

/** For each kind, one member of `shop` may not delete it, as far as it belongs to the VMs `db*`. */
const POLICY = KINDS.map(
  (kind) =>
    `forbid(principal == User::"no-${kind}", action == Action::"${kind}.delete", resource) when { resource.vm like "shop.db*" };`,
).join('\n');
/** The first of them may not read the data of these VMs either. */
const SECRECY =
  'forbid(principal == User::"no-vm", action == Action::"vm.export", resource) when { resource.vm like "shop.db*" };';

function mayDelete(user: string, kind: Kind, vm: string): boolean {
  if (user === 'admin') return true;
  if (projectOf(vm) !== (user === 'neighbour' ? 'blog' : 'shop')) return false;
  if (user.startsWith('no-')) return user !== `no-${kind}` || !vm.startsWith('shop.db');
  return ['member', 'owner', 'privileged', 'neighbour'].includes(user);
}

interface Thing {
  readonly kind: Kind;
  readonly vm: string;
  readonly isProtected: boolean;
}

/**
 * Everything that exists, by a key. A volume counts as gone when it changes its VM, and when its VM becomes disposable.
 * Every VM is taken to have a backup until a job deletes one.
 */
function inventory(state: ClusterState): Map<string, Thing> {
  const things = new Map<string, Thing>();
  const protectedLines = new Set<string>();
  const jobs = [...state.table('backup').all()];
  const isProtected = (vm: string): boolean => state.vm(vm)?.protected === true;
  for (const { name: vm, uid, volumes = [], spec } of state.vms()) {
    things.set(`VM ${vm} ${uid}`, { kind: 'vm', vm, isProtected: isProtected(vm) });
    for (const one of spec.disposable === true ? [] : volumes.filter(({ created }) => created)) {
      things.set(`volume ${one.uid} of ${vm}`, { kind: 'volume', vm, isProtected: isProtected(vm) });
      if (isProtected(vm)) protectedLines.add(one.line ?? one.uid);
    }
  }
  for (const vm of ['shop.db', 'shop.web', 'blog.db']) {
    const deleted = jobs.filter((job) => job.type === 'delete' && job.vm === vm).length;
    things.set(`backup ${deleted} of ${vm}`, { kind: 'backup', vm, isProtected: isProtected(vm) });
  }
  for (const { uid, formerVm: vm, replaced } of state.table('volume').all()) {
    things.set(`volume ${uid} of ${vm}`, {
      kind: 'volume',
      vm,
      isProtected: replaced !== undefined && isProtected(vm),
    });
  }
  for (const { id, vm, parts } of state.table('snapshot').all()) {
    const ofProtected = parts.some(({ line }) => protectedLines.has(line));
    things.set(`snapshot ${id}`, { kind: 'snapshot', vm, isProtected: ofProtected });
  }
  return things;
}

function usage(state: ClusterState, project: string): Record<keyof typeof QUOTAS, number> {
  const vms = [...state.vms()].filter(({ name }) => projectOf(name) === project);
  const detached = [...state.table('volume').all()].filter(({ formerVm }) => projectOf(formerVm) === project);
  const volumes = [...vms.flatMap((vm) => vm.volumes ?? []), ...detached];
  return { vms: vms.length, diskMib: volumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0) };
}

function quotaProblems(state: ClusterState): string[] {
  return ['shop', 'blog'].flatMap((project) =>
    (['vms', 'diskMib'] as const).flatMap((resource) => {
      const used = usage(state, project)[resource];
      const counted = state.indexes.projectUse(project).used[resource];
      const isRight = used === counted && used <= QUOTAS[resource].maximum;
      return isRight ? [] : [`${project} has ${used} ${resource}, and ${counted} are counted`];
    }),
  );
}

/** Judges the clones and renames since `names`, the names of the VMs by uid. What `things` has of a renamed VM gets its new name. */
function nameProblems(
  state: ClusterState,
  user: string,
  names: Map<string, string>,
  things: Map<string, Thing>,
): string[] {
  return [...state.vms()].flatMap(({ name, uid, clonedFrom }) => {
    const from = names.get(uid) ?? clonedFrom?.name ?? name;
    if (from === name) return [];
    count(names.has(uid) ? 'renamed' : 'cloned');
    if (projectOf(from) !== projectOf(name)) return `${from} has left its project`;
    if (!names.has(uid)) return mayDelete(user, 'vm', from) ? [] : `${user} has cloned ${from}, and may not read it`;
    for (const [key, thing] of [...things].filter(([, { kind, vm }]) => vm === from && kind !== 'backup')) {
      things.delete(key);
      things.set(key.replace(from, name), { ...thing, vm: name });
    }
    const crosses = from.startsWith('shop.db') !== name.startsWith('shop.db');
    const may = crosses ? user === 'admin' : KINDS.some((kind) => mayDelete(user, kind, from));
    return may ? [] : `${user} has renamed ${from} to ${name}`;
  });
}

/** How often each case that the test is about has occurred. */
const seen = new Map<string, number>();
const count = (what: string): void => void seen.set(what, (seen.get(what) ?? 0) + 1);

/** The first problem of a run, with the requests that changed something before it. */
async function run(test: Parameters<typeof guarded>[0], random: SeededRandom): Promise<string[]> {
  const lab = await guarded(test);
  const { state } = withData(lab, 100_000);
  for (const name of ['shop', 'blog']) lab.must({ type: 'projectSet', name, quotas: QUOTAS });
  lab.must({ type: 'policySet', name: 'keep', text: `${POLICY}\n${SECRECY}`, language: POLICY_LANGUAGE });
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const users = Object.entries({
    ...Object.fromEntries(ROLE_NAMES.map((role) => [role, role === 'admin' ? { role } : { role, project: 'shop' }])),
    ...Object.fromEntries(KINDS.map((kind) => [`no-${kind}`, { role: 'member', project: 'shop' } as const])),
    neighbour: { role: 'owner', project: 'blog' } as const,
  }).map(([name, grant]) => ({ name, ...lab.user(name, grant) }));
  const story: string[] = [];
  for (let step = 0; step < REQUESTS; step++) {
    const user = users[random.below(users.length)];
    const request = randomRequest(lab, state, random);
    if (user === undefined || request === undefined) continue;
    const before = inventory(state);
    const names = new Map([...state.vms()].map(({ uid, name }) => [uid, name]));
    const { status, details } = await request.send(user);
    if (status >= 500 || status === 429) return [...story, `${request.text}: status ${status}`];
    if (status < 300) story.push(`${user.name}: ${request.text}`);
    else count(details.includes('"protected"') ? 'protected' : details.includes('"quota"') ? 'quota' : String(status));
    settle(lab.cluster);
    const after = inventory(state);
    const problems = [...quotaProblems(state), ...nameProblems(state, user.name, names, before)];
    for (const [key, { kind, vm, isProtected }] of before) {
      if (after.has(key)) continue;
      count(`${kind} deleted`);
      if (isProtected) problems.push(`${key} is gone, and was protected`);
      if (!mayDelete(user.name, kind, vm)) problems.push(`${key} is gone, and ${user.name} may not delete it`);
    }
    if (problems.length > 0) return [...story, ...problems];
    // Time passes: schedules take snapshots, and delete the ones beyond their retention.
    for (const { uid } of [...state.vms()].flatMap(({ volumes }) => volumes ?? [])) {
      if (random.below(8) === 0)
        lab.cluster.apply({ type: 'snapshotDue', purpose: 'schedule', uid, after: state.index });
    }
    settle(lab.cluster);
  }
  return checkInvariants(state);
}

for (let at = 0; at < RUNS; at++) {
  await t.test(`run ${at}: nothing goes without its right, nothing protected goes, and quotas hold`, async (t) => {
    t.same((await run(t, new SeededRandom(SEED * RUNS + at))).slice(-12), []);
  });
}

t.test('the runs have reached every case', async (t) => {
  t.comment(JSON.stringify([...seen]));
  for (const what of ['403', 'protected', 'quota', 'cloned', 'renamed', ...KINDS.map((kind) => `${kind} deleted`)]) {
    t.ok((seen.get(what) ?? 0) >= 3, `${what}: ${seen.get(what)}`);
  }
});
