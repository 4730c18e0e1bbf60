/**
 * Converts a spec back into flag arguments, so that a form can show a VM's settings, and resend the unchanged items of
 * a list.
 */

import type { NetworkChoice } from '@n3x/core/model/network/vm-address';
import { formatSizeMib } from '@n3x/core/model/quantity';
import type { Probe } from '@n3x/core/model/vm/health';
import type { Forward, Interface, VmSpec, Volume } from '@n3x/core/model/vm/vm';
import type { VmFlag } from './flag-kinds.ts';

const joined = (...parts: readonly (string | false | undefined)[]) => parts.filter(Boolean).join(',');
const option = (key: string, value: string | undefined) => value !== undefined && `${key}=${value}`;

/** A value of `--net`. */
export function interfaceText(one: Interface): string {
  if (one.type === 'user') return joined('user', option('mac', one.mac));
  const options = [option('network', one.network), option('address', one.ipv4), option('address', one.ipv6)];
  const mac = option('mac', one.mac);
  if (one.type === 'bridge') return joined(`bridge:${one.bridge}`, ...options, mac);
  if (one.type === 'macvtap') return joined(`macvtap:${one.link}:${one.mode}`, ...options, mac);
  return joined((one.routed || one.network === undefined) && 'tap', ...options, one.routed && 'routed', mac);
}

/** A value of `--network`. */
export function networkChoiceText({ network, ipv4, ipv6 }: NetworkChoice): string {
  return joined(network, option('address', ipv4), option('address', ipv6));
}

/** A value of `--forward`. It cannot name both a port of the host and one of the cluster. */
export function forwardText({ protocol, hostPort, guestPort, clusterPort }: Forward): string {
  const outerPort = clusterPort ?? hostPort;
  const ports = `${outerPort === undefined ? '' : `${outerPort}:`}${guestPort}${protocol === 'udp' ? '/udp' : ''}`;
  return joined(ports, clusterPort !== undefined && 'cluster');
}

/**
 * A value of `--volume` for an update. It omits `from=` and `image=`, because an update keeps the origin of a volume.
 */
export function volumeText({ name, sizeMib, mountPoint, fsType, pool, bus, keep }: Volume): string {
  return joined(
    `name=${name},size=${formatSizeMib(sizeMib)}`,
    option('mount', mountPoint),
    fsType !== 'ext4' && `fs=${fsType}`,
    option('pool', pool),
    option('bus', bus),
    keep && 'keep',
  );
}

/** The values of `--iso`. Empty drives become `none`, and trailing ones are left out. */
export function driveTexts(drives: readonly (string | null)[]): string[] {
  return drives.slice(0, drives.findLastIndex(Boolean) + 1).map((image) => image ?? 'none');
}

function probeText(probe: Probe): string {
  if (probe.type === 'console') return `console:${probe.pattern}`;
  if (probe.type === 'tcp') return `tcp:${probe.port}`;
  if (probe.type === 'http') return `http:${probe.port}${probe.path}`;
  return probe.type === 'command' ? `command:${JSON.stringify(probe.argv)}` : probe.type;
}

/** A duration as flags take it. */
export function secondsText(seconds: number): string {
  if (seconds > 0 && seconds % 3600 === 0) return `${seconds / 3600}h`;
  return seconds > 0 && seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`;
}

type Formatter = (spec: VmSpec) => readonly string[] | undefined;

const inlineSource = ({ source }: VmSpec) => (source.kind === 'inline' ? source : undefined);
const pairs = (labels: Readonly<Record<string, string>>) => Object.entries(labels).map((pair) => pair.join('='));
const affinityTexts = (all: VmSpec['placement']['spread']) =>
  all?.map(({ label, per, weight }) => `${label}:${per}:${weight}`);

/** Formatters for the flags whose settings are more complex than a word, a number or a list of words. */
const FORMATTERS: Readonly<Record<string, Formatter>> = {
  flake: ({ source }) => (source.kind === 'flake' ? [`${source.ref}#${source.attribute}`] : []),
  network: ({ source }) => (source.kind === 'flake' ? source.networks?.map(networkChoiceText) : []),
  net: (spec) => inlineSource(spec)?.interfaces.map(interfaceText),
  forward: (spec) => inlineSource(spec)?.forwards.map(forwardText),
  volume: (spec) => inlineSource(spec)?.volumes.map(volumeText),
  share: (spec) => inlineSource(spec)?.shares?.map(({ name, mountPoint }) => `${name}:${mountPoint}`),
  module: (spec) =>
    inlineSource(spec)?.modules.map((one) => (one.kind === 'flake' ? `${one.ref}#${one.attribute}` : one.name)),
  iso: (spec) => driveTexts(inlineSource(spec)?.boot?.cdroms ?? []),
  boot: (spec) => [inlineSource(spec)?.boot?.order.join() ?? []].flat(),
  cloudInit: (spec) => [inlineSource(spec)?.boot ?? []].flat().map(({ cloudInit }) => (cloudInit ? 'on' : 'off')),
  label: ({ labels }) => pairs(labels),
  require: ({ placement }) => pairs(placement.requireLabels),
  atMost: ({ placement }) => placement.limits?.map(({ max, label, per }) => `${max}:${label}:${per}`),
  prefer: ({ placement }) => placement.prefer?.map(({ label, weight }) => `${label}:${weight}`),
  spread: ({ placement }) => affinityTexts(placement.spread),
  pack: ({ placement }) => affinityTexts(placement.pack),
  ready: ({ readiness }) => [probeText(readiness)],
  health: ({ health }) => health?.probe && [probeText(health.probe)],
};

/**
 * Returns the arguments with which a flag would produce the spec's current setting. For a flag without a value that is
 * `true` or nothing. A module from a file gives only its name, which cannot be parsed back.
 */
export function currentFlagTexts(spec: VmSpec, { name, path }: Pick<VmFlag, 'name' | 'path'>): readonly string[] {
  const writer = FORMATTERS[name];
  if (writer !== undefined) return writer(spec) ?? [];
  const field = path.at(-1);
  if (field === undefined) return [];
  const value = path.reduce<unknown>((part, key) => Reflect.get(Object(part), key), spec);
  if (typeof value !== 'number') return [value || []].flat().map(String);
  if (field.endsWith('Seconds')) return [secondsText(value)];
  return [field.includes('Mib') ? formatSizeMib(value) : String(value)];
}
