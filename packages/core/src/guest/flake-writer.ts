/**
 * Writes the flake of a VM that is described inline. It imports nixpkgs and microvm.nix, and sets microvm.nix's options
 * (nixos-modules/microvm/options.nix) from the VM's spec and allocation. Pure: text in, text out.
 *
 * The values of one VM go only into its runner. So Nix gives VMs with the same modules and mounts the same store disk
 * and initrd.
 */

import { assert } from '../base/assert.ts';
import { expression, type NixExpression, type NixValue, nixBindings, nixName, nixValue } from '../base/nix-text.ts';
import { usedDevices } from '../model/device/device-uses.ts';
import type { NixSystem } from '../model/names.ts';
import { emulatedOn } from '../model/placement/emulation.ts';
import { FIRST_HARDWARE, hardwareOf, PANIC_HARDWARE } from '../model/vm/hardware-revision.ts';
import {
  type Allocation,
  forwardsItself,
  type GuestModule,
  type InlineSource,
  type VmSpec,
  type Volume,
} from '../model/vm/vm.ts';
import { localName } from '../model/vm/vm-name.ts';
import { type AttachedVolume, fileSystemLabel } from '../model/volume/volume.ts';
import { EMERGENCY_MODULE, UNITS_MODULE } from './boot-problems.ts';
import { CLONE_KEY_MODULE } from './clone-key.ts';
import { devicesModule } from './devices.ts';
import { bootableMemoryMib, FIRECRACKER_MODULE, HARDWARE_MODULE, PANIC_MODULE } from './hardware.ts';
import { HYPERVISOR_SUPPORT, hasRoomForBalloon, hasRoomForSettings } from './hypervisor-support.ts';
import { LOGIN_MODULE } from './login.ts';
import { routeCommands } from './network.ts';
import {
  afterTapUp,
  EMULATION_MODULE,
  type LabelledMount,
  LIVE_MODULE,
  mountsByLabel,
  RUNNER_MODULE,
} from './runner-modules.ts';
import { SECRETS_MODULE } from './secrets.ts';
import { guestFiles, portsOfFirewalld, SETTINGS_DISK, SETTINGS_MODULE, settingsDisk } from './settings.ts';
import { DEFAULTS_MODULE, IDENTITY_MODULE } from './shared-system.ts';
import { SWITCH_MODULE } from './switch-module.ts';
import { idKeepers, USER_IDS_MODULE } from './user-ids.ts';
import { AGENT_MODULE, mountOptions, PRIVATE_DIRECTORIES_MODULE } from './volume-care.ts';

/** Everything needed to write a flake. */
export interface FlakeInput {
  readonly name: string;
  readonly uid: string;
  readonly spec: VmSpec;
  readonly allocation: Allocation;
  /** Its volumes as far as they are known. A renamed volume still has its first name as its file system label. */
  readonly volumes?: readonly Pick<AttachedVolume, 'name' | 'madeAs'>[];
  /** System of the host that will run it. */
  readonly system: NixSystem;
  /** Default flake references, for a spec that names none. */
  readonly nixpkgs: string;
  readonly microvm: string;
  /** NixOS's `system.stateVersion`, unless a module sets it. Default: the release of nixpkgs. */
  readonly stateVersion?: string | undefined;
  /** The hardware revision that the VM was created with. */
  readonly hardware?: number | undefined;
  /** Set for a clone, whose disk may have the ssh host keys of its original. */
  readonly needsOwnKeys?: true;
}

/** A flake as files. */
export interface WrittenFlake {
  /** Text by path within the flake's directory, including `flake.nix`. */
  readonly files: Readonly<Record<string, string>>;
  /**
   * Requests that the hypervisor or microvm.nix cannot fulfil, one per line. If there are any, the flake will not work.
   */
  readonly unsupported: readonly string[];
}

/** Serial numbers of virtio disks have at most 20 bytes (virtio 1.2, section 5.2.4). */
const SERIAL_BYTES = 20;

/**
 * The flake of a VM with an inline source; it exports `nixosConfigurations.<name>`. `outputs` are further outputs. They
 * can call `guest`, which evaluates the VM with other {@link ownOptions}.
 */
export function writeFlake(input: FlakeInput, outputs: Readonly<Record<string, NixValue>> = {}): WrittenFlake {
  const source = inlineOf(input);
  const files: Record<string, string> = {
    [SETTINGS_DISK]: settingsDisk(guestFiles(source, input.allocation, input.needsOwnKeys)),
  };
  const inputs: Record<string, NixValue> = {
    nixpkgs: { url: source.nixpkgs ?? input.nixpkgs },
    microvm: { url: source.microvm ?? input.microvm, inputs: { nixpkgs: { follows: 'nixpkgs' } } },
  };
  const file = (name: string, text: string, argument?: string): NixExpression => {
    const path = `modules/${name}.nix`;
    files[path] = text;
    return expression(argument === undefined ? `./${path}` : `(import ./${path} ${argument})`);
  };
  const mounts = labelledMounts(source.volumes, input.volumes);
  const isMounting = source.volumes.some(({ mountPoint }) => mountPoint !== undefined);
  const keepers = idKeepers(source.volumes);
  const routes = routeCommands(source, input.allocation);
  const isEmulated = guestSystem(input) !== input.system;
  const modules = [
    file('defaults', DEFAULTS_MODULE, 'inputs.nixpkgs'),
    file('identity', IDENTITY_MODULE),
    file('runner', RUNNER_MODULE),
    file('settings', SETTINGS_MODULE),
    file('live', LIVE_MODULE),
    file('emergency', EMERGENCY_MODULE),
    file('units', UNITS_MODULE),
    file('clone-key', CLONE_KEY_MODULE),
    file('private-directories', PRIVATE_DIRECTORIES_MODULE),
    ...(isEmulated ? [file('emulation', EMULATION_MODULE, `inputs.nixpkgs.legacyPackages.${input.system}`)] : []),
    ...(source.hypervisor === 'qemu' && hardwareOf(input) !== FIRST_HARDWARE
      ? [file('hardware', HARDWARE_MODULE, String(hasRoomForBalloon(input.spec)))]
      : []),
    ...(source.hypervisor === 'qemu' && hardwareOf(input) >= PANIC_HARDWARE ? [file('panic', PANIC_MODULE)] : []),
    ...(source.hypervisor === 'firecracker' ? [file('firecracker', FIRECRACKER_MODULE)] : []),
    lastingOptions(input),
    portsOfFirewalld(source),
    ...(routes.length === 0 ? [] : [afterTapUp(routes)]),
    ...(source.sshKeys === undefined ? [] : [file('login', LOGIN_MODULE)]),
    ...(mounts.length === 0 ? [] : [mountsByLabel(mounts)]),
    ...source.modules.map((module, index) =>
      module.kind === 'text' ? file(fileName(index, module), module.text) : flakeModule(index, module, inputs),
    ),
    ...(input.spec.secrets === undefined ? [] : [file('secrets', SECRETS_MODULE)]),
    ...(usedDevices(input.spec).length === 0 ? [] : [file('devices', devicesModule(input.spec))]),
    ...(isMounting ? [mountOptions(source.volumes)] : []),
    ...(hasAgentPort(input) ? [file('agent', AGENT_MODULE), file('switch', SWITCH_MODULE)] : []),
    ...(keepers.length === 0 ? [] : [file('user-ids', USER_IDS_MODULE, nixValue(keepers, '          '))]),
  ];
  files['flake.nix'] = flakeText(input, inputs, modules, outputs);
  return { files, unsupported: findUnsupported(input.spec) };
}

/** Whether a generated guest gets n3x's agent. Its port is a device, which the first revision has only for snapshots. */
export function hasAgentPort(vm: Pick<FlakeInput, 'spec' | 'hardware'>): boolean {
  const { hypervisor, volumes } = inlineOf(vm);
  if (hypervisor !== 'qemu') return false;
  const isMounting = volumes.some(({ mountPoint }) => mountPoint !== undefined);
  return isMounting || (hardwareOf(vm) !== FIRST_HARDWARE && hasRoomForSettings(vm.spec));
}

function guestSystem({ spec, system }: FlakeInput): NixSystem {
  return emulatedOn(spec.placement, system) ?? system;
}

/** The source of a VM that n3x writes a flake for. */
export function inlineOf({ spec }: Pick<FlakeInput, 'spec'>): InlineSource {
  assert(spec.source.kind === 'inline', 'n3x writes flakes for inline sources only');
  return spec.source;
}

/** The options that have the values of one VM, as a module. */
export function ownOptions(input: FlakeInput): NixExpression {
  const { machineId } = input.allocation;
  const options = { networking: { hostName: localName(input.name) }, microvm: microvmOptions(input) };
  // microvm.nix knows the machine id since March 2026. The check is inside `config`, which is evaluated once all options
  // are known. Around it, the check would cause infinite recursion.
  const id = `lib.optionalAttrs (options.microvm or { } ? machineId) { microvm.machineId = ${nixValue(machineId ?? '')}; }`;
  return expression(`({ lib, options, ... }: {
      config = lib.mkMerge [
        ${nixValue(options, '        ')}${machineId === undefined ? '' : `\n        (${id})`}
      ];
    })`);
}

/** The state version, and the way in which the settings reach the guest. Without room for a disk, they are in its system. */
function lastingOptions({ spec, stateVersion }: FlakeInput): NixExpression {
  const text = `builtins.readFile ./${SETTINGS_DISK}`;
  const disk = `(builtins.toFile "${SETTINGS_DISK}" (${text}))`;
  // microvm.nix refuses an image that Nix knows to be a store path. The comment in the script keeps it in the store.
  const image = `builtins.unsafeDiscardStringContext ${disk}`;
  const settings = hasRoomForSettings(spec)
    ? `microvm.preStart = "# Its settings are in " + ${disk};
          microvm.volumes = lib.mkOrder 1600 [
            { image = ${image}; size = 1; readOnly = true; autoCreate = false; mountPoint = null; }
          ];`
    : `environment.etc."n3x/settings".text = ${text};`;
  const version = stateVersion === undefined ? 'lib.trivial.release' : nixValue(stateVersion);
  return expression(`({ lib, ... }: {
          system.stateVersion = lib.mkOverride 1200 ${version};
          ${settings}
        })`);
}

/**
 * Requests in a spec that its hypervisor or microvm.nix cannot fulfil; empty if all is well, and always for a flake
 * source.
 */
export function findUnsupported(spec: VmSpec): string[] {
  const { source } = spec;
  if (source.kind !== 'inline') return [];
  const { hypervisor, interfaces, forwards, volumes } = source;
  const known = HYPERVISOR_SUPPORT[hypervisor].interfaces;
  const problems = [...new Set(interfaces.map((entry) => entry.type))]
    .filter((type) => !known.includes(type))
    .map((type) => `${hypervisor} does not support interfaces of type ${type}: use ${known.join(', ')}`);
  if (forwards.length > 0 && interfaces.filter((entry) => entry.type === 'user').length > 1) {
    // The runner adds every forward to each user interface, and the second one fails to bind.
    problems.push('forwarded ports allow only one interface of type user');
  }
  const mountPoints = volumes.flatMap((volume) => volume.mountPoint ?? []);
  for (const path of new Set(mountPoints.filter((path, index) => mountPoints.indexOf(path) !== index))) {
    problems.push(`two volumes are mounted at ${path}`);
  }
  return problems;
}

function microvmOptions({ name, uid, spec, allocation }: FlakeInput): NixValue {
  const source = inlineOf({ spec });
  const { hypervisor } = source;
  const support = HYPERVISOR_SUPPORT[hypervisor];
  return {
    hypervisor,
    vcpu: spec.vcpu,
    mem: bootableMemoryMib(spec),
    interfaces: source.interfaces.map((entry, index) => ({
      type: entry.type,
      id: allocated(allocation.interfaceNames, index),
      mac: allocated(allocation.macs, index),
      bridge: entry.type === 'bridge' ? entry.bridge : undefined,
      macvtap: entry.type === 'macvtap' ? { link: entry.link, mode: entry.mode } : undefined,
    })),
    forwardPorts: (forwardsItself(source) ? source.forwards : []).map((entry, index) => ({
      from: 'host',
      proto: entry.protocol,
      host: { port: allocated(allocation.hostPorts, index) },
      guest: { port: entry.guestPort },
    })),
    volumes: source.volumes.map((volume) => volumeOptions(volume, support.volumeSerial)),
    vsock: support.vsock ? { cid: allocation.cid } : undefined,
    kernelParams: [`n3x.name=${name}`, ...(isKernelWord(uid) ? [`n3x.uid=${uid}`] : [])],
  };
}

/** Whether a text needs no quotes on a kernel line or in a shell. */
export function isKernelWord(text: string): boolean {
  return /^[\w.:-]+$/.test(text);
}

/**
 * The label of each file system, if no other disk of this guest has the same one. Without a unique label, a volume is
 * found by its position among the disks, which equals its position in the list.
 */
function volumeLabels(asked: readonly Volume[], known: NonNullable<FlakeInput['volumes']>): (string | undefined)[] {
  const labels = asked.map(({ name, fsType }) => {
    const madeAs = known.find((one) => one.name === name)?.madeAs;
    return fileSystemLabel(madeAs ?? name, fsType);
  });
  return labels.map((label) => (labels.indexOf(label) === labels.lastIndexOf(label) ? label : undefined));
}

/** Volumes that are mounted by label, so that they are found even if the order of the disks changes. */
function labelledMounts(asked: readonly Volume[], known: FlakeInput['volumes'] = []): LabelledMount[] {
  const labels = volumeLabels(asked, known);
  return asked.flatMap(({ mountPoint }, at) => {
    const label = labels[at];
    return mountPoint === undefined || label === undefined ? [] : [{ mountPoint, label }];
  });
}

function volumeOptions(volume: Volume, serial: boolean): NixValue {
  const { name, sizeMib, fsType } = volume;
  return {
    image: `${name}.img`,
    size: sizeMib,
    // n3x creates the image once and checks for it before each start. A runner would replace a missing one with an
    // empty image.
    autoCreate: false,
    // Required, because microvm.nix declares no default for it.
    mountPoint: volume.mountPoint ?? null,
    fsType,
    serial: serial && name.length <= SERIAL_BYTES ? name : undefined,
  };
}

function flakeText(
  input: FlakeInput,
  inputs: Readonly<Record<string, NixValue>>,
  modules: readonly NixExpression[],
  outputs: Readonly<Record<string, NixValue>>,
): string {
  const list = ['inputs.microvm.nixosModules.microvm', 'own', ...modules.map(({ nix }) => nix)];
  return `# Written by n3x for the microVM ${input.name}. Changes here are lost at its next build.
{
  inputs = {
${nixBindings(inputs, '    ')}  };

  outputs = inputs: let
    guest = own: inputs.nixpkgs.lib.nixosSystem {
      system = ${nixValue(guestSystem(input))};
      modules = [
${list.map((item) => `        ${item}\n`).join('')}      ];
    };
  in {
    nixosConfigurations.${nixName(input.name)} = guest ${ownOptions(input).nix};
${aliasText(input.name)}${nixBindings(outputs, '    ')}  };
}
`;
}

/** Also exports a guest with a qualified name as a nested set, because the `microvm` command splits names at dots. */
function aliasText(name: string): string {
  if (!name.includes('.')) return '';
  const path = name.split('.').map(nixName).join('.');
  return `    nixosConfigurations.${path} = inputs.self.nixosConfigurations.${nixName(name)};\n`;
}

/** The name of the file of a user's module, without its ending. */
function fileName(index: number, { name }: GuestModule & { kind: 'text' }): string {
  const base = name.replace(/\.nix$/, '').replace(/[^A-Za-z0-9_-]+/g, '-');
  return `${index}-${base.slice(0, 48)}`;
}

/** `name` means `nixosModules.name` of the flake. A name with dots is the path of any output. */
function flakeModule(
  index: number,
  module: GuestModule & { kind: 'flake' },
  inputs: Record<string, NixValue>,
): NixExpression {
  const input = `module${index}`;
  inputs[input] = { url: module.ref };
  const path = module.attribute.includes('.') ? module.attribute.split('.') : ['nixosModules', module.attribute];
  return expression(`inputs.${[input, ...path].map(nixName).join('.')}`);
}

function allocated<T>(values: readonly T[], index: number): T {
  const value = values[index];
  assert(value !== undefined, `the allocation has an entry for number ${index}`);
  return value;
}
