/** For tests: random requests that create, change and delete VMs and their data. */
import { allVolumes } from '@n3x/core/access/data-needs';
import { ROUTES } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { ownerOf } from '@n3x/core/machine/volume/volume-of';
import { templateRevision } from '@n3x/core/model/set/vm-set';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { Caller } from './caller.ts';
import { Policies } from './policies.ts';
import type { guarded } from './test-access.ts';

type Lab = Awaited<ReturnType<typeof guarded>>;

/** A request that any user can send. `details` are the details of its error, as JSON. */
export interface TestRequest {
  readonly text: string;
  send(user: ReturnType<Lab['user']>): Promise<{ status: number; details: string }>;
}

const VMS = ['shop.db', 'shop.db', 'shop.web', 'blog.db'];
const SETS = ['shop.dbs', 'shop.dbs', 'shop.webs', 'blog.dbs'];
const policies = new Policies();

function http(method: string, path: string, body?: unknown): TestRequest {
  return {
    text: `${method} ${path} ${JSON.stringify(body) ?? ''}`,
    send: async (user) => {
      // The user consents to everything, so that only rights and protections stand in the way.
      const answer = await user.ask(method, `/v1/${path}${path.includes('?') ? '&' : '?'}accept=all`, body);
      return { status: answer.status, details: JSON.stringify(answer.at('error.details') ?? {}) };
    },
  };
}

/** The handler finds a backup in a repository first. This is its part after that. The job ends immediately. */
function deleteBackup({ one: { host }, cluster }: Lab, vm: string): TestRequest {
  const command = { type: 'backupDelete', on: 1, of: { target: 'vault', backup: 'a'.repeat(64), vm } } as const;
  return {
    text: `delete a backup of ${vm}`,
    send: async ({ id }) => {
      const caller = new Caller(host, policies, { identity: { key: id }, via: 'tls' });
      try {
        caller.admit(ROUTES.deleteBackup, { params: {}, query: {}, body: {} });
        const result = cluster.apply(command, undefined, { ...caller.permit(command), principal: 'test', host: 'n1' });
        if (!result.ok) return { status: 409, details: JSON.stringify(result.error.details ?? {}) };
        cluster.apply({ type: 'backupCancel', job: String(result.values?.['job']) });
        return { status: 200, details: '' };
      } catch (error) {
        if (!(error instanceof N3xError) || error.code !== 'N3X_FORBIDDEN') throw error;
        return { status: 403, details: '' };
      }
    },
  };
}

function specOf(volume: object = {}) {
  return { memoryMib: 64, source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 32, ...volume }] } };
}

/** Draws the names and objects that the next request may be about. */
function drawSubjects(state: ClusterState, random: Random) {
  const pick = <T>(from: readonly T[]): T | undefined => from[random.below(Math.max(1, from.length))];
  const sometimes = (): boolean => random.below(4) === 0;
  const fresh = pick(VMS) ?? '';
  const newSet = pick(SETS) ?? '';
  const vm = pick([...state.vms()]);
  const set = pick([...state.table('vmset').all()]);
  const owned = pick([...allVolumes(state)]);
  const stored = pick([...state.table('volume').all()]);
  const volume = owned && pick([owned.volume.uid, `${ownerOf(owned)}.${owned.volume.name}`]);
  const snapshot = pick([...state.table('snapshot').all()]);
  const line = state.indexes.snapshots.volumeOfLine(snapshot?.parts[0]?.line ?? '');
  const sibling = `${projectOf(sometimes() ? fresh : (vm?.name ?? ''))}.${pick(['db2', 'db3', 'web2', 'web3'])}`;
  const keeps = sometimes() ? '?keepVolumes=true' : '';
  const declared = [
    { kind: 'vm', name: fresh, spec: specOf() },
    { kind: 'vmset', name: newSet, template: specOf(), replicas: random.below(3) },
  ].filter(({ name }) => projectOf(name) === 'shop' && !sometimes());
  return { pick, sometimes, fresh, newSet, vm, set, owned, stored, volume, snapshot, line, sibling, keeps, declared };
}
type Subjects = ReturnType<typeof drawSubjects>;

function frequentRequests({ pick, fresh, vm, set, volume }: Subjects, random: Random) {
  return [
    http('POST', 'vms', { name: fresh, spec: specOf() }),
    vm && http('POST', `vms/${vm.name}/snapshots`, {}),
    vm && http('POST', `vms/${vm.name}/stop`),
    set && http('POST', `sets/${set.name}/scale`, { replicas: random.below(4) }),
    volume && http('POST', `volumes/${volume}/settings`, { snapshotSeconds: 60, retention: { last: pick([1, 2, 4]) } }),
  ];
}

function vmRequests({ pick, sometimes, vm, snapshot, sibling, keeps }: Subjects, random: Random): TestRequest[] {
  if (vm === undefined) return [];
  return [
    http('POST', `vms/${vm.name}/protect`),
    http('POST', `vms/${vm.name}/${sometimes() ? 'start' : 'unprotect'}`),
    http('DELETE', `vms/${vm.name}${keeps}`),
    http('POST', `vms/${vm.name}/spec`, { spec: { ...vm.spec, vcpu: 1 + random.below(2), disposable: sometimes() } }),
    http('POST', `vms/${vm.name}/rollback`, { to: pick(vm.revisions ?? [])?.generation }),
    http('POST', `vms/${vm.name}/recreate-volumes`, {}),
    http('POST', `vms/${vm.name}/restore`, { withBuild: sometimes() }),
    http('POST', `vms/${vm.name}/volumes`, { name: 'log', sizeMib: 32 }),
    http('POST', `vms/${vm.name}/clone`, { to: sibling, snapshot: sometimes() ? snapshot?.id : undefined }),
    http('POST', `vms/${vm.name}/rename`, { to: sibling, force: !sometimes() }),
  ];
}

function setRequests({ sometimes, set, keeps }: Subjects): TestRequest[] {
  if (set === undefined) return [];
  const template = templateRevision(set, set.current)?.template;
  return [
    http('DELETE', `sets/${set.name}${keeps}`),
    http('POST', `sets/${set.name}/template`, { template: { ...template, disposable: sometimes() } }),
  ];
}

function dataRequests({ pick, fresh, vm, owned, stored, volume, snapshot, line }: Subjects, state: ClusterState) {
  return [
    volume && http('POST', `volumes/${volume}/detach`),
    volume && http('POST', `volumes/${volume}/grow`, { sizeMib: (owned?.volume.sizeMib ?? 0) + 32 }),
    stored && http('DELETE', `volumes/${stored.uid}`),
    stored && vm && http('POST', `volumes/${stored.uid}/attach`, { vm: vm.name, name: pick(['data', 'old']) }),
    stored && http('POST', 'vms', { name: fresh, spec: specOf({ from: stored.uid, sizeMib: stored.sizeMib }) }),
    snapshot && http('DELETE', `snapshots/${snapshot.id}`),
    line &&
      http('POST', `volumes/${line}/restore`, { snapshot: snapshot?.id, as: pick([undefined, `c${state.index}`]) }),
  ];
}

/** A request that mostly fits the state. Undefined when the drawn one has no object. */
export function randomRequest(lab: Lab, state: ClusterState, random: Random): TestRequest | undefined {
  const subjects = drawSubjects(state, random);
  const { pick, fresh, newSet, declared } = subjects;
  const often = frequentRequests(subjects, random);
  const others = [
    http('POST', 'sets', { name: newSet, template: specOf(), replicas: 2 }),
    http('POST', 'collections/shop.app/apply', { objects: declared, prune: true, take: true }),
    deleteBackup(lab, fresh),
    ...vmRequests(subjects, random),
    http('POST', 'volumes', { name: `${projectOf(fresh)}.spare`, sizeMib: 32, host: 'n1' }),
    ...setRequests(subjects),
    ...dataRequests(subjects, state),
  ];
  return pick([...often, ...often, ...others].filter((one) => typeof one === 'object'));
}
