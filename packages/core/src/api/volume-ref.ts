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
 * Returns the volumes that match `ref`. It tries three steps, and the first with a match wins: the uid; the name or
 * `VM.NAME`; `VM-NAME`, or either form without the VM's project. Replaced volumes are tried last, because they share
 * their names with their successors.
 */
export function volumesMatching<T extends VolumeNames>(ref: string, volumes: readonly T[]): T[] {
  const withoutProject = (owner: string): string => owner.slice(owner.indexOf('.') + 1);
  const matchers: readonly ((volume: T) => boolean)[] = [
    ({ uid }) => ref === uid,
    ({ owner, name }) => ref === name || ref === `${owner}.${name}`,
    ({ owner, name }) =>
      [`${owner}-${name}`, `${withoutProject(owner)}-${name}`, `${withoutProject(owner)}.${name}`].includes(ref),
  ];
  for (const isReplaced of [false, true]) {
    for (const matches of matchers) {
      const found = volumes.filter((volume) => volume.isReplaced === isReplaced && matches(volume));
      // If `ref` names a VM, prefer the volume that is attached to it: a detached one may have the same names as a
      // current volume of its former VM.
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
