/**
 * Generates the configuration of one DRBD resource, which mirrors one volume between two hosts. drbd.conf(5) describes
 * the format for the versions 8.4 and 9.
 */
import type { DrbdSetup } from '@n3x/core/ports/mirrors';

/**
 * drbdadm takes this name for its own host, whatever `uname -n` says (`set_me_in_resource` in drbd-utils). With the
 * real name, drbdadm would no longer know a resource after the host was renamed, and could neither make it primary nor
 * resume its I/O.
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
  /** The command line of the fence-peer handler, which DRBD runs to ask whether it may write without its peer. */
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
  const hostSection = (host: string, id: number, address: string): string[] =>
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
      // The value is not really secret. `pairedAt` differs for each pairing of two hosts, which keeps a former peer
      // from being mistaken for the current one.
      ...['cram-hmac-alg sha256;', `shared-secret "${name}-${pairedAt}";`],
    ]),
    ...hostSection(THIS_HOST, node, setup.address),
    ...hostSection(peerName, 1 - node, setup.peerAddress),
    ...(version === 9 ? section('connection-mesh', [`hosts ${quoted(THIS_HOST)} ${quoted(peerName)};`]) : []),
  ]);
  return `# Written by n3xd. Changes are lost.\n${lines.join('\n')}\n`;
}
