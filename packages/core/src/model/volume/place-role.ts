/**
 * Recognises whose a writable image or share is, from its path on the host and its mount point in the guest:
 *
 * - `own`: the guest's state. n3x takes it over as soon as its VM needs a snapshot, a backup or a replica.
 * - `host`: it may be the host's, such as a media library. n3x takes it only by its name.
 * - `system`: a directory of the host's system, which is never a volume.
 * - `journal`: the guest's log, which stays on the host where it was written.
 * - `secrets` and `store`: each host provides its own, unless n3x carries the secrets.
 */

import { type DataPlace, isBelow, isInVmDirectory, isOnDisk } from './data-place.ts';

/** Where sops-nix, agenix, systemd and colmena put secrets. */
const SECRETS = /^\/(?:run\/(?:secrets(?:-for-users)?|agenix|keys|credentials)(?:\.d)?|etc\/secrets)(?:\/|$)/;
const STORE = /^\/nix(?:$|\/(?:store|var)(?:\/|$))/;
const JOURNAL = '/var/log/journal';

/** Directories that hold the data of many, and trees that belong to the host's system as a whole. */
const SYSTEM_FOLDER = /^\/(?:etc|home|root|srv|opt|mnt|media|tmp|var|var\/(?:lib|log|cache|tmp))?$/;
const SYSTEM_TREE = /^\/(?:proc|sys|dev|run|var\/run|boot|usr|bin|sbin|lib|lib64)(?:\/|$)/;

/** The mount points at which a NixOS guest keeps its state. */
const STATE = /^\/(?:(?:nix\/)?persist(?:ent)?|state|etc(?:\/.*)?|var(?:\/lib(?:\/private)?(?:\/[^/]+)?)?)?$/;

/** Whether an absolute path must never become a volume. */
export function isSystemPath(path: string): boolean {
  return SYSTEM_FOLDER.test(path) || SYSTEM_TREE.test(path) || STORE.test(path);
}

function wordsOf(text: string): string {
  return `-${(text.toLowerCase().match(/[a-z0-9]+/g) ?? []).join('-')}-`;
}

/** The name alone proves nothing: a guest `photos` may show the host's `/tank/photos`. Nor does the mount point alone. */
function isGuestFolder(path: string, mountPoint: string, vm: string): boolean {
  const hasName = (text: string) => wordsOf(text).includes(wordsOf(vm));
  if (!hasName(path)) return false;
  if (/-(?:(?:micro)?vms?|guests?)-/.test(wordsOf(path))) return true;
  if (/^\/(?:home|root|etc|mnt|media)\//.test(path)) return false;
  return STATE.test(mountPoint) || hasName(path.slice(0, path.lastIndexOf('/')));
}

/** Whether a place is a share of a host's secrets, writable or not. One in the VM's directory is the guest's data. */
export function isSecretShare(place: DataPlace): boolean {
  return place.type === 'share' && !isInVmDirectory(place) && roleOf(place, '') === 'secrets';
}

function roleOf(place: DataPlace, vm: string): DataPlace['role'] {
  const { type, path, mountPoint = '' } = place;
  if (type === 'share') {
    if (STORE.test(path)) return 'store';
    if (SECRETS.test(path) || SECRETS.test(mountPoint)) return 'secrets';
    if (isBelow(path, JOURNAL) || isBelow(mountPoint, JOURNAL)) return 'journal';
  }
  if (isInVmDirectory(place)) return undefined;
  if (type === 'share' && /[/-](?:secrets|sops-nix|agenix)$/.test(mountPoint)) return 'secrets';
  if (isSystemPath(path)) return 'system';
  return type === 'image' || isGuestFolder(path, mountPoint, vm) ? 'own' : 'host';
}

/** A place of the guest with the name `vm`, with its role. */
export function withRole(place: DataPlace, vm: string): DataPlace {
  const role = isOnDisk(place) && place.readOnly !== true ? roleOf(place, vm) : undefined;
  return role === undefined ? place : { ...place, role };
}

/** Whether a folder is taken as one that others use too, unless its user says otherwise. */
export function mayBeOfHost(place: DataPlace): boolean {
  return place.role === 'host' || (place.role === 'secrets' && !isInVmDirectory(place));
}

/** Whether a place has files that only a host can give the guest, such as its keys. */
export function isInput(place: DataPlace): boolean {
  return (
    (place.readOnly === true || place.role === 'secrets') && !isInVmDirectory(place) && place.path !== '/nix/store'
  );
}
