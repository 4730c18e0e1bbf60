/** Evaluates whole NixOS systems, and checks what n3x needs of a host and of a guest. */
import { deepEqual, equal, ok } from 'node:assert/strict';
import { fileSchema } from '@n3x/agent/config/schema';
import type { Nix } from './item.ts';
import type { Files } from './nix.ts';

/** A module with what every machine's configuration has already. It has no manuals, which are slow to evaluate. */
export const MACHINE = `{ lib, ... }: {
  nixpkgs.hostPlatform = lib.mkDefault "x86_64-linux";
  boot.loader.systemd-boot.enable = lib.mkDefault true;
  fileSystems."/" = { device = "/dev/sda2"; fsType = "ext4"; };
  documentation.enable = lib.mkDefault false;
  users.users.alice.isNormalUser = true;
  system.stateVersion = lib.trivial.release;
}`;

/** What `describe` makes of a system. */
interface Described {
  readonly derivation: string;
  /** n3xd's settings, on a host of n3x. */
  readonly settings: unknown;
  /** In a guest: the store paths of the QEMUs that nixpkgs's cache has, and that versions of microvm.nix take. */
  readonly qemu: readonly string[] | null;
  readonly more: unknown;
}

function checkGuest({ store }: Nix, { derivation, qemu }: Described): void {
  const closure = store.closure(derivation);
  const withNixpkgs = closure.filter(({ sources }) => sources.some((source) => store.isNixpkgs(source)));
  deepEqual(
    withNixpkgs.map(({ path }) => path),
    [],
    'the guest has the source of nixpkgs in its store disk: set nix.enable = false',
  );
  const scripts = closure.filter(({ path }) => /^\/nix\/store\/\w+-microvm-/.test(path));
  for (const used of JSON.stringify(scripts).match(/\/nix\/store\/[\w.+-]+(?=\/bin\/qemu-system-)/g) ?? []) {
    ok(
      qemu?.includes(used),
      `the host would have to compile ${used}, because it is not nixpkgs's qemu_kvm or qemu_test`,
    );
  }
}

/**
 * Evaluates the expression of a `nixosSystem`. n3xd must accept the settings of a host. A guest of microvm.nix must have
 * neither the source of nixpkgs nor a QEMU of its own. Returns the value of `more`, which can use `config` and `pkgs`.
 */
export async function evaluateSystem(nix: Nix, system: string, files: Files = {}, more = 'null'): Promise<unknown> {
  const described = (await nix.evaluate(
    `let
      inherit (${system}) config pkgs;
      isGuest = config ? microvm.declaredRunner;
    in {
      derivation = (if isGuest then config.microvm.declaredRunner else config.system.build.toplevel).drvPath;
      settings = if config.services.n3x.enable or false then config.services.n3x.settings else null;
      qemu = if isGuest then [ pkgs.qemu_kvm.outPath pkgs.qemu_test.outPath ] else null;
      more = ${more};
    }`,
    files,
  )) as Described;
  if (described.qemu !== null) checkGuest(nix, described);
  const refusal = described.settings === null ? undefined : fileSchema.safeParse(described.settings).error;
  equal(refusal, undefined, `n3xd refuses the settings: ${refusal?.message}`);
  return described.more;
}
