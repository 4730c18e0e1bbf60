/**
 * Makes the runner of a VM from a template: it replaces the placeholders, and adds the VM's network interfaces. The
 * result starts QEMU with the arguments that microvm.nix would have written (lib/runners/qemu.nix, lib/macvtap.nix,
 * nixos-modules/microvm/interfaces.nix). The evaluation with a whole nixpkgs compares both.
 */
import { forwardsItself, type Interface } from '../model/vm.ts';
import { localName } from '../model/vm-name.ts';
import { type FlakeInput, inlineOf } from './flake-writer.ts';
import { routeCommands } from './network.ts';
import { nixString, nixValue } from './nix-text.ts';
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
/** File descriptors of macvtaps begin after the standard streams. */
const FIRST_FD = 3;

/** An interface with what the cluster allocated for it. */
type Port = Interface & { readonly id: string; readonly mac: string; readonly fds: readonly number[] };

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

  const ports = portsOf(input);
  const [, transport = '', romfile = ''] = found;
  const words = ports.flatMap((port) => interfaceWords(port, input, transport, romfile));
  const opened = ports.flatMap(({ id, fds }) => fds.map((fd) => `exec ${fd}<>/dev/tap$(index_of ${id})\n`));
  const prelude = opened.length === 0 ? '' : `set -e\n${INDEX_FUNCTION}${opened.join('')}`;
  const withPorts = run
    .replace(SETTINGS_PATH, SETTINGS_MARK)
    .replace(INTERFACE, () => words.map((word) => `'${word}'`).join(' '))
    .replace('\n', () => `\n${prelude}`);
  // The sandbox forbids the start of the helper that connects a bridge.
  const script = ports.some(({ type }) => type === 'bridge') ? withPorts.replace(SANDBOX, '') : withPorts;
  const texts = Object.entries({ ...template.files, [RUN]: script }).map(([path, text]) => [path, replace(text)]);
  return { ...Object.fromEntries(texts), ...networkFiles(ports, input, template.notes) };
}

/** Prints the index of an interface. The runner's search path has no programs. */
const INDEX_FUNCTION = 'index_of() { read -r index <"/sys/class/net/$1/ifindex" && echo "$index"; }\n';

/** Replaces all placeholders in one pass, so that a VM's own name is never taken for one. */
function replacer({ name, uid, spec, allocation }: FlakeInput): (text: string) => string {
  const machineId = allocation.machineId ?? '';
  const values = new Map([
    [`${PLACEHOLDERS.project}.${PLACEHOLDERS.name}`, name],
    [PLACEHOLDERS.name, localName(name)],
    [PLACEHOLDERS.uid, uid],
    [PLACEHOLDERS.machineId, machineId],
    [PLACEHOLDERS.machineId.replaceAll('-', ''), machineId.replaceAll('-', '')],
    [String(PLACEHOLDERS.memoryMib), String(spec.memoryMib)],
    [String(PLACEHOLDERS.vcpu), String(spec.vcpu)],
    [String(PLACEHOLDERS.cid), String(allocation.cid)],
  ]);
  const any = new RegExp([...values.keys()].map((key) => key.replace('.', '\\.')).join('|'), 'g');
  return (text) => text.replace(any, (key) => values.get(key) ?? key);
}

function portsOf(input: FlakeInput): Port[] {
  const { allocation, spec } = input;
  let next = FIRST_FD;
  return inlineOf(input).interfaces.map((entry, at) => ({
    ...entry,
    id: allocation.interfaceNames[at] ?? '',
    mac: allocation.macs[at] ?? '',
    // One queue for each processor.
    fds: Array.from({ length: entry.type === 'macvtap' ? spec.vcpu : 0 }, () => next++),
  }));
}

/** QEMU's arguments for one interface. Their values were checked by the schema, and need no escapes. */
function interfaceWords(port: Port, input: FlakeInput, transport: string, romfile: string): string[] {
  const { vcpu } = input.spec;
  const hasQueues = vcpu > 1 && (port.type === 'tap' || port.type === 'macvtap');
  const queues = hasQueues && transport === 'pci' ? `,mq=on,vectors=${2 * vcpu + 2}` : '';
  const device = `virtio-net-${transport},netdev=${port.id},mac=${port.mac}${romfile}${queues}`;
  return ['-netdev', backend(port, input), '-device', device];
}

function backend(port: Port, input: FlakeInput): string {
  const { id, fds } = port;
  const { spec, allocation } = input;
  switch (port.type) {
    case 'user': {
      const source = inlineOf(input);
      const forwards = (forwardsItself(source) ? source.forwards : []).map(
        ({ protocol, guestPort }, at) => `,hostfwd=${protocol}::${allocation.hostPorts[at]}-:${guestPort}`,
      );
      return `user,id=${id}${forwards.join('')}`;
    }
    case 'bridge':
      return `bridge,id=${id},br=${port.bridge},helper=/run/wrappers/bin/qemu-bridge-helper`;
    case 'tap':
      return `tap,id=${id},ifname=${id},script=no,downscript=no${spec.vcpu > 1 ? `,queues=${spec.vcpu}` : ''}`;
    case 'macvtap':
      return `tap,id=${id},${fds.length === 1 ? 'fd' : 'fds'}=${fds.join(':')}`;
  }
}

/** The scripts that create and delete the VM's interfaces on the host, and the lists of them. */
function networkFiles(ports: readonly Port[], input: FlakeInput, notes: RunnerNotes): Record<string, string> {
  const flags = ['vnet_hdr', ...(input.spec.vcpu > 1 ? ['multi_queue'] : [])];
  const text = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');
  const script = (options: string, lines: readonly string[]): string =>
    text([`#!${notes.shell}`, `set -${options}`, `PATH='${notes.path}' ip=ip`, ...lines]);
  // /sys shows the links of the network namespace in which it was mounted.
  const gone = (id: string): string => `[ ! -e /proc/sys/net/ipv4/conf/${id} ] || $ip link delete ${id}`;
  const files: Record<string, string> = { 'share/microvm/tap-flags': text(flags) };
  const add = (kind: string, ids: readonly string[], listed: readonly string[], up: readonly string[]): void => {
    if (ids.length === 0) return;
    files[`share/microvm/${kind}-interfaces`] = text(listed);
    files[`bin/${kind}-up`] = script('eu', up);
    files[`bin/${kind}-down`] = script('u', ids.map(gone));
  };

  const taps = ports.flatMap(({ type, id }) => (type === 'tap' ? [id] : []));
  const tapUp = taps.flatMap((id) => [
    gone(id),
    `$ip tuntap add name ${id} mode tap user microvm ${flags.join(' ')}`,
    `$ip link set ${id} up`,
  ]);
  add('tap', taps, taps, [...tapUp, ...routeCommands(inlineOf(input), input.allocation)]);

  const macvtaps = ports.filter((port) => port.type === 'macvtap');
  const macvtapUp = macvtaps.flatMap(({ id, mac, link, mode }) => [
    gone(id),
    `$ip link add link ${link} name ${id} address ${mac} type macvtap mode ${mode}`,
    // The guest needs the multicasts of IPv6, and the host must not answer for it.
    `$ip link set ${id} allmulticast on`,
    `[ ! -e /proc/sys/net/ipv6/conf/${id} ] || echo 1 >/proc/sys/net/ipv6/conf/${id}/disable_ipv6`,
    `$ip link set ${id} up`,
    `chown microvm:kvm /dev/tap$(cat /sys/class/net/${id}/ifindex)`,
  ]);
  add(
    'macvtap',
    macvtaps.map(({ id }) => id),
    macvtaps.map(({ id, mac, link, mode }) => `${id} ${mac} ${link} ${mode}`),
    macvtapUp,
  );
  return files;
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
  const settings = settingsDisk(guestFiles(inlineOf(input), input.allocation));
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
