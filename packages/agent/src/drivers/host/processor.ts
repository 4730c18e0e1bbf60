/**
 * Finds the CPU models and features that this host can offer a guest (qemu-cpu-models(7), and `query-cpu-definitions`
 * in qemu-qmp-ref(7)).
 */

import { parseJson } from '@n3x/core/base/json';
import { EMULATED, type Processor, processorSchema } from '@n3x/core/model/move/live';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS, KERNEL_FLAGS, namesIn } from '@n3x/core/model/placement/cpu-names';
import { z } from 'zod';
import { readFile } from '../../base/disk.ts';
import { type Exec, exec } from '../../base/exec.ts';

/**
 * CPU models by vendor, the best first. Hosts must agree on the order. Each name has a version, so that it means the
 * same in every QEMU.
 */
const MODELS: Readonly<Record<string, readonly string[]>> = {
  GenuineIntel: [
    ...['Icelake-Server-v2', 'Cascadelake-Server-v3', 'Skylake-Server-v3', 'Skylake-Client-v3', 'Broadwell-v4'],
    ...['Haswell-v4', 'IvyBridge-v2', 'SandyBridge-v2', 'Westmere-v2', 'Westmere-v1', 'Nehalem-v2', 'Nehalem-v1'],
  ],
  AuthenticAMD: ['EPYC-Milan-v1', 'EPYC-Rome-v1', 'EPYC-v2', 'EPYC-v1'],
};

/** CPU flags that QEMU's manual advises for every model. Without the last one, a microVM may have no timer. */
const ADVISED_FLAGS = [
  'pcid',
  'spec-ctrl',
  'stibp',
  'ssbd',
  'md-clear',
  'ibpb',
  'amd-ssbd',
  'virt-ssbd',
  'tsc-deadline',
];

const REQUESTS = [
  { execute: 'qmp_capabilities' },
  { id: 'models', execute: 'query-cpu-definitions' },
  { id: 'features', execute: 'query-cpu-model-expansion', arguments: { type: 'static', model: { name: 'max' } } },
  {
    id: 'hyperV',
    execute: 'query-cpu-model-expansion',
    // `hv-passthrough` enables every Hyper-V enlightenment that both KVM and QEMU support. Without KVM, the request
    // fails.
    arguments: { type: 'full', model: { name: 'host', props: { 'hv-passthrough': true } } },
  },
  { execute: 'quit' },
];
/**
 * Runs the QEMU `$0` with the accelerator `$1`, and sends it the requests `$2`. It keeps QEMU's stdin open until QEMU
 * exits, because QEMU drops the requests of a client whose input has ended.
 */
const SCRIPT = '{ echo "$2"; while echo; do sleep 0.1; done; } | "$0" -M none -accel "$1" -display none -qmp stdio';

const answerSchema = z.object({ id: z.string(), return: z.unknown().optional() });
const expansionSchema = z.object({ model: z.object({ props: z.record(z.string(), z.unknown()) }) });
const modelsSchema = z.array(z.object({ name: z.string(), 'unavailable-features': z.array(z.string()).optional() }));

function enabledProperties(expansion: unknown): string[] {
  const props = expansionSchema.safeParse(expansion).data?.model.props ?? {};
  return Object.keys(props).filter((name) => props[name] === true);
}

/** Adds what the host's QEMU can give a guest to the result of {@link readProcessor}. Rejects if it does not answer. */
export async function askProcessor(fromCpuinfo: Processor, qemu: string, run: Exec = exec): Promise<Processor> {
  const accelerator = fromCpuinfo.id === EMULATED ? 'tcg' : 'kvm';
  const input = REQUESTS.map((request) => JSON.stringify(request)).join('');
  const { stdout } = await run(['/bin/sh', '-c', SCRIPT, qemu, accelerator, input], { timeoutMs: 30_000 });
  const lines = stdout.split('\n').flatMap((line) => answerSchema.safeParse(parseJson(line)).data ?? []);
  const answers = new Map(lines.map((line) => [line.id, line.return]));
  const features = enabledProperties(answers.get('features'));
  if (features.length === 0 || !answers.has('hyperV')) throw new Error('QEMU does not describe the processor');
  const usableModels = modelsSchema
    .parse(answers.get('models'))
    .filter((model) => model['unavailable-features']?.length === 0 && !['base', 'host', 'max'].includes(model.name))
    .map(({ name }) => name);
  // `hv-spinlocks` is always available: it is a number and not a flag, and needs no support from KVM.
  const hyperV = ['hv-spinlocks', ...enabledProperties(answers.get('hyperV'))];
  return processorSchema.parse({
    id: fromCpuinfo.id,
    /** The id begins with the vendor. */
    models: (MODELS[fromCpuinfo.id.split('-')[0] ?? ''] ?? []).filter((model) => usableModels.includes(model)),
    features: CPU_FEATURES.pack(features),
    allModels: CPU_MODELS.pack(usableModels),
    ...(accelerator === 'kvm' && {
      flags: ADVISED_FLAGS.filter((flag) => features.includes(flag)),
      hyperV: ENLIGHTENMENTS.pack(ENLIGHTENMENTS.names.filter((flag) => hyperV.includes(flag))),
    }),
  });
}

/** Reads the processor's id and flags from /proc/cpuinfo. Returns undefined on architectures other than x86_64. */
export async function readProcessor(hasKvm: boolean): Promise<Processor | undefined> {
  if (process.arch !== 'x64') return undefined;
  if (!hasKvm) return { id: EMULATED, models: [] };
  const text = await readFile('/proc/cpuinfo', 'utf8');
  const field = (name: string): string =>
    new RegExp(`^${name}\\s*: +([A-Za-z0-9]{1,14})`, 'm').exec(text)?.[1] ?? 'unknown';
  const flags = namesIn(/^flags\s*:(.*)$/m.exec(text)?.[1]?.replaceAll('_', '-') ?? '');
  return {
    id: ['vendor_id', 'cpu family', 'model', 'stepping'].map(field).join('-'),
    models: [],
    kernelFlags: CPU_FEATURES.pack(KERNEL_FLAGS.filter((flag) => flags.includes(flag))),
  };
}
