/** The boot of a guest: when its secrets come, its shells and keys, and mounts that its services could not use. */
import { deepEqual, ok } from 'node:assert/strict';
import { EARLY_STEP } from '@n3x/core/guest/early-step';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import { KEYS_PREFIX } from '@n3x/core/guest/login';
import { testGuest } from '@n3x/core/guest/test-guests';
import type { Item } from './item.ts';

const SOURCES = [
  'packages/core/src/guest/',
  'packages/core/src/base/nix-text.ts',
  'nix/guest-secrets.nix',
  'tests/evaluation/guest-boot.ts',
];
const LOGIN = { sshKeys: [`ssh-ed25519 ${'A'.repeat(68)}`] };

/** Two systems with secrets. */
const GENERATED = '(callFlake ./.).nixosConfigurations.web';
const OF_FLAKE = `lib.nixosSystem {
  modules = [ microvm.nixosModules.microvm n3x.nixosModules.guest-secrets {
    nixpkgs.hostPlatform = "x86_64-linux";
    microvm = { hypervisor = "cloud-hypervisor"; vsock.cid = 3; };
    services.openssh.enable = true;
    system.stateVersion = lib.trivial.release;
  } ];
}`;

/** Everything that reads a secret or the host key early. */
const READERS = `{
  imports = [ (folders.sops-nix + "/modules/sops") (folders.agenix + "/modules/age.nix") ];
  sops = { defaultSopsFile = builtins.toFile "secrets.yaml" ""; validateSopsFiles = false; };
  sops.secrets = { late = { }; early.neededForUsers = true; };
  age.secrets.token.file = builtins.toFile "token.age" "";
  users.users.root.hashedPasswordFile = "/run/n3x/secrets/password";
}`;
const READING_SCRIPTS = ['agenixInstall', 'setupSecretsForUsers', 'users', 'setupSecrets'];
const READING_UNITS = ['agenix-install-secrets', 'sops-install-secrets', 'sops-install-secrets-for-users'];

/** Ways to boot and to make users, each with the unit that makes them. */
const BOOTS: Readonly<Record<string, { readonly options: string; readonly unit?: string }>> = {
  plain: { options: '' },
  scripted: { options: 'boot.initrd.systemd.enable = false;' },
  userborn: { options: 'services.userborn.enable = true;', unit: 'userborn' },
  sysusers: { options: 'systemd.sysusers.enable = true;', unit: 'systemd-sysusers' },
  'nixos-init': {
    options: `system.nixos-init.enable = true;
      system.etc.overlay.enable = true;
      services.userborn.enable = true;
      microvm.registerClosure = false;`,
    unit: 'userborn',
  },
};

interface Order {
  readonly activation: string;
  readonly script: string;
  /** The services that exist, and wait for the secrets. */
  readonly waiting: readonly string[];
  /** The keys with which sops-nix and agenix decrypt. */
  readonly identities: readonly (readonly string[])[];
}

function secretsItem([name, { options, unit }]: [string, (typeof BOOTS)[string]]): Item {
  return {
    name: `guest/secrets/${name}`,
    sources: SOURCES,
    expectedWarnings: name === 'scripted' ? [{ pattern: /scripted initrd/i, reason: 'this item asks for it' }] : [],
    run: async (nix) => {
      for (const system of [GENERATED, OF_FLAKE]) {
        const expression = `let
          inherit ((${system}).extendModules { modules = [ ${READERS} { ${options} } ]; }) config;
          inherit (config.systemd) services;
        in {
          runner = config.microvm.declaredRunner.drvPath;
          activation = config.system.activationScripts.script;
          inherit (services.n3x-secrets) script;
          waiting = lib.filter (name: lib.elem "\${name}.service" services.n3x-secrets.before) (lib.attrNames services);
          identities = [ config.sops.age.sshKeyPaths config.age.identityPaths ];
        }`;
        const { files } = writeFlake(testGuest('web', LOGIN, { secrets: ['password'] }));
        const { activation, script, waiting, identities } = (await nix.evaluate(expression, files)) as Order;
        const steps: string[] = activation.match(/(?<=^#### Activation script snippet )\S+(?=:)/gm) ?? [];
        deepEqual(steps.slice(0, 2), ['specialfs', EARLY_STEP]);
        const later = unit === undefined ? steps : waiting;
        for (const reader of unit === undefined ? READING_SCRIPTS : [unit, ...READING_UNITS]) {
          ok(later.includes(reader), `${reader} does not come after the secrets`);
        }
        const hostKey = /target='?([^'$]+)/.exec(script)?.[1] ?? '';
        for (const paths of identities) ok(paths.includes(hostKey), `the host key ${hostKey} is not among ${paths}`);
      }
    },
  };
}

const loginItem: Item = {
  name: 'guest/login',
  sources: SOURCES,
  run: async (nix) => {
    const expression = `map (module: let inherit ((${GENERATED}).extendModules { modules = [ module ]; }) config; in {
      keys = lib.last config.services.openssh.authorizedKeysFiles;
      initrd = lib.hasPrefix "root::" config.boot.initrd.systemd.contents."/etc/shadow".text;
      later = lib.hasInfix "SYSTEMD_SULOGIN_FORCE=1" (config.systemd.units."emergency.service".text or "");
      screen = config.systemd.units."autovt@tty1.service".enable or true;
    }) [
      { }
      {
        services.openssh.authorizedKeysFiles = lib.mkForce [ "/etc/ssh/authorized_keys.d/%u" ];
        boot.initrd.systemd.emergencyAccess = false;
        microvm.graphics.enable = true;
      }
    ]`;
    deepEqual(await nix.evaluate(expression, writeFlake(testGuest('web', LOGIN)).files), [
      { keys: `${KEYS_PREFIX}%u`, initrd: true, later: true, screen: false },
      { keys: `${KEYS_PREFIX}%u`, initrd: false, later: false, screen: true },
    ]);
  },
};

const mountsItem: Item = {
  name: 'guest/dynamic-user',
  sources: SOURCES,
  run: async (nix) => {
    const text = `{
      services.uptime-kuma.enable = true;
      systemd.services.app.serviceConfig = {
        DynamicUser = "yes";
        StateDirectory = "right above/data";
        CacheDirectory = [ "app:link" ];
        LogsDirectory = "app";
      };
      systemd.services.static.serviceConfig.StateDirectory = "static";
      systemd.services.off = { enable = false; serviceConfig = { DynamicUser = true; StateDirectory = "static"; }; };
    }`;
    const wrong = ['/var/lib/uptime-kuma', '/var/lib/above', '/var/cache/app', '/var/log/app'];
    const right = ['/var/lib', '/var/lib/private/right', '/var/lib/static', '/var/lib/uptime'];
    const volumes = [...wrong, ...right].map((mountPoint, at) => ({ name: `v${at}`, sizeMib: 64, mountPoint }));
    const { files } = writeFlake(testGuest('web', { volumes, modules: [{ kind: 'text', name: 'test', text }] }));
    const expression = `map (one: one.message) (lib.filter (one: !one.assertion) (${GENERATED}).config.assertions)`;
    const messages = (await nix.evaluate(expression, files)) as string[];
    deepEqual(
      messages.map((message) => /mount it at (\S+)/.exec(message)?.[1]),
      ['/var/cache/private/app', '/var/log/private/app', '/var/lib/private/above', '/var/lib/private/uptime-kuma'],
    );
  },
};

/** Those about secrets need sops-nix and agenix in the folder of `--others`. */
export function guestBootItems(): Item[] {
  return [...Object.entries(BOOTS).map(secretsItem), loginItem, mountsItem];
}
