/** Reads the output of `drbdsetup events2 --now --statistics` and `drbdsetup show`, from DRBD 8.4 and 9. */
import type { ObservedDrbd } from '@n3x/core/ports/mirrors';

/** The state of a resource in the kernel. */
export interface DrbdStatus
  extends Pick<ObservedDrbd, 'disk' | 'link' | 'isPeerOpen' | 'isComparing' | 'differingKib'> {
  readonly isPrimary: boolean;
  /** Whether DRBD holds back all reads and writes. */
  readonly isFrozen: boolean;
  /** The size of the device. */
  readonly sizeKib: number;
  /** How much this host has read of its image since the image was attached. */
  readonly readKib: number;
  /** Set while the connected peer has an image that is up to date. */
  readonly isPeerGood?: true;
  /** Set while the connected peer's image is inconsistent. */
  readonly isPeerPartial?: true;
  /** Set while the ends tell each other which blocks they have changed. */
  readonly isExchanging?: true;
  /** Set if a flush has failed. The image is still attached, but counts as failed. */
  readonly hasLostFlush?: true;
}

/** Fields by `OBJECT.KEY`, as in `device.disk`. */
type Fields = Map<string, string>;

/** Condenses a disk state of DRBD. `partial` means blank, or being resynchronised. */
function diskOf(state: string | undefined): DrbdStatus['disk'] {
  if (state === 'UpToDate' || state === 'Consistent') return 'good';
  if (state === 'Outdated') return 'outdated';
  return state === undefined || ['Diskless', 'Failed', 'Detaching'].includes(state) ? 'failed' : 'partial';
}

function isComparing(fields: Fields): boolean {
  return fields.get('peer-device.replication')?.startsWith('Verify') === true;
}

/**
 * Condenses the state of the connection:
 * - `alone`: disconnected, and not looking for the peer
 * - `searching`: looking for the peer
 * - `equal`: connected, and both images are up to date
 * - `blank`: connected, and both images are inconsistent, as new ones are
 * - `unequal`: connected in any other state
 */
function linkOf(fields: Fields): DrbdStatus['link'] {
  const connection = fields.get('connection.connection') ?? 'StandAlone';
  if (connection !== 'Connected') return connection === 'StandAlone' ? 'alone' : 'searching';
  if (fields.get('peer-device.replication') !== 'Established' && !isComparing(fields)) return 'unequal';
  const disks = `${fields.get('device.disk')} ${fields.get('peer-device.peer-disk')}`;
  if (disks === 'UpToDate UpToDate') return 'equal';
  return disks === 'Inconsistent Inconsistent' ? 'blank' : 'unequal';
}

function statusOf(fields: Fields): DrbdStatus {
  const link = linkOf(fields);
  const isPrimary = fields.get('resource.role') === 'Primary';
  const peerDisk = link === 'alone' || link === 'searching' ? undefined : fields.get('peer-device.peer-disk');
  const isPeerGood = peerDisk === 'UpToDate';
  const common = {
    isPrimary,
    isFrozen: (fields.get('resource.suspended') ?? 'no') !== 'no',
    sizeKib: Number(fields.get('device.size') ?? 0),
    readKib: Number(fields.get('device.read') ?? 0),
    ...(fields.get('connection.role') === 'Primary' && ({ isPeerOpen: true } as const)),
    ...(isPeerGood && { isPeerGood }),
    ...(fields.get('peer-device.replication')?.startsWith('WFBitMap') && ({ isExchanging: true } as const)),
    ...(peerDisk === 'Inconsistent' && ({ isPeerPartial: true } as const)),
  };
  const disk = diskOf(fields.get('device.disk'));
  // After a failed flush, DRBD only stops flushing, and still calls the disk good. Report it as failed, but only on a
  // secondary with a good peer: the last good image must stay in use.
  const isStillFlushing = (fields.get('resource.write-ordering') ?? 'flush') === 'flush';
  if (!isStillFlushing && isPeerGood && !isPrimary && disk !== 'failed')
    return { ...common, disk: 'failed', link: 'unequal', hasLostFlush: true };
  const differingKib = link === 'equal' ? Number(fields.get('peer-device.out-of-sync') ?? 0) : 0;
  return {
    ...common,
    disk,
    link,
    ...(isComparing(fields) && { isComparing: true }),
    ...(differingKib > 0 && { differingKib }),
  };
}

/** Parses lines such as `exists device name:NAME disk:UpToDate`, and returns the status of each resource by name. */
export function parseStatus(text: string): Map<string, DrbdStatus> {
  const resources = new Map<string, Fields>();
  for (const line of text.split('\n')) {
    const [verb, object, ...words] = line.trim().split(' ');
    const name = words.find((word) => word.startsWith('name:'))?.slice('name:'.length);
    if (verb !== 'exists' || name === undefined) continue;
    const fields = resources.get(name) ?? new Map<string, string>();
    resources.set(name, fields);
    for (const word of words) {
      const colon = word.indexOf(':');
      fields.set(`${object}.${word.slice(0, colon)}`, word.slice(colon + 1));
    }
  }
  return new Map([...resources].map(([name, fields]) => [name, statusOf(fields)]));
}

/** The settings of a resource in the kernel. */
export interface DrbdSettings {
  /** Whether two hosts may be primary at once. */
  readonly allowsSecond: boolean;
  /** The block device with its image, while it has one. */
  readonly backing: string | undefined;
}

/**
 * Returns the settings of each resource in the output of `drbdsetup show`, by name. That output omits settings that
 * have their default value.
 */
export function parseSettings(text: string): Map<string, DrbdSettings> {
  const sections = text.split(/^resource /m).slice(1);
  return new Map(
    sections.map((section) => [
      /^"?([^\s"]*)/.exec(section)?.[1] ?? '',
      {
        allowsSecond: /^\s*allow-two-primaries\s+yes;/m.test(section),
        backing: /^\s*disk\s+"(\/dev\/[^"]+)";/m.exec(section)?.[1],
      },
    ]),
  );
}
