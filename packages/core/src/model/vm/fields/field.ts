/**
 * The types behind the table of VM fields. The table has one `Row` for each field of a VM's spec, which says how
 * updates, clones, rollbacks, backup tests, live migrations and permissions treat that field. {@link fieldsOf} turns
 * rows into `VmField`s, which operate on whole specs.
 */

import type { Note } from '../../note.ts';
import type { Approved } from '../../project/project.ts';
import type { VmSpec } from '../vm.ts';

/**
 * How a new value reaches a running guest.
 *
 * - `immediate`: the cluster or the host uses it, without a restart.
 * - `agent`: through the guest agent, or else at the next start.
 * - `build`: a new build. The guest restarts if the runner differs.
 * - `system`: the same, but it may change only the guest's NixOS system. Then a guest can switch in place.
 * - `start`: a new build and a restart, even if the runner is the same.
 * - a note: a guest that has booted gets it in part or never. The note tells the user.
 */
export type Change = 'immediate' | 'agent' | 'build' | 'system' | 'start' | Note;

/** The settings that prevent a live migration. If a VM has several, the first is reported. */
export const SPEC_OBSTACLES = ['hypervisor', 'architecture', 'device', 'userNetwork', 'routedTap'] as const;
/** A setting that prevents a live migration. */
export type SpecObstacle = (typeof SPEC_OBSTACLES)[number];

/** A project, and what its members may use. */
export interface Approvals {
  readonly project: string;
  readonly approved: Approved | undefined;
}

/**
 * The value that a clone gets, and a short description of each setting that was left out because only the source can
 * have it.
 */
export interface Cloned<Value> {
  readonly value: Value;
  readonly leftOut: readonly string[];
}

/** The rules for one field. They also cover its parts, such as each volume's pool. */
export interface Row<Value> {
  readonly change: Change | ((spec: VmSpec) => Change);
  /**
   * Set if the value must match the build, as a readiness probe must. A new value then stays pending for as long as a
   * new build waits for the next start.
   */
  readonly suitsBuild?: true;
  /** The value that a clone gets. */
  readonly clone: 'kept' | ((value: Value) => Cloned<Value>);
  /** Whether the VM keeps its current value when it rolls back to the `earlier` spec. */
  readonly rollback: 'restored' | 'kept' | ((earlier: VmSpec) => boolean);
  /**
   * For a field that lets somebody or something in: whether a rollback keeps the `present` value, because the `earlier`
   * one may have what was taken away since. From command format 9 on.
   */
  readonly keepsAccess?: (earlier: Value, present: Value, earlierSpec: VmSpec) => boolean;
  /** Its value in the test of a backup, which has no network and must not affect other VMs. */
  readonly test: 'kept' | ((value: Value) => Value);
  /** Returns why this value prevents a live migration, if it does. `false` if no value does. */
  readonly blocksLiveMigration: false | ((value: Value) => SpecObstacle | undefined);
  /** Yields a sentence for each access that the value gives beyond the VM: to its host, or to other projects. */
  readonly privileged: false | ((value: Value, approvals: Approvals, spec: VmSpec) => Iterable<string>);
  /**
   * Whether only those who may update the VM see the value. A support bundle also removes it from logs and messages.
   */
  readonly isPrivate: boolean;
  /** For a private list: the one field of its items that is private. */
  readonly privatePart?: string;
  /** A value that is equivalent to leaving the field out. */
  readonly absent?: Value;
}

/** A row for each field of an object, optional fields included. */
export type Rows<Part, Key extends keyof Part = keyof Part> = { readonly [One in Key & string]: Row<Part[One]> };

/** Reads and writes one nested object of a spec. */
export interface SpecPart<Part> {
  readonly path: readonly string[];
  /** Undefined if the spec has no such object. */
  read(spec: VmSpec): Part | undefined;
  write(spec: VmSpec, part: Part): VmSpec;
}

/** A row, applied to whole specs. {@link Row} explains the rules. */
export interface VmField {
  readonly path: readonly string[];
  /** The path of its private value, without the positions in lists. Undefined if it has none. */
  readonly privatePath: readonly string[] | undefined;
  readonly grantsAccess: boolean;
  readonly suitsBuild: boolean;
  readonly mayBlockLiveMigration: boolean;
  readonly mayBePrivileged: boolean;
  valueIn(spec: VmSpec): unknown;
  changeIn(spec: VmSpec): Change;
  cloned(spec: VmSpec): Cloned<VmSpec>;
  /** `spec` with the value that `other` has. */
  takenFrom(other: VmSpec, spec: VmSpec): VmSpec;
  /** The spec `earlier`, with the `present` value if a rollback keeps this field. */
  rolledBack(earlier: VmSpec, present: VmSpec): VmSpec;
  /** The spec `earlier`, with the `present` value if its own could bring back access that was taken away. */
  withPresentAccess(earlier: VmSpec, present: VmSpec): VmSpec;
  /** The spec as the test VM of a backup gets it. */
  forBackupTest(spec: VmSpec): VmSpec;
  /** Why this field's value prevents a live migration, if it does. */
  obstacleIn(spec: VmSpec): SpecObstacle | undefined;
  privilegesIn(spec: VmSpec, approvals: Approvals): Iterable<string>;
}

function fieldOf<Part extends object, Key extends keyof Part & string>(
  { path, read, write }: SpecPart<Part>,
  key: Key,
  row: Row<Part[Key]>,
): VmField {
  const { change, suitsBuild, clone, rollback, test, blocksLiveMigration, privileged, isPrivate, absent } = row;
  const { keepsAccess, privatePart } = row;
  const withValue = (spec: VmSpec, part: Part, value: Part[Key]): VmSpec => {
    const changed = { ...part, [key]: value };
    if (value === undefined) Reflect.deleteProperty(changed, key);
    return write(spec, changed);
  };
  const takenFrom = (other: VmSpec, spec: VmSpec): VmSpec => {
    const part = read(spec);
    const otherPart = read(other);
    return part === undefined || otherPart === undefined ? spec : withValue(spec, part, otherPart[key]);
  };
  return {
    path: [...path, key],
    privatePath: isPrivate ? [...path, key, ...(privatePart === undefined ? [] : [privatePart])] : undefined,
    grantsAccess: keepsAccess !== undefined,
    suitsBuild: suitsBuild === true,
    mayBlockLiveMigration: blocksLiveMigration !== false,
    mayBePrivileged: privileged !== false,
    valueIn: (spec) => read(spec)?.[key] ?? absent,
    changeIn: (spec) => (typeof change === 'function' ? change(spec) : change),
    cloned(spec) {
      const part = read(spec);
      if (part === undefined || clone === 'kept') return { value: spec, leftOut: [] };
      const { value, leftOut } = clone(part[key]);
      return { value: withValue(spec, part, value), leftOut };
    },
    takenFrom,
    rolledBack(earlier, present) {
      // `restored`, or a test that says no, leaves the earlier value in place.
      if (rollback === 'restored' || (rollback !== 'kept' && !rollback(earlier))) return earlier;
      return takenFrom(present, earlier);
    },
    withPresentAccess(earlier, present) {
      const earlierPart = read(earlier);
      const presentPart = read(present);
      if (earlierPart === undefined || presentPart === undefined) return earlier;
      return keepsAccess?.(earlierPart[key], presentPart[key], earlier) ? takenFrom(present, earlier) : earlier;
    },
    forBackupTest(spec) {
      const part = read(spec);
      return part === undefined || test === 'kept' ? spec : withValue(spec, part, test(part[key]));
    },
    obstacleIn(spec) {
      const part = read(spec);
      return part === undefined || blocksLiveMigration === false ? undefined : blocksLiveMigration(part[key]);
    },
    privilegesIn(spec, approvals) {
      const part = read(spec);
      return part === undefined || privileged === false ? [] : privileged(part[key], approvals, spec);
    },
  };
}

/** The fields of one object within a spec, in the order of their rows. */
export function fieldsOf<Part extends object, Key extends keyof Part>(
  rows: Rows<Part, Key>,
  part: SpecPart<Part>,
): VmField[] {
  const fields: VmField[] = [];
  let key: Key & string;
  for (key in rows) fields.push(fieldOf(part, key, rows[key]));
  return fields;
}
