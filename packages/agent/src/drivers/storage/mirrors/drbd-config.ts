/** The configuration of one DRBD resource, as drbd.conf(5) describes it for the versions 8.4 and 9. */
import type { DrbdSetup } from '@n3x/core/ports/mirrors';

/**
 * drbdadm takes this name for its own host, whatever `uname -n` says (`set_me_in_resource` in drbd-utils). With the real
 * name, it would no longer know a resource after the host was renamed, and could neither promote nor thaw it.
 */
const THIS_HOST = '_this_host';

/** The values for the file of a resource. None of them comes from a user's text. */
export interface ResourceFile {
  readonly name: string;
  readonly setup: DrbdSetup;
  /** Major version of the kernel's module. */
  readonly version: 8 | 9;
  /** The block device with the image. */
  readonly disk: string;
  /** The command line of the fence-peer handler. */
  readonly handler: string;
}

function section(title: string, lines: readonly string[]): string[] {
  return [`${title} {`, ...lines.map((line) => `  ${line}`), '}'];
}

function quoted(text: string): string {
  return `"${text.replace(/["\\]/g, '\\$&')}"`;
}

/** The text of the file. It sets everything that safety needs, since the host's `common` section may say otherwise. */
export function resourceText({ name, setup, version, disk, handler }: ResourceFile): string {
  const { minor, port, node, pairedAt } = setup;
  const fencing = 'fencing resource-and-stonith;';
  const on = (host: string, id: number, address: string): string[] =>
    section(`on ${quoted(host)}`, [
      ...(version === 9 ? [`node-id ${id};`] : []),
      address.includes(':') ? `address ipv6 [${address}]:${port};` : `address ipv4 ${address}:${port};`,
    ]);
  const peerName = `${name}-peer`;
  const lines = section(`resource ${name}`, [
    `device /dev/drbd${minor} minor ${minor};`,
    `disk ${disk};`,
    'meta-disk internal;',
    ...(version === 9 ? section('options', ['auto-promote no;', 'quorum off;']) : []),
    ...section('handlers', [`fence-peer ${quoted(handler)};`]),
    ...section('disk', [
      ...(version === 8 ? [fencing] : []),
      ...['on-io-error detach;', 'disk-flushes yes;', 'md-flushes yes;'],
      ...['c-fill-target 1M;', 'c-min-rate 10M;', 'c-max-rate 400M;'],
    ]),
    ...section('net', [
      ...(version === 9 ? [fencing] : []),
      ...['protocol C;', 'allow-two-primaries no;', 'on-congestion block;'],
      ...[
        'after-sb-0pri disconnect;',
        'after-sb-1pri disconnect;',
        'after-sb-2pri disconnect;',
        'rr-conflict disconnect;',
      ],
      // A peer counts as lost after 5 s of silence, which is before its lease ends.
      ...['ping-int 3;', 'ping-timeout 20;', 'connect-int 3;', 'max-buffers 8000;'],
      // Two ends that differ in this setting do not connect, so it is only set once all hosts support it.
      ...(setup.compares === true ? ['verify-alg sha256;'] : []),
      // The value is not really secret. It keeps a former peer from being mistaken for the current one.
      ...['cram-hmac-alg sha256;', `shared-secret "${name}-${pairedAt}";`],
    ]),
    ...on(THIS_HOST, node, setup.address),
    ...on(peerName, 1 - node, setup.peerAddress),
    ...(version === 9 ? section('connection-mesh', [`hosts ${quoted(THIS_HOST)} ${quoted(peerName)};`]) : []),
  ]);
  return `# Written by n3xd. Changes are lost.\n${lines.join('\n')}\n`;
}
