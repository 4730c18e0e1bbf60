/** The interface that each OpenTofu resource type implements, and its helpers. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { nameSchema } from '@n3x/core/model/names';
import type { WithNotes } from '@n3x/core/model/note';
import { DEFAULT_PROJECT, localName, projectNameSchema, projectOf, qualifiedName } from '@n3x/core/model/vm/vm-name';
import type { z } from 'zod';
import type { Values } from '../values/paths.ts';
import type { Cluster } from './cluster.ts';

/** What the settings of all resources have. */
export interface Named {
  readonly name: string;
  readonly project?: string;
  /** The codes of the harms that the user accepts. */
  readonly accept?: readonly string[] | undefined;
}

/** The attributes that name an object of a project. The project of the context does not count, because it can change. */
export const IN_PROJECT = { name: nameSchema, project: projectNameSchema.default(DEFAULT_PROJECT) };

/** The name in the API. */
export function fullName({ name, project = DEFAULT_PROJECT }: Named): string {
  return qualifiedName(project, name);
}

/** The opposite of {@link fullName}. */
export function namesOf(full: string): { name: string; project: string } {
  return { name: localName(full), project: projectOf(full) };
}

/**
 * The error for a new resource whose object already exists. Adopting the object would let a later destroy delete what
 * belongs to someone else.
 */
export function existsAlready(kind: string, id: string): N3xError {
  const hint = `choose another name, or run \`tofu import ADDRESS ${id}\` if it is yours, as after an interrupted apply`;
  return new N3xError(ERROR_CODES.conflict, `${kind} ${id} exists already: ${hint}`);
}

/** One call of tofu about one object. */
export interface Task {
  readonly cluster: Cluster;
  /** The object's full name in the API. For a volume, its uid. */
  readonly id: string;
  /** What tofu has stored. Empty before a creation or an import. */
  readonly state: Values;
  warn(text: string, code?: string): void;
}

/** Shows the notes of an answer as warnings. */
export function showNotes({ warn }: Task, about: string, { notes = [], noteCodes }: WithNotes): void {
  for (const [at, note] of notes.entries()) warn(`${about}: ${note}`, noteCodes?.[at]);
}

/** A change that the cluster has accepted. From here on, the state must have the object. */
export interface Written {
  /** Only if the id is not the full name. */
  readonly id?: string;
  /** Does the remaining work, and waits for the hosts. Absent if there is none. */
  readonly finish?: (() => Promise<unknown>) | undefined;
}

/** What the cluster says about a change in place. */
export interface Preview extends WithNotes {
  readonly isRefused: boolean;
  readonly notes: readonly string[];
}

/** A type of resource with the settings `T`. Its methods reject with the errors of the API. */
export interface Resource<T extends Named = Named> {
  /** Its kind in the API. */
  readonly kind: string;
  readonly schema: z.ZodType<T> & { readonly shape: z.core.$ZodShape };
  /** Paths like `a.*.b` whose change replaces the object. */
  readonly fixed: readonly string[];
  /** Path patterns of the attributes that refer to other objects, with the kinds of those objects. */
  readonly needs?: Readonly<Record<string, 'network' | 'secret' | 'image'>>;
  /**
   * Attributes that the cluster computes. An update keeps their values, unless `renewed` is true or one of the paths in
   * `renewed` changes.
   */
  readonly outputs?: {
    readonly schemas: z.core.$ZodShape;
    readonly renewed?: true | readonly string[];
    read(task: Task): Promise<Values>;
  };
  /**
   * Returns an id that distinguishes an object with data from a later one of the same name. Undefined if the caller
   * sees no such object.
   */
  uid?(task: Task): Promise<string | undefined>;
  /** The object as it is; undefined if the caller sees none. */
  find(task: Task): Promise<T | undefined>;
  /**
   * Returns what `find` would return if the object had these settings. `actual` supplies the values that the settings
   * leave to the cluster.
   */
  expected(settings: T, actual: T): T;
  /** Throws if this configuration can only describe an existing object. Any part of it may be unknown. */
  checkNew?(config: Values): void;
  /** Asks the cluster what an update to these settings would do, without changing anything. */
  preview?(task: Task, settings: T): Promise<Preview>;
  /** Creates or updates the object. Resolves once the cluster has accepted the change. */
  write(task: Task, settings: T, isNew: boolean): Promise<Written>;
  /** Warns of the consequences of a deletion, and rejects if the object must stay. */
  checkDelete?(task: Task): Promise<void>;
  /** Resolves when the name is free again. */
  delete(task: Task): Promise<unknown>;
}
