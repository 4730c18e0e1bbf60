/**
 * Finds the sources (flakes) that a VM needs, and the versions of them that its own builds have pinned. A pin is a
 * flake reference with the exact version that it resolved to.
 */
import { type KnownBuild, type Pin, SOURCE_ROLES } from './built.ts';
import { buildGeneration, type Vm, type VmSpec } from './vm.ts';

/**
 * A source that a spec needs. It has a `role` (nixpkgs or microvm) if it is a default source, or a `ref` if the spec
 * names the flake.
 */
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
  const { source } = spec;
  return source.kind === 'flake' && source.prebuilt === undefined ? [{ ref: source.ref }] : needsOfSpec(spec);
}

/** Returns the first pin that matches a need: by its role, or by its reference if the need has no role. */
export function pinFor({ role, ref }: Need, pins: readonly Pin[]): Pin | undefined {
  return pins.find((pin) => pin.role === role && (role !== undefined || pin.ref === ref));
}

/** Returns the first matching pin for each need of a spec. A need without a pin is skipped. */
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

/**
 * Returns the build that a past rollback restored, if that rollback is newer than the last build that the host has
 * reported.
 */
function restoredBuild({ revisions, status }: Vm): KnownBuild | undefined {
  return revisions?.findLast(({ generation, built }) => built && generation > (status.built?.generation ?? 0))?.built;
}

/**
 * Returns the pins that the VM's next build must keep. Undefined for a new VM that is not a clone, and after a request
 * to rebuild.
 */
export function pinsToKeep(vm: Vm): readonly Pin[] | undefined {
  const built = latestBuild(vm);
  // Without a build, only a clone has pins: those of its source VM.
  if (built === undefined) return vm.revision?.rebuilds === undefined ? vm.clonedFrom?.pins : undefined;
  // The counts differ if a rebuild was requested after this build.
  if (built.rebuilds !== (vm.revision?.rebuilds ?? 0)) return undefined;
  const past = vm.revisions?.find((one) => one.built?.generation === built.generation);
  return withRoles(built.pins, past?.spec ?? vm.spec);
}

/**
 * Adds roles to pins that an early release stored without any. Pins whose references the spec does not name belong to
 * its default sources, in order. If there is only one such pin, both roles get it.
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
