/** How users name volumes. n3xctl uses this too, so it loads no schemas. */

export interface VolumeNames {
  readonly uid: string;
  readonly name: string;
  /** Its VM, or its last VM. */
  readonly owner: string;
  /** Its VM now. */
  readonly vm: string | null;
  /** Whether a restore or a failover has put another volume in its place. */
  readonly isReplaced: boolean;
}

/** Whether a text is the uid of a volume. */
export function isVolumeUid(ref: string): boolean {
  return /^v\d+-\d+$/.test(ref);
}

/**
 * Returns the volumes that match `ref`: by uid, by name, by `VM.NAME` or by `VM-NAME`, where the VM's project may be
 * omitted. The first of these forms that matches wins. Replaced volumes are tried last, because they share their names
 * with their successors.
 */
export function volumesCalled<T extends VolumeNames>(ref: string, volumes: readonly T[]): T[] {
  const short = (owner: string): string => owner.slice(owner.indexOf('.') + 1);
  const matchers: readonly ((volume: T) => boolean)[] = [
    ({ uid }) => ref === uid,
    ({ owner, name }) => ref === name || ref === `${owner}.${name}`,
    ({ owner, name }) => [`${owner}-${name}`, `${short(owner)}-${name}`, `${short(owner)}.${name}`].includes(ref),
  ];
  for (const isReplaced of [false, true]) {
    for (const fits of matchers) {
      const found = volumes.filter((volume) => volume.isReplaced === isReplaced && fits(volume));
      // Prefer the attached volume: a detached one may have the same names as a current volume of its former VM.
      const attached = found.filter(({ vm, name }) => vm !== null && ref !== name);
      if (found.length > 0) return attached.length === 1 ? attached : found;
    }
  }
  return [];
}

/** Returns the error message for a `ref` that matches several volumes. */
export function ambiguousText(ref: string, found: readonly { uid: string; vm: string | null }[]): string {
  const uids = found.slice(0, 8).map(({ uid, vm }) => `${uid}${vm === null ? '' : ` of VM ${vm}`}`);
  return `${ref} is ambiguous (${uids.join(', ')}): use one of these uids`;
}
