/**
 * A template is the runner that microvm.nix makes for a made-up VM, whose values are placeholders. All VMs with the same
 * sources, modules and volumes have the same template. `fill-template.ts` makes their runners from it, which needs no
 * evaluation of NixOS. Only QEMU has templates. A VM without one is evaluated, but still shares its system.
 */

import { expression } from '../base/nix-text.ts';
import type { InlineSource } from '../model/vm/vm.ts';
import { type FlakeInput, inlineOf, isKernelWord, ownOptions, type WrittenFlake, writeFlake } from './flake-writer.ts';
import { hasRoomForBalloon } from './hypervisor-support.ts';

/** The output of a template's flake. If the modules allow no template, it is a file that says why. */
export const TEMPLATE_OUTPUT = 'template';

/** The values of a made-up VM. */
export interface MadeUp {
  readonly project: string;
  readonly name: string;
  readonly uid: string;
  readonly machineId: string;
  readonly memoryMib: number;
  readonly vcpu: number;
  readonly cid: number;
  readonly interfaceName: string;
  readonly mac: string;
}

/** The values in a template. */
export const PLACEHOLDERS: MadeUp = {
  project: 'n3x-template-project',
  name: 'n3x-template-name',
  uid: 'n3x-template-uid',
  machineId: '7e3a17e0-7e3a-7e3a-7e3a-7e3a17e07e3a',
  memoryMib: 738_170_001,
  vcpu: 738_170_002,
  cid: 738_170_003,
  interfaceName: 'n3x-template',
  mac: '02:7e:3a:17:e0:01',
};

/** A system that is the same with these values does not depend on them. */
const OTHERS: MadeUp = {
  project: 'other',
  name: 'other',
  uid: 'other',
  machineId: '01234567-89ab-cdef-0123-456789abcdef',
  memoryMib: 512,
  vcpu: 1,
  cid: 3,
  interfaceName: 'other',
  mac: '02:00:00:00:00:01',
};

/** Nix code that may read a value of the VM. An assignment does not. */
const READS_VALUES = /\bconfig\s*\.\s*microvm\b|\b(?:hostName|fqdn|fqdnOrHostName|machineId|hostId)\b(?!\s*=[^=])/;

/**
 * Whether the text of a module may read values of its VM. The evaluation of a template finds values that end up in the
 * system, but not a condition such as `hostName == "db"`.
 */
export function readsOwnValues(text: string): boolean {
  return READS_VALUES.test(text);
}

/** The flake of a VM's template. Undefined if the VM cannot have one. The caller checks the sources of its flake modules. */
export function writeTemplate(input: FlakeInput): WrittenFlake | undefined {
  const { hypervisor, modules } = inlineOf(input);
  // Without a machine id in the allocation, microvm.nix computes one from the name.
  const isPlain = input.allocation.machineId !== undefined && isKernelWord(input.uid) && hasRoomForBalloon(input.spec);
  if (hypervisor !== 'qemu' || !isPlain) return undefined;
  if (modules.some((module) => module.kind === 'text' && readsOwnValues(module.text))) return undefined;
  const made = madeUp(input, PLACEHOLDERS);
  const guests = [made, madeUp(input, OTHERS)].map((one) => `(guest ${ownOptions(one).nix})`);
  const flake = writeFlake(made, { [TEMPLATE_OUTPUT]: expression(`import ./template.nix ${guests.join(' ')}`) });
  return { ...flake, files: { ...flake.files, 'template.nix': TEMPLATE_FILE } };
}

function madeUp(input: FlakeInput, values: MadeUp): FlakeInput {
  const { project, name, uid, machineId, memoryMib, vcpu, cid, interfaceName, mac } = values;
  const real = inlineOf(input);
  const source: InlineSource = {
    ...real,
    interfaces: [{ type: 'user' }],
    forwards: [],
    volumes: real.volumes.map((volume) => ({ ...volume, sizeMib: 1 })),
    // The name of a file makes no difference to its module.
    modules: real.modules.map((module) => (module.kind === 'text' ? { ...module, name: 'module' } : module)),
    ...(real.sshKeys === undefined ? {} : { sshKeys: [] }),
  };
  // Like the keys, this is a setting, and no part of a template.
  const { needsOwnKeys: _, ...shared } = input;
  return {
    ...shared,
    name: `${project}.${name}`,
    uid,
    spec: { ...input.spec, source, memoryMib, vcpu },
    allocation: { cid, machineId, macs: [mac], interfaceNames: [interfaceName], hostPorts: [] },
  };
}

/** The cheap checks come first. Some of them guard against a runner that would compute with a placeholder. */
const TEMPLATE_FILE = `# The runner of a made-up VM, or a file that says why each VM needs its own evaluation.
guest: other:
let
  inherit (guest) config pkgs;
  inherit (config) microvm;
  inherit (pkgs.lib) optional;
  systemOf = one: one.config.system.build.toplevel.drvPath;
  reasons =
    optional (microvm.hypervisor != "qemu") "a module chooses the hypervisor"
    ++ optional (config.networking.hostName != "${PLACEHOLDERS.name}") "a module sets the host name"
    ++ optional (microvm.mem != ${PLACEHOLDERS.memoryMib} || microvm.hotplugMem or 0 != 0) "a module sets the memory"
    ++ optional (microvm.vcpu != ${PLACEHOLDERS.vcpu}) "a module sets the number of processors"
    ++ optional (builtins.length microvm.interfaces != 1 || microvm.forwardPorts != [ ]) "a module sets interfaces or ports"
    ++ optional (builtins.any (share: share.proto == "virtiofs") microvm.shares) "a module adds a share with virtiofs"
    ++ optional (microvm.graphics.enable or false || microvm.registerWithMachined or false) "a module enables graphics or machined"
    ++ optional (config.services.firewalld.enable or false) "firewalld has the ports in its system";
in
if reasons != [ ] then
  pkgs.writeText "n3x-no-template" (builtins.head reasons)
else if systemOf other != systemOf guest then
  pkgs.writeText "n3x-no-template" "the system depends on the name, the machine id or the size of its VM"
else
  microvm.declaredRunner
`;
