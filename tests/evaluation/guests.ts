/** The guests that n3x writes: each hypervisor, the templates of QEMU, and the system that VMs share. */

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { exists } from '@n3x/agent/base/files';
import { readForwards, readNotes, readRunner, refuseWithoutKvm, releaseOf } from '@n3x/agent/drivers/microvm/runner';
import { readTemplate } from '@n3x/agent/drivers/vm/build/templates';
import { helperCommand } from '@n3x/agent/drivers/vm/supervise/helper-script';
import { NotifyingRunners } from '@n3x/agent/drivers/vm/supervise/notifying-runners';
import { locatePlaces, readPlaces } from '@n3x/core/guest/data-places';
import { filledFiles } from '@n3x/core/guest/fill-template';
import { type FlakeInput, inlineOf, writeFlake } from '@n3x/core/guest/flake-writer';
import { BALLOON } from '@n3x/core/guest/hardware';
import { HYPERVISOR_SUPPORT } from '@n3x/core/guest/hypervisor-support';
import { TEMPLATE_OUTPUT, writeTemplate } from '@n3x/core/guest/template';
import { testGuest } from '@n3x/core/guest/test-guests';
import type { NixSystem } from '@n3x/core/model/names';
import { forwardsItself, type Hypervisor, hypervisorSchema, type InlineSource } from '@n3x/core/model/vm/vm';
import { ioArguments } from '@n3x/core/runner/io-arguments';
import { type Item, type Nix, SYSTEMS } from './item.ts';
import { nixString } from './nix.ts';
import { commandOf, descriptorsOf, ipCallsOf, layOut } from './runners.ts';

const SOURCES = ['packages/core/src/guest/', 'packages/core/src/base/nix-text.ts', 'tests/evaluation/guests.ts'];
const KEY = `ssh-ed25519 ${'A'.repeat(68)}`;
const SCRIPTED_INITRD = {
  pattern: /scripted initrd/i,
  reason: 'microvm.nix boots this hypervisor with the scripted initrd, and `vm create` says so',
};

/** An evaluated guest. */
interface Guest {
  readonly runner: string;
  readonly storeDisk: string;
  readonly initrd: string;
  readonly stateVersion: string;
  readonly release: string;
  /** The mount points with `nouuid` in their options. */
  readonly withoutUuid: readonly string[];
  /** Derivations of packages that a binary cache has. The guest needs one of each list that is not empty. */
  readonly cached: Readonly<Record<'qemu' | 'erofs-utils' | 'stratovirt', readonly string[]>>;
}

async function evaluateGuest(nix: Nix, input: FlakeInput): Promise<Guest> {
  const qemu = input.spec.placement.emulate ? 'qemu' : inlineOf(input).devices ? 'qemu_kvm' : 'qemu_kvm qemu_test';
  const expression = `let
    inherit ((callFlake ./.).nixosConfigurations.${nixString(input.name)}) config;
    plain = nixpkgs.legacyPackages.${input.system};
  in {
    runner = config.microvm.declaredRunner.drvPath;
    storeDisk = config.microvm.storeDisk.drvPath;
    initrd = config.system.build.initialRamdisk.drvPath;
    inherit (config.system) stateVersion;
    inherit (lib.trivial) release;
    withoutUuid = lib.attrNames (lib.filterAttrs (_: one: lib.elem "nouuid" one.options) config.fileSystems);
    cached = {
      qemu = if config.microvm.hypervisor == "qemu" then map (one: one.drvPath) (with plain; [ ${qemu} ]) else [ ];
      stratovirt = if config.microvm.hypervisor == "stratovirt" then [ plain.stratovirt.drvPath ] else [ ];
      erofs-utils = [ nixpkgs.legacyPackages.${input.spec.placement.system ?? input.system}.erofs-utils.drvPath ];
    };
  }`;
  return (await nix.evaluate(expression, writeFlake(input).files)) as Guest;
}

/** No host must compile a program for a guest, and no guest must carry nixpkgs. */
function checkClosure(nix: Nix, guest: Guest): void {
  const closure = nix.store.closure(guest.runner);
  const paths = new Set(closure.map(({ path }) => path));
  for (const [name, cached] of Object.entries(guest.cached)) {
    ok(
      cached.length === 0 || cached.some((path) => paths.has(path)),
      `the guest has another ${name} than nixpkgs, so no cache has it`,
    );
  }
  const carrier = closure.find(({ sources }) => sources.some((source) => nix.store.isNixpkgs(source)));
  equal(carrier?.path, undefined, 'the guest has the source of nixpkgs');
}

/** Compares what n3xd reads from a real runner with what it has asked for. */
async function checkRunner(runner: string, input: FlakeInput, guest: Guest): Promise<void> {
  const { allocation, spec, system } = input;
  const source = inlineOf(input);
  const support = HYPERVISOR_SUPPORT[source.hypervisor];
  const ofType = (type: string, values: readonly string[]) =>
    values.filter((_, at) => source.interfaces[at]?.type === type);
  deepEqual(await readRunner(runner), {
    hypervisor: source.hypervisor,
    ...(support.vsock ? { vsockCid: allocation.cid } : {}),
    interfaces: [...ofType('tap', allocation.interfaceNames), ...ofType('macvtap', allocation.interfaceNames)],
    macs: ofType('macvtap', allocation.macs),
    pciDevices: [],
  });
  deepEqual(
    await readForwards(runner),
    (forwardsItself(source) ? source.forwards : []).map(({ protocol, guestPort }, at) => ({
      protocol,
      hostAddress: '0.0.0.0',
      hostPort: allocation.hostPorts[at],
      guestPort,
    })),
  );
  const { shell: _shell, path: _path, places, addresses, ...notes } = (await readNotes(runner)) ?? {};
  const { stateVersion } = guest;
  deepEqual(notes, { vcpu: spec.vcpu, mem: spec.memoryMib, disks: source.volumes.length, stateVersion });
  deepEqual(locatePlaces(readPlaces(places), '/vms/web', spec), [], 'all its data is in the volumes of its spec');
  deepEqual(addresses, [], 'its addresses are among its settings, and no part of its system');
  equal(stateVersion, input.stateVersion ?? guest.release);
  deepEqual(
    guest.withoutUuid,
    source.volumes.flatMap(({ fsType, mountPoint }) => (fsType === 'xfs' ? mountPoint : [])),
  );
  equal(await releaseOf(runner), guest.release);
  equal(await new NotifyingRunners().has(runner), support.notify);
  equal(await exists(join(runner, 'bin/microvm-shutdown')), support.shutdown.length > 0);
  await rejects(refuseWithoutKvm(input.name, runner, ['/no/kvm']), { reason: 'KvmMissing' });
  const tapUp = await helperCommand(join(runner, 'bin/tap-up'), undefined);
  match(tapUp.join(' '), /tuntap add .* user \d+ /, 'a host without the user microvm cannot make the taps');
  if (source.hypervisor !== 'qemu') return;
  const command = commandOf(readFileSync(join(runner, 'bin/microvm-run'), 'utf8'));
  ok(command.includes(system === 'x86_64-linux' ? 'i8042' : 'virtio-keyboard-pci'), 'no keyboard takes Ctrl-Alt-Del');
  ok(command.includes(`unix:${input.name}.sock,server,nowait`), 'QEMU has no control socket');
  ok(
    command.includes(`virtio-balloon-${system === 'x86_64-linux' ? 'device' : 'pci'},${BALLOON}`),
    'the guest has no balloon',
  );
  const { words } = ioArguments(input, source, readFileSync(join(runner, 'bin/microvm-run'), 'utf8'), {
    kvm: true,
    volumes: source.volumes.map(({ name }) => ({ name, pool: 'default' })),
  });
  equal(words.filter((word) => word.endsWith('.cache.direct=on')).length, source.volumes.length);
  equal(
    words.filter((word) => word.endsWith('.vhost=on')).length,
    source.interfaces.filter(({ type }) => type !== 'user').length,
  );
}

/** Firecracker must flush each volume, and must not get SMT with an odd number of vCPUs. */
function checkFirecracker(nix: Nix, guest: Guest): void {
  const file = nix.store.closure(guest.runner).find(({ path }) => path.endsWith('-firecracker-web.json.drv'));
  const text = Object.values(file?.env ?? {})
    .join()
    .replaceAll('\\', '');
  deepEqual(
    [...text.matchAll(/"cache_type":"Writeback"[^}]*"path_on_host":"([^"]*)"/g)].map(([, path]) => path),
    ['data.img', 'bare.img'],
  );
  match(text, /"drives":\[\{[^}]*"drive_id":"store"/);
  match(text, /"smt":false,"vcpu_count":3/);
}

/** Everything that a hypervisor supports. */
function fullSource(hypervisor: Hypervisor): Partial<InlineSource> {
  const support = HYPERVISOR_SUPPORT[hypervisor];
  const all: InlineSource['interfaces'] = [
    { type: 'tap', network: 'lan', routed: true },
    { type: 'user' },
    { type: 'bridge', bridge: 'br0', network: 'lan' },
    { type: 'macvtap', link: 'eth0', mode: 'bridge' },
  ];
  const volumes: InlineSource['volumes'] = [
    { name: 'data', sizeMib: 512, mountPoint: '/var/lib/data', fsType: 'xfs' },
    { name: 'bare', sizeMib: 64, fsType: 'ext4' },
  ];
  return {
    hypervisor,
    interfaces: all.filter(({ type }) => support.interfaces.includes(type)),
    forwards:
      hypervisor === 'qemu' ? [80, 53].map((guestPort, at) => ({ protocol: at ? 'udp' : 'tcp', guestPort })) : [],
    volumes: support.volumes === 0 ? [] : volumes,
    sshKeys: [KEY],
  };
}

function hypervisorItem(hypervisor: Hypervisor, system: NixSystem): Item {
  const support = HYPERVISOR_SUPPORT[hypervisor];
  const secrets = support.volumes === 0 ? {} : { secrets: ['token'] };
  const input = { ...testGuest('web', fullSource(hypervisor), { vcpu: 3, ...secrets }), system, stateVersion: '25.05' };
  return {
    name: `guest/${hypervisor}/${system}`,
    sources: [...SOURCES, 'packages/agent/src/drivers/microvm/runner.ts'],
    expectedWarnings: support.scriptedInitrd === true ? [SCRIPTED_INITRD] : [],
    run: async (nix) => {
      const guest = await evaluateGuest(nix, input);
      checkClosure(nix, guest);
      await checkRunner(layOut(nix.store, guest.runner), input, guest);
      if (hypervisor === 'firecracker') checkFirecracker(nix, guest);
    },
  };
}

/** The template of a VM, as n3xd reads it, or the reason why it has none. */
async function evaluateTemplate(nix: Nix, input: FlakeInput): ReturnType<typeof readTemplate> {
  const flake = writeTemplate(input);
  if (flake === undefined) return 'n3x writes no template';
  const output = `(callFlake ./.).${TEMPLATE_OUTPUT}`;
  const { path, text } = (await nix.evaluate(
    `let one = ${output}; in { path = one.drvPath; text = one.text or null; }`,
    flake.files,
  )) as { path: string; text: string | null };
  return text ?? (await readTemplate(layOut(nix.store, path)));
}

/** A runner from a template does what microvm.nix's own runner for the same VM does. */
function templateItem(name: string, input: FlakeInput, wanted: readonly string[] = []): Item {
  return {
    name: `guest/template/${name}`,
    sources: SOURCES,
    run: async (nix) => {
      const template = await evaluateTemplate(nix, input);
      if (typeof template === 'string') throw new Error(`there is no template: ${template}`);
      const guest = await evaluateGuest(nix, input);
      checkClosure(nix, guest);
      const real = await readTemplate(layOut(nix.store, guest.runner));
      const filled = filledFiles(template, input);
      ok(filled !== undefined && typeof real === 'object', 'n3x does not know the form of the template');
      equal(template.system, real.system);
      deepEqual(Object.keys(filled).sort(), Object.keys(real.files).sort());
      for (const [path, text] of Object.entries(real.files)) {
        const own: string = filled[path] ?? '';
        if (path === 'bin/microvm-run') {
          const plain = (word: string) => word.replace(/,$/, '').replace(/\/nix\/store\/\w+-(n3x-settings)/, '@$1@');
          deepEqual(commandOf(own), commandOf(text).map(plain));
          deepEqual(descriptorsOf(own), descriptorsOf(text));
          for (const word of wanted) ok(commandOf(own).includes(word), `QEMU does not get ${word}`);
        } else if (/tap-up$/.test(path)) deepEqual(ipCallsOf(own), ipCallsOf(text));
        else if (!/tap-down$/.test(path)) equal(own, text, path);
      }
    },
  };
}

const textModule = (text: string) => ({ modules: [{ kind: 'text' as const, name: 'test', text }] });

function templateItems(): Item[] {
  const full = fullSource('qemu');
  const root = { name: 'root', sizeMib: 20_480, mountPoint: '/', fsType: 'ext4' } as const;
  const emulated = textModule('{ microvm.cpu = "max"; microvm.qemu.machine = "q35"; }');
  const services = textModule(`{
    networking.nftables.enable = true;
    users.mutableUsers = false;
    services.postgresql.enable = true;
    microvm.volumes = [ { image = "own.img"; size = 64; mountPoint = "/own"; } ];
  }`);
  const user = { interfaces: [{ type: 'user' as const }], sshKeys: [KEY] };
  return [
    templateItem('disk', testGuest('shop.web', { ...user, volumes: [root] }, { memoryMib: 2048 }), ['2047M']),
    templateItem(
      'devices',
      testGuest('media', { ...user, devices: ['gpu'], shares: [{ name: 'films', mountPoint: '/media' }] }),
      ['pcie=on', 'memory-backend=n3x-memory', 'devices.cfg'],
    ),
    templateItem('emulated', testGuest('web', { ...full, ...emulated }, { vcpu: 3 }), ['i8042=off']),
    templateItem('services', testGuest('db', { ...full, ...services }, { vcpu: 2, secrets: ['token'] })),
    templateItem('aarch64', { ...testGuest('web', full), system: 'aarch64-linux' }, ['virtio-keyboard-pci']),
    {
      name: 'guest/template/none',
      sources: SOURCES,
      run: async (nix) => {
        // NixOS puts the name into /etc/hosts for a domain, although the module does not mention it.
        const named = testGuest('web', textModule('{ networking.domain = "example.org"; }'));
        match(String(await evaluateTemplate(nix, named)), /^the system depends on the name/);
        const firewalld = testGuest('web', {
          ...full,
          ...textModule('{ services.firewalld.enable = true; networking.nftables.enable = true; }'),
        });
        match(String(await evaluateTemplate(nix, firewalld)), /^firewalld/);
        await evaluateGuest(nix, firewalld);
      },
    },
  ];
}

const ARM = testGuest('arm', fullSource('qemu'), { placement: { system: 'aarch64-linux', emulate: true } });

/** An emulated guest has the system of a native one, and a runner of its host. */
const foreignItem: Item = {
  name: 'guest/foreign',
  sources: SOURCES,
  run: async (nix) => {
    const guest = await evaluateGuest(nix, ARM);
    const native = await evaluateGuest(nix, { ...ARM, system: 'aarch64-linux' });
    deepEqual([guest.storeDisk, guest.initrd], [native.storeDisk, native.initrd]);
    const runner = layOut(nix.store, guest.runner);
    await refuseWithoutKvm(ARM.name, runner, ['/no/kvm']);
    const shell = await nix.evaluate('nixpkgs.legacyPackages.x86_64-linux.runtimeShell', {});
    const script = readFileSync(join(runner, 'bin/microvm-run'), 'utf8');
    equal((await readNotes(runner))?.shell, shell);
    equal(script.split('\n')[0], `#!${shell}`);
    match(script, /bin\/qemu-system-aarch64/);
  },
};

/** What the modules of users did before systems were shared, they still do. */
const modulesItem: Item = {
  name: 'guest/modules',
  sources: SOURCES,
  run: async (nix) => {
    const volumes = ['/srv/db', '/data'].map((mountPoint, at) => ({ name: `v${at}`, sizeMib: 64, mountPoint }));
    const module = textModule(`{ config, lib, ... }: {
      nix.gc.automatic = true;
      services.openssh.ports = [ ];
      users.users.deploy = { isNormalUser = true; openssh.authorizedKeys = { inherit (config.users.users.root.openssh.authorizedKeys) keys; }; };
      environment.etc.machine-id.source = lib.mkForce "/data/machine-id";
      microvm.volumes = [ { image = "own.img"; size = 64; mountPoint = "/srv"; } ];
    }`);
    const input = testGuest('web', { volumes, sshKeys: [KEY], ...module });
    const expression = `let inherit ((callFlake ./.).nixosConfigurations.web) config; in {
      system = config.system.build.toplevel.drvPath;
      early = map (path: config.fileSystems.\${path}.neededForBoot) [ "/srv/db" "/data" ];
      hasOwnId = config.environment.etc.machine-id.enable;
      script = config.systemd.services.n3x-settings.postStart;
    }`;
    const found = (await nix.evaluate(expression, writeFlake(input).files)) as Record<string, unknown>;
    deepEqual([found['early'], found['hasOwnId']], [[false, true], true]);
    match(String(found['script']), /ssh-keys\.deploy'?\n.*ssh-keys\.root'?\n$/);
    doesNotMatch(String(found['script']), /dport/);
  },
};

/** Default VMs that differ in all that the system must not contain. */
const sharedItem: Item = {
  name: 'guest/twenty',
  sources: SOURCES,
  run: async (nix) => {
    const interfaces = fullSource('qemu').interfaces ?? [];
    const guests = Array.from({ length: 20 }, (_, at) => {
      const some = interfaces.filter((_one, bit) => (at >> bit) & 1);
      const forwards = some.some(({ type }) => type === 'user')
        ? [{ protocol: 'tcp' as const, guestPort: 80 + at }]
        : [];
      const source = { interfaces: some, forwards, sshKeys: [`${KEY} user${at}`] };
      return testGuest(at % 3 === 0 ? `shop.vm${at}` : `vm${at}`, source, { vcpu: 1 + at, memoryMib: 300 + at }, at);
    });
    equal(new Set(guests.map((one) => JSON.stringify(writeTemplate(one)))).size, 1, 'they have several templates');
    const found: Guest[] = [];
    for (const guest of guests) found.push(await evaluateGuest(nix, guest));
    const count = (part: 'storeDisk' | 'initrd' | 'runner') => new Set(found.map((guest) => guest[part])).size;
    deepEqual([count('storeDisk'), count('initrd'), count('runner')], [1, 1, 20]);
  },
};

/** An item for each hypervisor and architecture, for templates, and for the shared system. */
export function guestItems(): Item[] {
  return [
    ...hypervisorSchema.options.flatMap((hypervisor) => SYSTEMS.map((system) => hypervisorItem(hypervisor, system))),
    ...templateItems(),
    foreignItem,
    templateItem('foreign', ARM, ['neoverse-n1', 'virtio-keyboard-pci']),
    modulesItem,
    sharedItem,
  ];
}
