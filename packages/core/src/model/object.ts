/** All replicated objects, distinguished by `kind`. */
import { type ClusterEvent, eventSchema } from './event.ts';
import { OBJECT_KINDS, SUBJECT_KINDS, type SubjectKind, type Subjects } from './object-kinds.ts';

/** Objects by kind, events included. */
export type Objects = Subjects & { event: ClusterEvent };

/** Kinds of replicated objects. */
export type ObjectKind = keyof Objects;

/** Every replicated object that a client may list or watch. */
export type ClusterObject = Objects[ObjectKind];

/** Every object except events: what an event may be about. */
export type Subject = Subjects[SubjectKind];

export const KIND_NAMES = [...SUBJECT_KINDS, 'event'] as const;

/** The schemas of all kinds. */
export const OBJECT_SCHEMAS = [...SUBJECT_KINDS.map((kind) => OBJECT_KINDS[kind].schema), eventSchema] as const;

/** The same table under a mapped type, so that TypeScript can tie each kind to its own object type. */
const NAMES: { readonly [K in SubjectKind]: { nameOf(object: Subjects[K]): string } } = OBJECT_KINDS;

/** The object's name, which is unique within its kind. */
export function nameOf<K extends SubjectKind>(kind: K, object: Subjects[K]): string {
  return NAMES[kind].nameOf(object);
}

/** A change of one object by the log entry at `index`, as watchers see it. */
export interface ObjectChange {
  readonly index: number;
  readonly kind: ObjectKind;
  /** The object's name. Tokens use their id, volumes their uid, events `index.ordinal`. */
  readonly name: string;
  /** The object as of `index`; null when it was deleted. */
  readonly object: ClusterObject | null;
  /** The object before the entry; null when it is new. It never leaves the host. */
  readonly before?: ClusterObject | null;
}
