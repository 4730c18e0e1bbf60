import type { VmSpec } from './vm.ts';

/** All flake references of a spec, with their places in a request. */
export function flakeRefs({ source }: VmSpec): [path: string, ref: string][] {
  if (source.kind === 'flake') return [['spec.source.ref', source.ref]];
  const refs: [string, string][] = [];
  source.modules.forEach((module, position) => {
    if (module.kind === 'flake') refs.push([`spec.source.modules[${position}].ref`, module.ref]);
  });
  if (source.nixpkgs !== undefined) refs.push(['spec.source.nixpkgs', source.nixpkgs]);
  if (source.microvm !== undefined) refs.push(['spec.source.microvm', source.microvm]);
  return refs;
}

/** Whether a reference names a commit or a hash, so that it always means the same files. */
export function isPinned(ref: string): boolean {
  return /[?&](?:rev=[0-9a-f]{40,64}(?:&|$)|narHash=)|^(?:github|gitlab|sourcehut):[^?]*\/[0-9a-f]{40}(?:\?|$)/.test(
    ref,
  );
}

/** Whether a reference is a path in the Nix store, as microvm.nix records it for `flake = self`. */
export function isInStore(ref: string): boolean {
  return /^(?:path:)?\/nix\/store\//.test(ref);
}
