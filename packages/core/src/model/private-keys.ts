/** Finds private keys in inline modules, which end up in the Nix store and in `vm show`. */
import type { VmSpecInput } from './vm.ts';

const PRIVATE_KEY = /-----BEGIN [A-Z0-9 ]{0,32}PRIVATE KEY|AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]{58}/;

/** One warning per module with a private key. Earlier versions accepted such modules, so they are not refused. */
export function privateKeyNotes({ source }: Pick<VmSpecInput, 'source'>): string[] {
  if (source.kind !== 'inline') return [];
  return (source.modules ?? []).flatMap((module) =>
    module.kind === 'text' && PRIVATE_KEY.test(module.text)
      ? `module ${module.name} contains a private key, and every user of the host can read it in the Nix store: pass a new key with --secret`
      : [],
  );
}
