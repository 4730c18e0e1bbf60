/**
 * Scopes labels to their project. Affinity, anti-affinity and limits only see labels of VMs in the same project, so two
 * projects that both use `app=web` do not affect each other.
 */

import type { Labels } from '../../model/names.ts';
import { type LabelPair, labelPairs } from '../../model/placement/placement.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm/vm-name.ts';

type Labelled = Pick<Vm, 'name' | 'spec'>;

/**
 * A label as it is counted, with its project: `shop:app=web`. In the project `default` it is just the label. Keys have
 * no colon.
 */
export function inProject({ name }: Pick<Vm, 'name'>, pair: LabelPair): LabelPair {
  const project = projectOf(name);
  return project === DEFAULT_PROJECT ? pair : `${project}:${pair}`;
}

/** A cache of one entry, because most labels are asked for several times in a row. */
let cached: { readonly labels: Labels; readonly project: string; readonly pairs: readonly LabelPair[] } | undefined;

/** The labels of a VM as they are counted. */
export function pairsInProject({ name, spec }: Labelled): readonly LabelPair[] {
  const project = projectOf(name);
  if (project === DEFAULT_PROJECT) return labelPairs(spec.labels);
  if (cached?.labels !== spec.labels || cached.project !== project) {
    const pairs = labelPairs(spec.labels).map((pair) => `${project}:${pair}`);
    cached = { labels: spec.labels, project, pairs };
  }
  return cached.pairs;
}
