/** Plans a restore into an existing VM: its host, and what the backup does not bring back. */
import { firstFew } from '../../base/first-few.ts';
import type { Manifest } from '../../model/backup-job.ts';
import { type Host, hostCapacity } from '../../model/host.ts';
import { bootOf, type Vm, vmVolumes } from '../../model/vm.ts';
import { type Misfit, misfits } from '../placement/fit.ts';
import { explainMisfit } from '../placement/fit-text.ts';
import type { ClusterState } from '../state/state.ts';
import { buildCauses } from '../vm/spec-changes.ts';
import { inPlaceProblem } from './in-place.ts';

/** Most fields that a note names. */
const FIELDS_NAMED = 4;

/** Why a VM without a host could not start on this one, once its data is there. */
function againstStart(state: ClusterState, vm: Vm, host: Host): Misfit[] {
  return vm.assignment === null ? misfits(vm, host, state.indexes).filter(({ rule }) => rule !== 'data') : [];
}

/** The VM's own host. For a VM without one, a host that can run it and has the most free memory. */
export function inPlaceHost(state: ClusterState, vm: Vm, { volumes }: Manifest): Host | undefined {
  if (vm.assignment !== null) return state.host(vm.assignment.hostId);
  const options = [...state.hosts()].map((host) => ({
    host,
    cannot: Number(!host.reachable) * 2 + Number(inPlaceProblem(state, vm, volumes, host) !== undefined),
    against: againstStart(state, vm, host).length,
    freeMib: hostCapacity(host).memoryMib - state.load(host.id).memoryMib,
  }));
  return options.sort((a, b) => a.cannot - b.cannot || a.against - b.against || b.freeMib - a.freeMib)[0]?.host;
}

function* volumeNotes(vm: Vm, manifest: Manifest): Generator<string> {
  const has = vmVolumes(vm).map(({ name }) => name);
  const saved = manifest.volumes.map(({ name }) => name);
  const newer = has.filter((name) => !saved.includes(name));
  if (newer.length > 0) yield `the backup lacks ${newer.join(', ')}, so ${vm.name} keeps its present data there`;
  const detached = saved.filter((name) => !has.includes(name));
  if (detached.length > 0)
    yield `${vm.name} no longer has ${detached.join(', ')}, so that data comes back without a VM: \`n3xctl volume list\` shows it`;
}

/** How the VM will differ from the VM in the backup. */
export function* inPlaceNotes(state: ClusterState, vm: Vm, manifest: Manifest, host: Host): Generator<string> {
  const { name, spec, stateVersion } = vm;
  yield* volumeNotes(vm, manifest);
  const changed = buildCauses(manifest.spec, spec).filter((field) => field !== 'source.volumes');
  if (changed.length > 0)
    yield `only the data goes back: ${name} keeps its present ${firstFew(changed, FIELDS_NAMED)}, unlike in the backup`;
  const instanceOf = ({ identity, uid }: Vm | Manifest) => identity?.instanceId ?? uid;
  if (bootOf(spec.source)?.cloudInit === true && instanceOf(vm) !== instanceOf(manifest))
    yield `the backup is of an earlier VM ${name}, so cloud-init replaces the host keys, and runs the user-data again`;
  if (stateVersion !== undefined && stateVersion !== (manifest.stateVersion ?? stateVersion))
    yield `the data has the stateVersion ${manifest.stateVersion}, but ${name} keeps ${stateVersion}`;
  const against = againstStart(state, vm, host);
  if (against.length > 0)
    yield `${name} cannot start yet, because ${host.name} ${against.map(explainMisfit).join(' and ')}`;
}
