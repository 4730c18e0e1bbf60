/**
 * Translates the numbers of a merged cluster into those of the cluster that it joins. Every cluster counts from 1, and
 * the ids of volumes, snapshots and images contain the log index that created them.
 *
 * Fields are recognised by their names, so a new field that is named like its peers needs no line here.
 * `renumbering.test.ts` fails for a new number that is neither recognised nor known to be no index or host id.
 */
import { assert } from '../../base/assert.ts';
import { NONE } from '../../base/none.ts';
import type { Subject } from '../../model/object.ts';
import { isObjectOrList } from '../state/in-order.ts';
import type { Belongings } from './commands.ts';

/** Fields with a log index. Each write sets `modifiedIndex` anew. */
export const INDEX_FIELD = /^(?:index|epoch|since|move|writer|adoptedAt|for|(?!modified)\w+Index)$/;
/** Fields with the id of a host, or with a list of them. */
export const HOST_FIELD = /^(?:hostIds?|\w+HostIds?|agentId|targetId|stoppedOn|tried)$/;
/** Fields that may have the id of a volume, a snapshot or an image, or a list of them. */
export const ID_FIELD = /^(?:id|uid|line|recreatedAs|volumes?|snapshot|base)$/;
const ID = /^(?:([vi])(\d+)(-\d+)|(s)(\d+))$/;
/** Fields with what a user has written. The only id in them is the volume that one in a spec comes `from`. */
export const USERS_FIELD = /^(?:spec|template|settings|source|annotations|mappings)$/;

/** Added to the id of a host that had left the merged cluster. No cluster counts that far. */
const GONE_HOSTS = 1_000_000_000;

interface Translation {
  index(old: number): number;
  hostId(old: number): number;
}

function translatedId(text: string, { index }: Pick<Translation, 'index'>): string {
  const [, kind, created, suffix = '', snapshot, taken] = ID.exec(text) ?? [];
  return (kind ?? snapshot) === undefined ? text : `${kind ?? snapshot}${index(Number(created ?? taken))}${suffix}`;
}

function translatedValue(value: unknown, field: string, owner: string, isUsers: boolean, to: Translation): unknown {
  if (Array.isArray(value)) return value.map((item) => translatedValue(item, field, owner, isUsers, to));
  if (isObjectOrList(value)) {
    const entries = Object.entries(value).map(([key, part]) => [
      key,
      translatedValue(part, key, field, isUsers || USERS_FIELD.test(key), to),
    ]);
    return Object.fromEntries(entries);
  }
  if (typeof value === 'string') {
    const isId = isUsers ? field === 'from' && owner === 'volumes' : ID_FIELD.test(field);
    return isId ? translatedId(value, to) : value;
  }
  if (typeof value !== 'number' || isUsers) return value;
  if (HOST_FIELD.test(field) || (field === 'id' && owner === 'hosts')) return to.hostId(value);
  return INDEX_FIELD.test(field) ? to.index(value) : value;
}

function translated<T extends object>(value: T, to: Translation): T {
  // Numbers stay numbers and strings stay strings, which the type checker cannot follow.
  return translatedValue(value, '', '', false, to) as T;
}

/** The log indexes that these objects refer to, rising, and the first of all. Each needs a reserved one. */
export function indexesIn({ objects }: Pick<Belongings, 'objects'>): number[] {
  const found = new Set([1]);
  const index = (old: number): number => {
    if (old > 0) found.add(old);
    return old;
  };
  translated(objects, { index, hostId: (old) => old });
  return [...found].sort((a, b) => a - b);
}

/** Gives each log index in some belongings a reserved one, in the same order. */
export class Renumbering {
  readonly #old: readonly number[];
  readonly #reserved: readonly number[];

  /** `reserved` must be rising, and at least as long as {@link indexesIn} the belongings. */
  constructor(belongings: Pick<Belongings, 'objects'>, reserved: readonly number[]) {
    this.#old = indexesIn(belongings);
    this.#reserved = reserved;
    assert(this.#old.length <= reserved.length, 'each index has a reserved one');
  }

  /** An index that no object has, as a disk may, counts as the last one before it. 0 means "never", and stays. */
  readonly index = (old: number): number => {
    let low = 0;
    let high = this.#old.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#old[middle] ?? 0) <= old) low = middle + 1;
      else high = middle;
    }
    return this.#reserved[low - 1] ?? old;
  };

  /** The new id of a volume, a snapshot or an image. */
  id(old: string): string {
    return translatedId(old, this);
  }

  /** The object as the other cluster has it. There, the host with the id `from` has the id `to`. */
  object<T extends Subject>(object: T, { from, to }: { readonly from: number; readonly to: number }): T {
    const hostId = (old: number): number => (old === from ? to : old === NONE ? NONE : GONE_HOSTS + old);
    return translated(object, { index: this.index, hostId });
  }
}
