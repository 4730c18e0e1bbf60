/**
 * Chooses the virtual CPU that a guest boots with: the CPU in its spec, or else the best CPU that still lets it migrate
 * live. Enlightenments are the Hyper-V features that QEMU offers to a guest.
 */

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
import { isNameable, parentFeature } from '../../model/placement/cpu-features.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS } from '../../model/placement/cpu-names.ts';
import { hardwareOf } from '../../model/vm/hardware-revision.ts';
import { additionalHyperV, BASIC_HYPER_V, isEnlightenment, withPrerequisites } from '../../model/vm/hyper-v.ts';
import { bootOf, type Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { isMovable, vendorOf } from './obstacles.ts';

/**
 * CPU features that work only with the host's own processor, and not with a named model: performance counters,
 * topology, AMX tiles, enclaves and virtualisation.
 */
const ONLY_WITH_HOST =
  /^(?:vmx|svm|sgx.*|ds|dtes64|pdcm|arch-lbr|intel-pt.*|perf.*|full-width-write|lmce|ht|cmp-legacy|topoext|avx10.*|amx-.*|xfd|cet-.*)$/;
/**
 * Features that are added to a chosen model if the hosts have them. Without `tsc-deadline`, a microVM may have no
 * timer.
 */
const WITH_ANY_MODEL = ['tsc-deadline', 'kvm-pv-unhalt'];

/** A model of QEMU with further features. Without a model: the host's processor, with only these features. */
interface Cpu {
  readonly model?: string;
  readonly features: readonly string[];
}

/**
 * Whether a processor has AVX2. Some guest systems do not boot without it, so a host that lacks it never causes it to
 * be hidden from guests on other hosts.
 */
function hasAvx2(processor: Processor): boolean {
  return offersFlag(processor, 'avx2') || processor.models.includes('Haswell-v4');
}

/** The processors to which a guest should be able to move, each kind once. */
function targetProcessors(state: ClusterState, vm: Vm, own: Processor): Processor[] {
  const { placement, cpu } = vm.spec;
  if (placement.host !== undefined || !isMovable(vm)) return [];
  const labels = Object.entries(placement.requireLabels);
  const kinds = new Map<string, Processor>();
  for (const host of state.hosts()) {
    const processor = host.facts?.processor;
    if (processor === undefined || vendorOf(processor.id) !== vendorOf(own.id)) continue;
    if (labels.every(([key, value]) => hostLabels(host)[key] === value))
      kinds.set(JSON.stringify(processor), processor);
  }
  // A processor must be able to offer the CPU that the spec names. If it names none, a processor without AVX2 is
  // ignored where this host has AVX2.
  return [...kinds.values()].filter((peer) =>
    cpu === undefined ? hasAvx2(peer) || !hasAvx2(own) : cpuProblem(peer, cpu) === undefined,
  );
}

function sharedModel(own: Processor, peers: readonly Processor[]): string | undefined {
  return own.models.find((model) => peers.every(({ models }) => models.includes(model)));
}

/**
 * Chooses the boot state from CPU models alone. That is for a host that has not reported the features of its processor.
 */
function byModels(own: Processor, peers: readonly Processor[]): BootState {
  const others = peers.filter(({ id, models }) => id !== own.id && models.length > 0);
  const cpu = others.length === 0 ? undefined : sharedModel(own, others);
  const flags = (own.flags ?? []).filter((flag) => others.every((other) => other.flags?.includes(flag)));
  return { processor: own.id, ...(cpu !== undefined && { cpu, flags }) };
}

function sharedFeatures(own: Processor, peers: readonly Processor[]): string[] {
  return [...CPU_FEATURES.unpack(own.features)].filter((flag) => peers.every((peer) => offersFlag(peer, flag)));
}

/** Returns the best CPU that this host and all its peers can offer, for a VM whose spec names no CPU. */
function sharedCpu({ spec }: Vm, own: Processor, peers: readonly Processor[]): Cpu {
  const shared = sharedFeatures(own, peers);
  const hidden = [...CPU_FEATURES.unpack(own.features)].filter((flag) => !shared.includes(flag));
  const areAllSameType = peers.every(({ id }) => id === own.id);
  // The host's own processor can be used if all hosts have its type, and QEMU can be told to hide each feature that
  // some host lacks.
  if (areAllSameType && hidden.every((flag) => isNameable(flag, spec))) return { features: shared };
  return {
    model: sharedModel(own, peers) ?? PLAIN_MODEL,
    features: shared.filter((flag) => isNameable(flag, spec) && !ONLY_WITH_HOST.test(parentFeature(flag))),
  };
}

/** Returns the CPU for a VM whose spec names a CPU. */
function chosenCpu({ spec }: Vm, choice: CpuChoice, own: Processor, peers: readonly Processor[]): Cpu {
  const { model } = choice;
  if (model === HOST_MODEL) return { features: [...CPU_FEATURES.unpack(own.features)] };
  const needed = neededFlags(choice).filter((flag) => !isEnlightenment(flag));
  const further = sharedFeatures(own, peers).filter(
    (flag) => WITH_ANY_MODEL.includes(flag) || (needed.includes(parentFeature(flag)) && isNameable(flag, spec)),
  );
  // The meaning of a model's name without a version depends on the machine type, so use version 1 if there is one.
  const exact = CPU_MODELS.unpack(own.allModels).has(`${model}-v1`) ? `${model}-v1` : model;
  // A level such as x86-64-v2 is the plain model with further features.
  return { model: CPU_LEVELS.has(model) ? PLAIN_MODEL : exact, features: [...needed, ...further] };
}

function isWindows({ spec }: Vm): boolean {
  return bootOf(spec.source)?.os === 'windows';
}

/**
 * Returns the packed enlightenments of a guest, or undefined if it keeps those of its runner. `on` and `off` are the
 * flags that its spec turns on and off. From hardware revision 2 on, Windows gets further ones if all `hosts` offer
 * them.
 */
function hyperVOf(vm: Vm, { on, off }: CpuChoice, features: readonly string[], hosts: readonly Processor[]) {
  const further = isWindows(vm) && hardwareOf(vm) >= 2 ? additionalHyperV(new Set(features)) : [];
  const offered = further.filter((flag) =>
    withPrerequisites(flag).every((one) => hosts.every((host) => offersFlag(host, one))),
  );
  if (offered.length === 0 && ![...on, ...off].some(isEnlightenment)) return undefined;
  const all = [
    ...(isWindows(vm) ? BASIC_HYPER_V : []),
    ...offered,
    ...on.filter(isEnlightenment).flatMap(withPrerequisites),
  ];
  return ENLIGHTENMENTS.pack(all.filter((flag) => !withPrerequisites(flag).some((one) => off.includes(one))));
}

/**
 * Returns the CPU settings that a guest boots with on a host whose processor is `own`. That processor must have what
 * the spec asks for.
 */
export function bootStateOn(state: ClusterState, vm: Vm, own: Processor): BootState {
  const { cpu, source } = vm.spec;
  // Without KVM, the runner of a guest from Nix has its own model.
  if (own.id === EMULATED && cpu === undefined && bootOf(source) === undefined) return { processor: own.id };
  const all = targetProcessors(state, vm, own);
  if (own.features === undefined) return byModels(own, all);
  const peers = all.filter(({ features }) => features !== undefined);
  const choice = parseCpu(cpu ?? HOST_MODEL);
  const { model, features } = cpu === undefined ? sharedCpu(vm, own, peers) : chosenCpu(vm, choice, own, peers);
  // With control-flow enforcement (CET), Windows may hang once it starts Hyper-V. So hide that unless the spec asks for
  // it.
  const harmful = isWindows(vm) && hardwareOf(vm) >= 2 ? CET.filter((flag) => !choice.on.includes(flag)) : [];
  const without = [...harmful, ...choice.off.filter((flag) => !isEnlightenment(flag))];
  const kept = features.filter((flag) => !without.includes(flag) && !without.includes(parentFeature(flag)));
  const hyperV = own.id === EMULATED ? undefined : hyperVOf(vm, choice, kept, [own, ...peers]);
  return {
    processor: own.id,
    ...(model !== undefined && { cpu: model }),
    features: CPU_FEATURES.pack(kept),
    ...(hyperV !== undefined && { hyperV }),
    ...(without.length > 0 && { without: CPU_FEATURES.pack(without) }),
  };
}
