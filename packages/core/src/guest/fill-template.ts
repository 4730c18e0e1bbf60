/**
 * Makes the runner of a VM from a template: it replaces the placeholders, and adds the VM's network interfaces. The
 * result starts QEMU with the arguments that microvm.nix would have written (lib/runners/qemu.nix, lib/macvtap.nix,
 * nixos-modules/microvm/interfaces.nix). The evaluation with a whole nixpkgs compares both.
 */

import { nixString, nixValue } from '../base/nix-text.ts';
import { localName } from '../model/vm/vm-name.ts';
import { type FlakeInput, inlineOf } from './flake-writer.ts';
import { bootableMemoryMib } from './hardware.ts';
import { backend, interfaceFiles, openMacvtaps, type Port, portsOf } from './interfaces.ts';
import type { RunnerNotes } from './runner-modules.ts';
import { guestFiles, SETTINGS_DISK, settingsDisk } from './settings.ts';
import { PLACEHOLDERS } from './template.ts';

/** A built template. */
export interface Template {
  /** Its store path. */
  readonly path: string;
  /** The text of each file, by its path in the runner. */
  readonly files: Readonly<Record<string, string>>;
  /** Target of its link to the guest's system. */
  readonly system: string;
  readonly notes: RunnerNotes;
}

/** The link in a runner that leads to its template. It keeps the template from being collected. */
export const TEMPLATE_LINK = 'share/microvm/n3x-template';
/** The link in a runner that names its guest's system. */
export const SYSTEM_LINK = 'share/microvm/system';

const RUN = 'bin/microvm-run';
/** Scripts that only n3x writes into a filled template. */
const NETWORK_SCRIPT = /^bin\/(?:tap|macvtap)-(?:up|down)$/;
const { interfaceName, mac } = PLACEHOLDERS;
/** The made-up interface. Versions of nixpkgs quote differently. */
const INTERFACE = new RegExp(
  `'?-netdev'? '?user,id=${interfaceName}'? '?-device'? '?virtio-net-(pci|device),netdev=${interfaceName},mac=${mac}(,romfile=)?'?(?=\\s)`,
);
const SETTINGS_PATH = new RegExp(`/nix/store/[0-9a-z]{32}-${SETTINGS_DISK}\\b`, 'g');
const SANDBOX = / '?-sandbox'? '?on'?(?= )/;
/** Stands for the path of the VM's settings, which only Nix knows. */
const SETTINGS_MARK = '@n3x-settings@';
/**
 * The files of the VM's runner, by their paths. Undefined if the template is not as expected, for example because
 * microvm.nix has changed. Then the VM must be evaluated.
 */
export function filledFiles(template: Template, input: FlakeInput): Record<string, string> | undefined {
  const run = template.files[RUN] ?? '';
  const found = INTERFACE.exec(run);
  const replace = replacer(input);
  // A file in the store that is named after the made-up VM may have placeholders inside.
  const isHidden = Object.values(template.files).some((text) =>
    (text.match(/\/nix\/store\/[^\s'",]+/g) ?? []).some((path) => replace(path) !== path),
  );
  const hasScripts = Object.keys(template.files).some((path) => NETWORK_SCRIPT.test(path));
  if (found === null || run.search(SETTINGS_PATH) < 0 || isHidden || hasScripts) return undefined;

  // One queue for each processor.
  const ports = portsOf(input, input.spec.vcpu);
  const [, transport = '', romfile = ''] = found;
  const words = ports.flatMap((port) => interfaceWords(port, input, transport, romfile));
  const withPorts = run
    .replace(SETTINGS_PATH, SETTINGS_MARK)
    .replace(INTERFACE, () => words.map((word) => `'${word}'`).join(' '))
    .replace('\n', () => `\n${openMacvtaps(ports)}`);
  // The sandbox forbids the start of the helper that connects a bridge.
  const script = ports.some(({ type }) => type === 'bridge') ? withPorts.replace(SANDBOX, '') : withPorts;
  const texts = Object.entries({ ...template.files, [RUN]: script }).map(([path, text]) => [path, replace(text)]);
  return { ...Object.fromEntries(texts), ...interfaceFiles(ports, input, input.spec.vcpu, template.notes) };
}

/** Replaces all placeholders in one pass, so that a VM's own name is never taken for one. */
function replacer({ name, uid, spec, allocation }: FlakeInput): (text: string) => string {
  const machineId = allocation.machineId ?? '';
  const values = new Map([
    [`${PLACEHOLDERS.project}.${PLACEHOLDERS.name}`, name],
    [PLACEHOLDERS.name, localName(name)],
    [PLACEHOLDERS.uid, uid],
    [PLACEHOLDERS.machineId, machineId],
    [PLACEHOLDERS.machineId.replaceAll('-', ''), machineId.replaceAll('-', '')],
    [String(PLACEHOLDERS.memoryMib), String(bootableMemoryMib(spec))],
    [String(PLACEHOLDERS.vcpu), String(spec.vcpu)],
    [String(PLACEHOLDERS.cid), String(allocation.cid)],
  ]);
  const any = new RegExp([...values.keys()].map((key) => key.replace('.', '\\.')).join('|'), 'g');
  return (text) => text.replace(any, (key) => values.get(key) ?? key);
}

/** QEMU's arguments for one interface. Their values were checked by the schema, and need no escapes. */
function interfaceWords(port: Port, input: FlakeInput, transport: string, romfile: string): string[] {
  const { vcpu } = input.spec;
  const hasQueues = vcpu > 1 && (port.type === 'tap' || port.type === 'macvtap');
  const queues = hasQueues && transport === 'pci' ? `,mq=on,vectors=${2 * vcpu + 2}` : '';
  const device = `virtio-net-${transport},netdev=${port.id},mac=${port.mac}${romfile}${queues}`;
  return ['-netdev', backend(port, input, vcpu), '-device', device];
}

/**
 * A Nix expression for the VM's runner, which imports nothing. The result has the same store path on every host.
 * Undefined as for {@link filledFiles}.
 */
export function fillTemplate(template: Template, input: FlakeInput): string | undefined {
  const files = filledFiles(template, input);
  if (files === undefined) return undefined;
  const paths = Object.keys(files).sort();
  const commands = [
    'mkdir -p $out/bin $out/share/microvm',
    ...paths.map((path, at) => `install -D -m ${path.startsWith('bin/') ? 555 : 444} $file${at}Path $out/${path}`),
    `ln -s $template $out/${TEMPLATE_LINK}`,
    `ln -s $guestSystem $out/${SYSTEM_LINK}`,
    // Bash replaces itself with a last program. `ln` closes its output before it ends, and Nix then kills the builder.
    'exit',
  ];
  const settings = settingsDisk(guestFiles(inlineOf(input), input.allocation, input.needsOwnKeys));
  return `# Written by n3x for the microVM ${input.name}. Changes here are lost at its next build.
let
  settings = builtins.toFile "${SETTINGS_DISK}" ${nixString(settings)};
  filled = builtins.replaceStrings [ "${SETTINGS_MARK}" ] [ settings ];
in
derivation {
  name = ${nixString(`microvm-qemu-${localName(input.name)}`)};
  system = ${nixString(input.system)};
  builder = ${nixString(template.notes.shell)};
  args = [ "-euc" ${nixString(commands.join('\n'))} ];
  PATH = ${nixString(template.notes.path)};
  template = builtins.storePath ${nixString(template.path)};
  guestSystem = ${nixString(template.system)};
  preferLocalBuild = true;
  allowSubstitutes = false;
  passAsFile = ${nixValue(
    paths.map((_, at) => `file${at}`),
    '  ',
  )};
${paths.map((path, at) => `  file${at} = filled ${nixString(files[path] ?? '')};\n`).join('')}}
`;
}
