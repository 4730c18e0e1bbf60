/** Which sources a VM needs, and which versions of them its own builds have pinned. */
import { type KnownBuild, type Pin, SOURCE_ROLES } from './built.ts';
import { buildGeneration, type Vm, type VmSpec } from './vm.ts';

/** A source that a spec needs: a default one by its role, or one that the spec names. */
export type Need = Pick<Pin, 'role'> & { readonly ref?: string };

/**
 * Returns the sources that an inline spec needs, in the order of its pins. Empty for a flake source, and for an
 * image-based VM.
 */
export function needsOfSpec({ source }: VmSpec): Need[] {
  if (source.kind !== 'inline' || source.boot !== undefined) return [];
  const refs = [source.nixpkgs, source.microvm, ...source.modules.map((one) => ('ref' in one ? one.ref : undefined))];
  return [
    ...SOURCE_ROLES.filter((role) => source[role] === undefined).map((role) => ({ role })),
    ...[...new Set(refs)].flatMap((ref) => (ref === undefined ? [] : [{ ref }])),
  ];
}

/** Like {@link needsOfSpec}, but a user's own flake counts too. */
export function allNeeds(spec: VmSpec): Need[] {
  return spec.source.kind === 'flake' ? [{ ref: spec.source.ref }] : needsOfSpec(spec);
}

/** The first pin for a need. */
export function pinFor({ role, ref }: Need, pins: readonly Pin[]): Pin | undefined {
  return pins.find((pin) => pin.role === role && (role !== undefined || pin.ref === ref));
}

/** The first pin for each need of a spec, as far as there is one. */
export function pinsFor(spec: VmSpec, pins: readonly Pin[]): Pin[] {
  return allNeeds(spec).flatMap((need) => pinFor(need, pins) ?? []);
}

/** Whether a confined host waits for the leader to look up the sources of this VM. */
export function awaitsLookup(vm: Vm): boolean {
  return vm.lookup !== undefined && vm.lookup.pins === undefined && vm.lookup.generation === vm.generation;
}

/** Returns the VM's most relevant known build: the requested build if the log has it, or else the previous build. */
export function latestBuild(vm: Vm): KnownBuild | undefined {
  const { revision, status } = vm;
  return status.built?.generation === buildGeneration(vm)
    ? status.built
    : (revision?.built ?? restoredBuild(vm) ?? status.built);
}

/** The build of a rollback that was replaced before the host had reported it. */
function restoredBuild({ revisions, status }: Vm): KnownBuild | undefined {
  return revisions?.findLast(({ generation, built }) => built && generation > (status.built?.generation ?? 0))?.built;
}

/**
 * Returns the pins that the VM's next build must keep. Undefined for a new VM that is not a clone, and after a request
 * to rebuild.
 */
export function ownPins(vm: Vm): readonly Pin[] | undefined {
  const built = latestBuild(vm);
  if (built === undefined) return vm.revision?.rebuilds === undefined ? vm.clonedFrom?.pins : undefined;
  if (built.rebuilds !== (vm.revision?.rebuilds ?? 0)) return undefined;
  const past = vm.revisions?.find((one) => one.built?.generation === built.generation);
  return withRoles(built.pins, past?.spec ?? vm.spec);
}

/**
 * Adds roles to pins from before command format 6, which have none. Pins whose references the spec does not name belong
 * to its default sources, in order. A single such pin stands for both.
 */
function withRoles(pins: readonly Pin[], spec: VmSpec): readonly Pin[] {
  if (pins.some(({ role }) => role !== undefined)) return pins;
  const needs = needsOfSpec(spec);
  const unnamed = pins.filter((pin) => !needs.some(({ ref }) => ref === pin.ref));
  const roles = needs.flatMap(({ role }) => role ?? []);
  if (roles.length === 0) return pins;
  const defaults = roles.flatMap((role, at) => {
    const pin = unnamed[at] ?? unnamed[0];
    return pin === undefined ? [] : [{ ...pin, role }];
  });
  return [...defaults, ...pins.filter((pin) => !unnamed.includes(pin))];
}
