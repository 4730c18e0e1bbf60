/**
 * Writes the flake of a VM that is described inline. It imports nixpkgs and microvm.nix, and sets microvm.nix's options
 * (nixos-modules/microvm/options.nix) from the VM's spec and allocation. Pure: text in, text out.
 *
 * Forwarded ports are opened in the guest's firewall. NixOS enables one by default, and a forwarded port behind it
 * would be unreachable.
 */
import { assert } from '../base/assert.ts';
import type { NixSystem } from '../model/names.ts';
import {
  type Allocation,
  type Forward,
  forwardsItself,
  type GuestModule,
  type VmSpec,
  type Volume,
} from '../model/vm.ts';
import { localName } from '../model/vm-name.ts';
import { type AttachedVolume, fileSystemLabel } from '../model/volume.ts';
import { HYPERVISOR_SUPPORT } from './hypervisor-support.ts';
import { sshLogin } from './login.ts';
import { guestNetwork } from './network.ts';
import { expression, type NixExpression, type NixValue, nixBindings, nixName, nixValue } from './nix-text.ts';
import { type LabelledMount, mountsByLabel, SYSTEM_LINK } from './runner-modules.ts';
import { SECRETS_MODULE } from './secrets.ts';
import { AGENT_MODULE, growAndTrim } from './volume-care.ts';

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
}

/** A flake as files. */
export interface WrittenFlake {
  /** Text by path within the flake's directory, including `flake.nix`. */
  readonly files: Readonly<Record<string, string>>;
  /**
   * Requests that the hypervisor or microvm.nix cannot fulfil, one per line. If there are any, the flake will not work.
   */
  readonly unsupported: readonly string[];
  /** Whether its inputs can be locked. A directory on this host cannot, because its content may change. */
  readonly lockable: boolean;
}

/** Serial numbers of virtio disks have at most 20 bytes (virtio 1.2, section 5.2.4). */
const SERIAL_BYTES = 20;

/** The flake of a VM with an inline source; it exports `nixosConfigurations.<name>`. */
export function writeFlake(input: FlakeInput): WrittenFlake {
  const { source } = input.spec;
  assert(source.kind === 'inline', 'n3x writes flakes for inline sources only');
  const nixpkgs = source.nixpkgs ?? input.nixpkgs;
  const microvm = source.microvm ?? input.microvm;
  const files: Record<string, string> = {};
  const inputs: Record<string, NixValue> = {
    nixpkgs: { url: nixpkgs },
    microvm: { url: microvm, inputs: { nixpkgs: { follows: 'nixpkgs' } } },
  };
  const modules: NixExpression[] = [];
  for (const [index, module] of source.modules.entries()) {
    modules.push(module.kind === 'text' ? textModule(index, module, files) : flakeModule(index, module, inputs));
  }
  if (input.spec.secrets !== undefined) {
    files['modules/secrets.nix'] = SECRETS_MODULE;
    modules.push(expression('./modules/secrets.nix'));
  }
  if (source.volumes.some(({ mountPoint }) => mountPoint !== undefined)) {
    modules.push(growAndTrim(source.volumes));
    if (source.hypervisor === 'qemu') {
      files['modules/agent.nix'] = AGENT_MODULE;
      modules.push(expression('./modules/agent.nix'));
    }
  }
  if (source.forwards.length > 0) modules.unshift(openPorts(source.forwards));
  if (source.sshKeys !== undefined) modules.unshift(sshLogin(source, source.sshKeys));
  const { machineId } = input.allocation;
  if (machineId !== undefined) modules.unshift(withMachineId(machineId));
  const network = guestNetwork(input.spec, input.allocation);
  modules.unshift(SYSTEM_LINK, ...network.modules);
  const mounts = labelledMounts(source.volumes, input.volumes);
  if (mounts.length > 0) modules.unshift(mountsByLabel(mounts));
  const networking = { hostName: localName(input.name) };
  const configuration = { networking, microvm: microvmOptions(input), ...network.options };
  files['flake.nix'] = flakeText(input, inputs, configuration, modules);
  const refs = [nixpkgs, microvm, ...source.modules.flatMap((module) => (module.kind === 'flake' ? [module.ref] : []))];
  return { files, unsupported: findUnsupported(input.spec), lockable: !refs.some(isLocal) };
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

function microvmOptions({ name, uid, spec, allocation }: FlakeInput): {
  readonly [option: string]: NixValue | undefined;
} {
  const { source } = spec;
  assert(source.kind === 'inline', 'options come from an inline source');
  const { hypervisor } = source;
  const support = HYPERVISOR_SUPPORT[hypervisor];
  return {
    hypervisor,
    vcpu: spec.vcpu,
    mem: spec.memoryMib,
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
    kernelParams: [`n3x.name=${name}`, ...(/^[\w.:-]+$/.test(uid) ? [`n3x.uid=${uid}`] : [])],
  };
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
  configuration: { readonly [name: string]: NixValue | undefined },
  modules: readonly NixExpression[],
): string {
  const list = [
    'inputs.microvm.nixosModules.microvm',
    nixValue(configuration, '        '),
    ...modules.map((m) => m.nix),
  ];
  return `# Written by n3x for the microVM ${input.name}. Changes here are lost at its next build.
{
  inputs = {
${nixBindings(inputs, '    ')}  };

  outputs = inputs: {
    nixosConfigurations.${nixName(input.name)} = inputs.nixpkgs.lib.nixosSystem {
      system = ${nixValue(input.system)};
      modules = [
${list.map((item) => `        ${item}\n`).join('')}      ];
    };
${aliasText(input.name)}  };
}
`;
}

/** Also exports a guest with a qualified name as a nested set, because the `microvm` command splits names at dots. */
function aliasText(name: string): string {
  if (!name.includes('.')) return '';
  const path = name.split('.').map(nixName).join('.');
  return `    nixosConfigurations.${path} = inputs.self.nixosConfigurations.${nixName(name)};\n`;
}

/**
 * Opens the forwarded ports. The check for a firewall is inside `config`, which is evaluated once all options are
 * known. Around it, the check would cause infinite recursion in the module system.
 */
function openPorts(forwards: readonly Forward[]): NixExpression {
  const portsOf = (protocol: Forward['protocol']): number[] => [
    ...new Set(forwards.filter((entry) => entry.protocol === protocol).map((entry) => entry.guestPort)),
  ];
  const firewall = { allowedTCPPorts: portsOf('tcp'), allowedUDPPorts: portsOf('udp') };
  const opened = nixValue({ networking: { firewall } }, '              ');
  return expression(`({ options, ... }: {
          config =
            if options ? networking && options.networking ? firewall then
              ${opened}
            else
              { };
        })`);
}

/** Sets the machine id where microvm.nix knows the option, which is since March 2026. The check is as in {@link openPorts}. */
function withMachineId(machineId: string): NixExpression {
  return expression(`({ options, ... }: {
          config =
            if options ? microvm && options.microvm ? machineId then
              { microvm.machineId = ${nixValue(machineId)}; }
            else
              { };
        })`);
}

/** Writes a module into its own file, named after the module. */
function textModule(
  index: number,
  module: GuestModule & { kind: 'text' },
  files: Record<string, string>,
): NixExpression {
  const base = module.name.replace(/\.nix$/, '').replace(/[^A-Za-z0-9_-]+/g, '-');
  const file = `modules/${index}-${base.slice(0, 48)}.nix`;
  files[file] = module.text;
  return expression(`./${file}`);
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

/** Whether the reference is a directory on this host. */
function isLocal(ref: string): boolean {
  return /^(?:\/|\.|~|path:|git\+file:)/.test(ref);
}
