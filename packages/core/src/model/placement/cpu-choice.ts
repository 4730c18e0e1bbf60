/** The CPU that a user chooses for a VM, as `MODEL[,+FLAG,-FLAG,NAME=VALUE]`, and which hosts can give it. */

import type { QemuProblem } from '../host/qemu.ts';
import type { Processor } from '../move/live.ts';
import { isEnlightenment, withPrerequisites } from '../vm/hyper-v.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS, namesIn, someNames } from './cpu-names.ts';

/** The CPU model that gives a guest all features of its host. */
export const HOST_MODEL = 'host';
/** The model that every host has. */
export const PLAIN_MODEL = 'qemu64-v1';

const V2 = namesIn('popcnt sse4.1 sse4.2 ssse3');
const V3 = [...V2, ...namesIn('aes abm avx avx2 bmi1 bmi2 f16c fma movbe xsave')];
/** The levels of the x86-64 psABI, as features beyond {@link PLAIN_MODEL}. As in Proxmox, the higher ones have AES. */
export const CPU_LEVELS: ReadonlyMap<string, readonly string[]> = new Map([
  ['x86-64-v2', V2],
  ['x86-64-v2-AES', [...V2, 'aes']],
  ['x86-64-v3', V3],
  ['x86-64-v4', [...V3, ...namesIn('avx512f avx512bw avx512cd avx512dq avx512vl')]],
]);

/** Control-flow enforcement, which QEMU passes on since 11.0. With it, Windows may hang once it starts Hyper-V. */
export const CET = ['cet-ibt', 'cet-ss'];

/** The properties with a value that a user may set. */
export const CPU_SETTING = /^(?:level=[1-9]\d?|kvm=off|hv-vendor-id=[A-Za-z0-9]{1,12})$/;
/** Maximum number of parts after the model. */
export const CPU_PARTS_MAX = 32;

/** The parts of a choice. */
export interface CpuChoice {
  readonly model: string;
  /** The flags to turn on and off, without their signs. */
  readonly on: readonly string[];
  readonly off: readonly string[];
  /** The parts with a value, such as `kvm=off`. */
  readonly settings: readonly string[];
  /** Parts that are none of these. */
  readonly malformed: readonly string[];
}

/** Splits a choice. It also takes the spellings of Linux and libvirt, such as `sse4_2` and `hv_time`. */
export function parseCpu(text: string): CpuChoice {
  const [model = '', ...rest] = text.split(',');
  const parts = rest.map((part) => part.replace('sse4_', 'sse4.').replaceAll('_', '-'));
  const flags = parts.filter((part) => /^[+-]?[a-z0-9][a-z0-9.-]{0,47}$/.test(part));
  const settings = parts.filter((part) => CPU_SETTING.test(part));
  return {
    model,
    on: flags.filter((flag) => !flag.startsWith('-')).map((flag) => flag.replace('+', '')),
    off: flags.filter((flag) => flag.startsWith('-')).map((flag) => flag.slice(1)),
    settings,
    malformed: parts.filter((part) => !flags.includes(part) && !settings.includes(part)),
  };
}

/**
 * The features and enlightenments (Hyper-V interfaces for Windows guests) that a choice needs beyond those of its QEMU
 * model.
 */
export function neededFlags({ model, on, off }: CpuChoice): string[] {
  const all = new Set([...(CPU_LEVELS.get(model) ?? []), ...on.flatMap(withPrerequisites)]);
  return [...all].filter((flag) => !off.includes(flag));
}

/** Whether a host can give a guest this feature or enlightenment. */
export function offersFlag({ features, hyperV }: Processor, flag: string): boolean {
  return (isEnlightenment(flag) ? ENLIGHTENMENTS.unpack(hyperV) : CPU_FEATURES.unpack(features)).has(flag);
}

/**
 * Returns what a host lacks for a VM with this `cpu`. Undefined if it lacks nothing, or the VM has not chosen a CPU.
 */
export function cpuProblem(processor: Processor | undefined, cpu: string | undefined): QemuProblem | undefined {
  if (cpu === undefined) return undefined;
  if (processor?.features === undefined) {
    return { lacks: 'QEMU on x86_64, which --cpu needs', wayOut: 'use --cpu default, or set services.n3x.qemu.enable' };
  }
  const choice = parseCpu(cpu);
  const { model } = choice;
  const wayOut = 'use --cpu default, or a CPU that `n3xctl host show` lists';
  if (model !== HOST_MODEL && !CPU_LEVELS.has(model) && !CPU_MODELS.unpack(processor.allModels).has(model)) {
    return { lacks: `the CPU model ${model}`, wayOut };
  }
  const missing = neededFlags(choice).filter((flag) => !offersFlag(processor, flag));
  return missing.length === 0 ? undefined : { lacks: flagsText(missing), wayOut };
}

/** Formats CPU flags for a message, like `the CPU flags avx, avx2`. */
export function flagsText(flags: readonly string[]): string {
  return `the CPU flag${flags.length > 1 ? 's' : ''} ${someNames(flags)}`;
}
