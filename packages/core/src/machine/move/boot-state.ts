/** Chooses the CPU on which a guest boots: its user's, or the best one with which it can migrate live. */

import { hostLabels } from '../../model/host/host.ts';
import { type BootState, EMULATED, type Processor } from '../../model/move/live.ts';
import {
  CET,
  CPU_LEVELS,
  type CpuChoice,
  cpuProblem,
  HOST_MODEL,
  neededFlags,
  offersFlag,
  PLAIN_MODEL,
  parseCpu,
} from '../../model/placement/cpu-choice.ts';
import { isNameable, wholeOf } from '../../model/placement/cpu-features.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS } from '../../model/placement/cpu-names.ts';
import { hardwareOf } from '../../model/vm/hardware-revision.ts';
import { BASIC_HYPER_V, furtherHyperV, isEnlightenment, withNeeds } from '../../model/vm/hyper-v.ts';
import { bootOf, type Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { isMovable, vendorOf } from './obstacles.ts';

/** Features that need more of the host than a model gives: its counters, topology, tiles, enclaves or virtualization. */
const ONLY_WITH_HOST =
  /^(?:vmx|svm|sgx.*|ds|dtes64|pdcm|arch-lbr|intel-pt.*|perf.*|full-width-write|lmce|ht|cmp-legacy|topoext|avx10.*|amx-.*|xfd|cet-.*)$/;
/** A chosen model gets these where hosts have them. Without the first one, a microVM may have no timer. */
const WITH_ANY_MODEL = ['tsc-deadline', 'kvm-pv-unhalt'];

/** A model of QEMU with further features. Without a model: the host's processor, with only these features. */
interface Cpu {
  readonly model?: string;
  readonly features: readonly string[];
}

/** Some systems do not boot without it. So a weaker host never takes it from the guests of others. */
function hasAvx2(processor: Processor): boolean {
  return offersFlag(processor, 'avx2') || processor.models.includes('Haswell-v4');
}

/** The processors to which a guest should be able to move, each kind once. */
function peersOf(state: ClusterState, vm: Vm, own: Processor): Processor[] {
  const { placement, cpu } = vm.spec;
  if (placement.host !== undefined || !isMovable(state, vm)) return [];
  const labels = Object.entries(placement.requireLabels);
  const kinds = new Map<string, Processor>();
  for (const host of state.hosts()) {
    const processor = host.facts?.processor;
    if (processor === undefined || vendorOf(processor.id) !== vendorOf(own.id)) continue;
    if (labels.every(([key, value]) => hostLabels(host)[key] === value))
      kinds.set(JSON.stringify(processor), processor);
  }
  return [...kinds.values()].filter((peer) =>
    cpu === undefined ? hasAvx2(peer) || !hasAvx2(own) : cpuProblem(peer, cpu) === undefined,
  );
}

function sharedModel(own: Processor, peers: readonly Processor[]): string | undefined {
  return own.models.find((model) => peers.every(({ models }) => models.includes(model)));
}

/** Before command format 7, hosts know only each other's models. */
function byModels(own: Processor, peers: readonly Processor[]): BootState {
  const others = peers.filter(({ id, models }) => id !== own.id && models.length > 0);
  const cpu = others.length === 0 ? undefined : sharedModel(own, others);
  const flags = (own.flags ?? []).filter((flag) => others.every((other) => other.flags?.includes(flag)));
  return { processor: own.id, ...(cpu !== undefined && { cpu, flags }) };
}

function sharedFeatures(own: Processor, peers: readonly Processor[]): string[] {
  return [...CPU_FEATURES.unpack(own.features)].filter((flag) => peers.every((peer) => offersFlag(peer, flag)));
}

function sharedCpu({ spec }: Vm, own: Processor, peers: readonly Processor[]): Cpu {
  const shared = sharedFeatures(own, peers);
  const hidden = [...CPU_FEATURES.unpack(own.features)].filter((flag) => !shared.includes(flag));
  const isOneType = peers.every(({ id }) => id === own.id);
  if (isOneType && hidden.every((flag) => isNameable(flag, spec))) return { features: shared };
  return {
    model: sharedModel(own, peers) ?? PLAIN_MODEL,
    features: shared.filter((flag) => isNameable(flag, spec) && !ONLY_WITH_HOST.test(wholeOf(flag))),
  };
}

function chosenCpu({ spec }: Vm, choice: CpuChoice, own: Processor, peers: readonly Processor[]): Cpu {
  const { model } = choice;
  if (model === HOST_MODEL) return { features: [...CPU_FEATURES.unpack(own.features)] };
  const needed = neededFlags(choice).filter((flag) => !isEnlightenment(flag));
  const further = sharedFeatures(own, peers).filter(
    (flag) => WITH_ANY_MODEL.includes(flag) || (needed.includes(wholeOf(flag)) && isNameable(flag, spec)),
  );
  // The meaning of a name without a version depends on the machine type.
  const exact = CPU_MODELS.unpack(own.allModels).has(`${model}-v1`) ? `${model}-v1` : model;
  return { model: CPU_LEVELS.has(model) ? PLAIN_MODEL : exact, features: [...needed, ...further] };
}

function isWindows({ spec }: Vm): boolean {
  return bootOf(spec.source)?.os === 'windows';
}

/** Undefined if the guest keeps the enlightenments of its runner. */
function hyperVOf(vm: Vm, { on, off }: CpuChoice, features: readonly string[], hosts: readonly Processor[]) {
  const further = isWindows(vm) && hardwareOf(vm) >= 2 ? furtherHyperV(new Set(features)) : [];
  const offered = further.filter((flag) =>
    withNeeds(flag).every((one) => hosts.every((host) => offersFlag(host, one))),
  );
  if (offered.length === 0 && ![...on, ...off].some(isEnlightenment)) return undefined;
  const all = [...(isWindows(vm) ? BASIC_HYPER_V : []), ...offered, ...on.filter(isEnlightenment).flatMap(withNeeds)];
  return ENLIGHTENMENTS.pack(all.filter((flag) => !withNeeds(flag).some((one) => off.includes(one))));
}

/** What a guest boots on at a host with the processor `own`, which must have what its spec asks for. */
export function bootStateOn(state: ClusterState, vm: Vm, own: Processor): BootState {
  const { cpu, source } = vm.spec;
  // Without KVM, the runner of a guest from Nix has its own model.
  if (own.id === EMULATED && cpu === undefined && bootOf(source) === undefined) return { processor: own.id };
  const all = peersOf(state, vm, own);
  if (own.features === undefined) return byModels(own, all);
  const peers = all.filter(({ features }) => features !== undefined);
  const choice = parseCpu(cpu ?? HOST_MODEL);
  const { model, features } = cpu === undefined ? sharedCpu(vm, own, peers) : chosenCpu(vm, choice, own, peers);
  const harmful = isWindows(vm) && hardwareOf(vm) >= 2 ? CET.filter((flag) => !choice.on.includes(flag)) : [];
  const without = [...harmful, ...choice.off.filter((flag) => !isEnlightenment(flag))];
  const kept = features.filter((flag) => !without.includes(flag) && !without.includes(wholeOf(flag)));
  const hyperV = own.id === EMULATED ? undefined : hyperVOf(vm, choice, kept, [own, ...peers]);
  return {
    processor: own.id,
    ...(model !== undefined && { cpu: model }),
    features: CPU_FEATURES.pack(kept),
    ...(hyperV !== undefined && { hyperV }),
    ...(without.length > 0 && { without: CPU_FEATURES.pack(without) }),
  };
}
