/**
 * Converts a declaration to the values of flake options, as far as options can express its settings. Each `ofX`
 * function converts one part.
 */
import type { Declaration } from '@n3x/core/api/collection-routes';
import type { Mapping } from '@n3x/core/model/device/device';
import type { NetworkSpec } from '@n3x/core/model/network/network';
import { ruleText } from '@n3x/core/model/network/network-rule';
import type { Quotas } from '@n3x/core/model/project/project';
import { formatSizeMib } from '@n3x/core/model/quantity';
import type { Retention } from '@n3x/core/model/snapshot/retention';
import { isMachineVolume, ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import type { InlineSource, VmSpec } from '@n3x/core/model/vm/vm';
import type { Protection } from '@n3x/core/model/volume/protection';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import { RESOURCES } from '../../../sdk/requests/project-settings.ts';
import { currentFlagTexts, secondsText, volumeText } from '../../../sdk/requests/vm-flag-texts.ts';
import { VM_FLAGS } from '../../../sdk/requests/vm-flags.ts';
import { DISK_MOUNT } from '../../../sdk/requests/volume.ts';
import { valueOfTexts } from './entries.ts';
import { entryKindOf, type FlakeOption, type RETENTION_UNITS, type Values } from './option-types.ts';
import type { Group } from './options.ts';

/** Builds an object with sorted keys, because Nix sorts the names of a set. */
function sortedObject(entries: readonly (readonly [string, unknown])[]): Values {
  return Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

/** A list with one item needs no brackets. */
function unwrapSingle(items: readonly unknown[] | undefined): unknown {
  return items?.length === 1 ? items[0] : items;
}

function ofRetention({
  last,
  hours,
  days,
  weeks,
  months,
  years,
}: Retention): Record<keyof typeof RETENTION_UNITS, unknown> {
  return { last, hourly: hours, daily: days, weekly: weeks, monthly: months, yearly: years };
}

function ofNetwork({ ipv4, ipv6, dns, holdSeconds, link, rules }: NetworkSpec): Values {
  const gateways = [ipv4?.gateway ?? [], ipv6?.gateway ?? []].flat();
  // On a VLAN, `--gateway` always means an external router. So omit it when the link names no gateway.
  const omitsGateway = link?.vlan !== undefined && link.gateway === undefined;
  return {
    ipv4: ipv4?.subnet,
    ipv6: ipv6?.subnet,
    vxlan: link?.vxlan,
    vlan: link?.vlan,
    bridge: link?.bridge,
    trunk: link?.trunk && [...(link.untagged ? ['untagged'] : []), ...link.trunk],
    allow: rules?.map(ruleText),
    mtu: link?.mtu,
    gateway: omitsGateway ? undefined : gateways.length > 0 ? unwrapSingle(gateways) : link?.gateway,
    dns,
    exclude: [...(ipv4?.exclude ?? []), ...(ipv6?.exclude ?? [])],
    hold: link?.bridge === undefined ? secondsText(holdSeconds) : undefined,
  };
}

/** Converts each quota to `MAXIMUM`, or to `GUARANTEED..MAXIMUM`. */
function ofQuotas(quotas: Quotas): Values {
  return Object.fromEntries(
    Object.entries(RESOURCES).map(([name, resource]) => {
      const { guaranteed, maximum } = quotas[resource] ?? {};
      const amount = (value?: number) => (value && resource.endsWith('Mib') ? formatSizeMib(value) : value);
      return [name, guaranteed === undefined ? amount(maximum) : `${amount(guaranteed)}..${amount(maximum) ?? ''}`];
    }),
  );
}

function ofMapping(mapping: Mapping): Values {
  if (mapping.type === 'folder') return { folder: mapping.path };
  if (mapping.type === 'usb') return { usb: mapping.id, serial: mapping.serial, port: mapping.port };
  return { pci: sortedObject(mapping.functions.map(({ address, id }) => [address, id])), rom: mapping.rom };
}

function ofProtection({ replicateSeconds, replicas, snapshotSeconds, retention, backup }: Protection): Values {
  return {
    replicate: replicateSeconds === 0 ? 'off' : replicateSeconds && secondsText(replicateSeconds),
    replicas,
    snapshots: snapshotSeconds && secondsText(snapshotSeconds),
    keep: retention && ofRetention(retention),
    backup,
  };
}

/**
 * Converts the volumes. The first becomes the options `disk` and `image`, unless it has settings that those cannot
 * express.
 */
function ofVolumes({ volumes, boot }: InlineSource): Values {
  // Leave out the volumes that n3x adds to an image-based VM for the machine itself.
  const all = volumes.filter((one) => boot === undefined || !isMachineVolume(one));
  const [first] = all;
  const hasDiskLayout = boot ? first?.fsType === 'none' : first?.mountPoint === DISK_MOUNT && first.fsType === 'ext4';
  const fitsDiskOption =
    hasDiskLayout && first?.name === ROOT_VOLUME && (first.pool ?? first.bus ?? first.keep) === undefined;
  return {
    ...(fitsDiskOption && { disk: formatSizeMib(first.sizeMib), image: first.image }),
    volumes: all.slice(fitsDiskOption ? 1 : 0).map((one) => {
      // `volumeText` omits the file system if it is ext4. For an image-based VM the default is `none`, so pass that as
      // ext4 to have it omitted.
      const isDefault = boot !== undefined && one.fsType === 'none';
      return `${volumeText(isDefault ? { ...one, fsType: 'ext4' } : one)}${one.image ? `,image=${one.image}` : ''}`;
    }),
  };
}

/** Returns the value that a spec has for the option of one flag of `vm create`. Undefined if it has none. */
function ofFlag(option: FlakeOption, spec: VmSpec): unknown {
  const { name, type, flag } = option;
  const vmFlag = VM_FLAGS.find(({ long }) => long === flag?.long);
  const texts = vmFlag === undefined || name === 'zone' ? [] : currentFlagTexts(spec, vmFlag);
  const [text] = texts;
  if (text === undefined) return undefined;
  if (type === 'pairs') return sortedObject(texts.map((pair) => [pair.replace(/=.*/, ''), pair.replace(/^.*?=/, '')]));
  if (type === 'strings' || type === 'contents' || entryKindOf(option) !== undefined) return texts;
  if (type === 'words') return text.split(',');
  // Only a module of the form `FLAKE#ATTRIBUTE` can be written as a string.
  if (type === 'modules') return texts.filter((one) => /^\S+#\S+$/.test(one));
  if (type === 'bool') return text !== 'off';
  return type === 'int' || (typeof type === 'object' && 'range' in type) ? Number(text) : text;
}

function ofSpec(options: readonly FlakeOption[], spec: VmSpec): Values {
  const { source } = spec;
  const values = Object.fromEntries(options.map((option) => [option.name, ofFlag(option, spec)]));
  if (source.kind === 'flake') return values;
  return { ...values, ...ofVolumes(source), net: values['net'] ?? [], tpm: source.boot?.tpm };
}

/** Converts the arguments of a flag to entries. If the flag's parser refuses them, they stay as strings. */
function withEntries(option: FlakeOption | undefined, value: unknown): unknown {
  const kind = option && entryKindOf(option);
  try {
    return kind !== undefined && Array.isArray(value) ? valueOfTexts(kind, value) : value;
  } catch (error) {
    if (error instanceof UsageError) return value;
    throw error;
  }
}

/** Converts a declaration to the values of its options. Some are undefined. */
export function valuesOf({ options }: Group, object: Declaration): Values {
  return Object.fromEntries(
    Object.entries(ofObject(options, object)).map(([key, value]) => [
      key,
      withEntries(
        options.find(({ name }) => name === key),
        value,
      ),
    ]),
  );
}

function ofObject(options: readonly FlakeOption[], object: Declaration): Values {
  switch (object.kind) {
    case 'network':
      return ofNetwork(object.spec);
    case 'project':
      return { ...ofQuotas(object.quotas), strategy: object.strategy, ...object.approved };
    case 'backuptarget': {
      const { kind: _kind, name: _name, ...settings } = object;
      return settings;
    }
    case 'backupschedule': {
      const { select, at, keep, timeZone, target, quiesce, copyTo, verifyDays, testDays } = object;
      const days = (count?: number) => count && `${count}d`;
      const texts = { at: unwrapSingle(at), keep: ofRetention(keep), verify: days(verifyDays), test: days(testDays) };
      return { select, ...texts, timeZone, target, quiesce, copyTo };
    }
    case 'image': {
      const { source, system, format } = object;
      return {
        ...(source.type === 'url' && { source: source.url, sha256: source.sha256 }),
        ...(source.type === 'catalogue' && { source: source.entry }),
        arch: system?.replace('-linux', ''),
        raw: format && true,
      };
    }
    case 'device':
      return { hosts: sortedObject(object.mappings.map((one) => [one.host, ofMapping(one)])), grant: object.projects };
    case 'vm': {
      const { spec, power, volumes } = object;
      const protection =
        volumes && sortedObject(Object.entries(volumes).map(([name, one]) => [name, ofProtection(one)]));
      return {
        ...ofSpec(options, spec),
        power,
        atNextStart: object.atNextStart,
        protected: object.protected,
        protection,
      };
    }
    case 'vmset': {
      const { template, replicas, maxUnavailable, onFailure, power } = object;
      return { ...ofSpec(options, template), count: replicas, maxUnavailable, onFailure, power };
    }
  }
}
