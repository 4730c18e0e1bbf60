/**
 * `__check-flake`: the builder of a flake's check. nix/cluster/check.nix passes it the evaluated options on standard
 * input. It reads them as `apply` does, and also runs those validations of a plan that need no cluster.
 */
import { text } from 'node:stream/consumers';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { parseJson } from '@n3x/core/base/json';
import { findImpossible } from '@n3x/core/guest/hypervisor-limits';
import { catalogueProblem } from '@n3x/core/model/image/image-catalogue';
import { specImages } from '@n3x/core/model/image/image-uses';
import { emulationProblem } from '@n3x/core/model/placement/emulation';
import { chainTo, cycleText, predecessorNames } from '@n3x/core/model/start-order/start-order';
import { timeZoneProblem } from '@n3x/core/model/time-zones';
import { damagedKeys } from '@n3x/core/model/user/damaged-keys';
import { bootProblem } from '@n3x/core/model/vm/boot-rules';
import { forwardProblem, maxLossProblem, unknownVolumeText } from '@n3x/core/model/vm/spec-rules';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { hasOwnCode } from '@n3x/core/model/volume/vm-data';
import type { Terminal } from '../../../terminal/terminal.ts';
import { type ClusterContents, type Collection, guestSpec, readCollections } from './collections.ts';
import { withOptionNames } from './option-types.ts';
import { flakeGroups, type Group } from './options.ts';
import { invalidFlake } from './programs.ts';

/**
 * A placeholder for the flake's own reference. A check cannot know the address of its repository, and any valid
 * reference will do.
 */
const REFERENCES = { self: 'flake:self' };

/**
 * Returns the first reason why any cluster would refuse this guest. `settings` are its volume settings, by volume name.
 */
function guestProblem(name: string, spec: VmSpec, settings: object = {}): string | undefined {
  const { source } = spec;
  const volumes = source.kind === 'inline' ? source.volumes.map((one) => one.name) : [];
  // Nix code of the user's own may declare further volumes, so no name counts as unknown then.
  const unknownVolume = hasOwnCode(spec) ? undefined : Object.keys(settings).find((one) => !volumes.includes(one));
  return [
    ...findImpossible(spec),
    ...damagedKeys(spec, undefined).map(({ message }) => message),
    ...specImages(spec).map(({ ref }) => catalogueProblem(ref)),
    emulationProblem(spec),
    maxLossProblem(name, spec),
    forwardProblem(name, spec)?.message,
    source.kind === 'inline' ? bootProblem(source) : undefined,
    unknownVolume && unknownVolumeText(spec, unknownVolume),
  ].find((problem) => problem !== undefined);
}

function problemOf(object: Declaration): string | undefined {
  if (object.kind === 'vm') return guestProblem(object.name, object.spec, object.volumes);
  if (object.kind === 'vmset') return guestProblem(object.name, object.template);
  if (object.kind === 'backupschedule') return timeZoneProblem(object.timeZone);
  return object.kind === 'image' && object.source.type === 'catalogue'
    ? catalogueProblem(object.source.entry)
    : undefined;
}

/** Throws if guests depend on each other in a cycle, so that each must start after another. */
function refuseCycles(groups: readonly Group[], collections: readonly Collection[]): void {
  const options = groups.flatMap((group) => (group.kind === 'vm' ? group.options : []));
  const all = collections.flatMap(({ objects }) => objects);
  const specs = new Map(all.flatMap((one) => [guestSpec(one) ?? []].flat().map((spec) => [one.name, spec] as const)));
  const predecessorsOf = (name: string) =>
    [specs.get(name) ?? []].flat().flatMap((spec) => predecessorNames(name, spec));
  for (const { objects, places } of collections) {
    for (const { kind, name } of objects.filter(guestSpec)) {
      const cycle = chainTo(predecessorsOf(name), (one) => one === name, predecessorsOf);
      if (cycle !== undefined)
        throw invalidFlake(`${places.get(`${kind} ${name}`)}: ${withOptionNames(cycleText(name, cycle), options)}`);
    }
  }
}

/** The collections of an evaluated output `n3x`. Rejects with `FlakeError` if no cluster would take them. */
export async function checkedCollections(
  groups: readonly Group[],
  content: unknown,
  known: ClusterContents = { existing: [], imageBytes: {} },
): Promise<Collection[]> {
  const source = { here: REFERENCES, there: REFERENCES };
  const present = { ...known, problemOf };
  const { collections = [] } = await readCollections({ evaluate: async () => content }, groups, source, present);
  refuseCycles(groups, collections);
  return collections;
}

/** Checks the content on standard input. */
export async function check(terminal: Terminal): Promise<void> {
  await checkedCollections(flakeGroups(terminal), parseJson(await text(terminal.stdin)));
}
