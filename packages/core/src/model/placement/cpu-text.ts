/** Formats a host's processor for display. n3xctl uses this, so it loads no schemas. */

import type { Processor } from '../move/live.ts';
import { missingHyperV } from '../vm/hyper-v.ts';
import { CPU_LEVELS, cpuProblem, HOST_MODEL } from './cpu-choice.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS } from './cpu-names.ts';

/** Returns the newest version of each CPU model that the processor offers. */
function modelNames({ allModels }: Processor): string[] {
  const versions = [...CPU_MODELS.unpack(allModels)].filter((name) => /-v\d+$/.test(name)).sort();
  // The key is the name without its version number, so a later version replaces an earlier one.
  return [...new Map(versions.map((name) => [name.replace(/\d+$/, ''), name])).values()];
}

/** The lines about what a host can give its guests. */
export function processorFields(processor: Processor | undefined): (readonly [string, string])[] {
  if (processor === undefined) return [];
  const { id, features, hyperV } = processor;
  if (features === undefined) return [['Processor', id]];
  const levels = [...CPU_LEVELS.keys()].filter((level) => cpuProblem(processor, level) === undefined);
  // Intel's virtualization has about 80 sub-features, which are left out.
  const flags = [...CPU_FEATURES.unpack(features)].filter((flag) => !flag.startsWith('vmx-'));
  const missing = missingHyperV(processor);
  return [
    ['Processor', missing.length === 0 ? id : `${id}; Windows runs without ${missing.join(', ')}`],
    ['CPU models', [HOST_MODEL, ...levels, ...modelNames(processor)].join(', ')],
    ['CPU flags', [...flags, ...ENLIGHTENMENTS.unpack(hyperV)].join(' ')],
  ];
}
