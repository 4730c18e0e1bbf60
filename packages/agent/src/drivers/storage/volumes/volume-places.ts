/**
 * Finds the directories of volumes in a pool (a `Place` is one of them), and tells which host created each. A uid is
 * unique within a cluster, but every cluster counts from 1, and a disk may come from another machine or be shared. If
 * others left a directory under the same uid, it stays, and this host's directory gets a longer name next to it.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { isOwnMark, ownMarks } from '@n3x/core/host/marks';
import { exists, namesIn } from '../../../base/files.ts';
import { type MemberView, readMark, writeMark } from '../../../base/mark.ts';

/** What a directory is: a volume, an unfinished copy, an unfinished new volume, or a volume that is being removed. */
export type PlaceKind = 'volume' | 'copy' | 'new' | 'removed';

/**
 * Matches the name of a volume's directory: `UID`, or `.UID.KIND` for the other kinds. `@` and 8 hex digits may follow
 * the uid.
 */
const DIRECTORY_NAME = /^(\.?)(v\d{1,16}-\d{1,4})(?:@[0-9a-f]{8})?(?:\.(copy|new|removed))?$/;

/** A directory of a volume, by its name. */
export interface Place {
  readonly uid: string;
  readonly kind: PlaceKind;
  /** Absolute path. */
  readonly path: string;
}

/** Parses the name of an entry in a pool's directory. Undefined when it is not the directory of a volume. */
export function placeOf(pool: string, name: string): Place | undefined {
  const [, dot, uid, suffix] = DIRECTORY_NAME.exec(name) ?? [];
  // A name must have both the leading dot and the suffix, or neither.
  if (uid === undefined || (dot === '.') !== (suffix !== undefined)) return undefined;
  const kind = suffix === 'copy' || suffix === 'new' || suffix === 'removed' ? suffix : 'volume';
  return { uid, kind, path: join(pool, name) };
}

function pathOf(pool: string, base: string, kind: PlaceKind): string {
  return join(pool, kind === 'volume' ? base : `.${base}.${kind}`);
}

/**
 * Finds the directories of volumes in a pool. Each has a mark: a file that names the cluster and host that created it.
 * `pool` is always the path of the pool's directory.
 */
export class VolumePlaces {
  readonly #member: MemberView | undefined;

  /** `member` gives this host's id and the cluster's state. Without it, everything in a pool belongs to this host. */
  constructor(member: MemberView | undefined) {
    this.#member = member;
  }

  /** All directories, whoever created them. */
  async all(pool: string): Promise<Place[]> {
    return (await namesIn(pool)).flatMap((name) => placeOf(pool, name) ?? []);
  }

  /** Whether this host created a directory. */
  async isOwn(path: string): Promise<boolean> {
    if (this.#member === undefined) return true;
    const member = this.#member();
    const own = member && ownMarks(member.state, member.hostId);
    const mark = await readMark(path);
    return own !== undefined && mark !== undefined && isOwnMark(own, mark);
  }

  /** This host's directory of a volume. Undefined when it does not exist. */
  async own(pool: string, uid: string, kind: PlaceKind): Promise<string | undefined> {
    const plain = pathOf(pool, uid, kind);
    if ((await exists(plain)) && (await this.isOwn(plain))) return plain;
    for (const name of await namesIn(pool)) {
      const place = name.includes(`${uid}@`) ? placeOf(pool, name) : undefined;
      if (place?.uid === uid && place.kind === kind && (await this.isOwn(place.path))) return place.path;
    }
    return undefined;
  }

  /** This host's directory of a volume, or a free path for a new one. */
  async ownOrFree(pool: string, uid: string, kind: PlaceKind): Promise<string> {
    const own = await this.own(pool, uid, kind);
    if (own !== undefined) return own;
    const plain = pathOf(pool, uid, kind);
    return (await exists(plain)) ? pathOf(pool, `${uid}@${randomBytes(4).toString('hex')}`, kind) : plain;
  }

  /** Marks a directory as created by this host. */
  async sign(path: string): Promise<void> {
    const member = this.#member?.();
    const own = member && ownMarks(member.state, member.hostId);
    if (own !== undefined) await writeMark(path, own.mark);
  }
}
