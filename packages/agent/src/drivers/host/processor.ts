/** What the processor of this host can give a guest (qemu-cpu-models(7), and `query-cpu-definitions` in qemu-qmp-ref(7)). */

import { parseJson } from '@n3x/core/base/json';
import { EMULATED, type Processor } from '@n3x/core/model/live';
import { z } from 'zod';
import { readFile } from '../../base/disk.ts';
import { type Exec, exec } from '../../base/exec.ts';

/** The best first. Hosts must agree on the order. Each name has a version, so that no other QEMU changes its meaning. */
const MODELS: Readonly<Record<string, readonly string[]>> = {
  GenuineIntel: [
    ...['Icelake-Server-v2', 'Cascadelake-Server-v3', 'Skylake-Server-v3', 'Skylake-Client-v3', 'Broadwell-v4'],
    ...['Haswell-v4', 'IvyBridge-v2', 'SandyBridge-v2', 'Westmere-v2', 'Westmere-v1', 'Nehalem-v2', 'Nehalem-v1'],
  ],
  AuthenticAMD: ['EPYC-Milan-v1', 'EPYC-Rome-v1', 'EPYC-v2', 'EPYC-v1'],
};

/** The manual advises these for every model. Without the last one, a microVM may have no timer. */
const FLAGS = ['pcid', 'spec-ctrl', 'stibp', 'ssbd', 'md-clear', 'ibpb', 'amd-ssbd', 'virt-ssbd', 'tsc-deadline'];

const expansionSchema = z.object({
  return: z.object({ model: z.object({ props: z.record(z.string(), z.unknown()) }) }),
});
const answerSchema = z.object({
  return: z.array(z.object({ name: z.string(), 'unavailable-features': z.array(z.string()).optional() })),
});

/** A vendor's models that lack no feature here, and the flags that it has. Empty if QEMU does not answer. */
export async function usableModels(
  qemu: string,
  accelerator: 'kvm' | 'tcg',
  vendor: string,
  run: Exec = exec,
): Promise<Omit<Processor, 'id'>> {
  const requests = [
    { execute: 'qmp_capabilities' },
    { execute: 'query-cpu-definitions' },
    { execute: 'query-cpu-model-expansion', arguments: { type: 'static', model: { name: 'max' } } },
    { execute: 'quit' },
  ].map((request) => JSON.stringify(request));
  // QEMU drops the requests of a client whose input has ended, so that stays open for as long as QEMU reads it.
  const script = '{ echo "$2"; while echo; do sleep 0.1; done; } | "$0" -M none -accel "$1" -display none -qmp stdio';
  const options = { timeoutMs: 30_000, keepBytes: 1_048_576 };
  const { stdout } = await run(['sh', '-c', script, qemu, accelerator, requests.join('')], options);
  const all = stdout.split('\n').flatMap((line) => answerSchema.safeParse(parseJson(line)).data?.return ?? []);
  const [best] = stdout
    .split('\n')
    .flatMap((line) => expansionSchema.safeParse(parseJson(line)).data?.return.model ?? []);
  const models = (MODELS[vendor] ?? []).filter((model) =>
    all.some((one) => one.name === model && one['unavailable-features']?.length === 0),
  );
  return { models, flags: FLAGS.filter((flag) => best?.props[flag] === true) };
}

/** Undefined on other architectures than x86_64. `qemu` is the host's own, if it has one. */
export async function findProcessor(hasKvm: boolean, qemu: string | undefined): Promise<Processor | undefined> {
  if (process.arch !== 'x64') return undefined;
  if (!hasKvm) return { id: EMULATED, models: [] };
  const text = await readFile('/proc/cpuinfo', 'utf8');
  const field = (name: string): string =>
    new RegExp(`^${name}\\s*: +([A-Za-z0-9]{1,14})`, 'm').exec(text)?.[1] ?? 'unknown';
  const id = ['vendor_id', 'cpu family', 'model', 'stepping'].map(field).join('-');
  return { id, ...(qemu === undefined ? { models: [] } : await usableModels(qemu, 'kvm', field('vendor_id'))) };
}
