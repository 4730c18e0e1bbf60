/**
 * The building blocks of the table of VM flags: which field of the spec a flag sets, and how its argument is parsed.
 */
import type { VmCreateRequest } from '@n3x/core/api/schemas';
import { parseChoice } from './choices.ts';
import type { PathBase } from './flake-reference.ts';
import { parseWholeNumber } from './number.ts';

type Spec = VmCreateRequest['spec'];

/**
 * The parts of a spec in which flags set fields. An `inline` source is one that the spec describes itself, not a user's
 * flake.
 */
interface Parts {
  spec: Omit<Spec, 'source' | 'placement' | 'health' | 'restart'>;
  source: Omit<Extract<Spec['source'], { kind: 'inline' }>, 'kind'>;
  boot: NonNullable<Parts['source']['boot']>;
  placement: NonNullable<Spec['placement']>;
  health: NonNullable<Spec['health']>;
  restart: NonNullable<Spec['restart']>;
}

/** The fields that flags have set. */
export type Fields = { [Part in keyof Parts]: Partial<Parts[Part]> };

/** Parses one argument of a flag. Throws `UsageError` that names the flag. */
type Parse<Value> = (flag: string, text: string, base: PathBase) => Value;

/** The syntax that a flag accepts. */
interface FlagSyntax {
  readonly repeats?: true;
  readonly choices?: readonly string[];
  /** Further values that the flag accepts, but does not offer. */
  readonly unlisted?: readonly string[];
  /** The minimum and maximum of a whole number. */
  readonly range?: readonly [number, number];
}

/** Parses the arguments from all uses of a flag into one value. */
interface Reader<Value> extends FlagSyntax {
  readonly read: (flag: string, texts: readonly string[], base: PathBase) => Value;
}

/** One flag of a VM. */
export class VmFlag {
  /** As help shows it. */
  readonly usage: string;
  readonly help: string;
  readonly long: string;
  /** The name under which handlers get its value. */
  readonly name: string;
  /** The syntax that the flag accepts. */
  form: FlagSyntax = {};
  /** The path of the flag's setting in a spec. */
  path: readonly string[] = [];
  /** The values with which `vm update` removes the setting. */
  removes: readonly string[] = [];
  /** Whether the flag describes the guest, and so conflicts with `--flake`. */
  inline = false;
  /**
   * Parses the flag's arguments into `fields`. Absent for a flag whose meaning depends on others: `vm-request.ts` reads
   * those.
   */
  write?: (fields: Fields, texts: readonly string[], base: PathBase) => void;

  constructor(usage: string, help: string) {
    this.usage = usage;
    this.help = help;
    this.long = usage.replace(/ .*/, '');
    this.name = this.long.slice(2).replace(/-./g, (part) => part.charAt(1).toUpperCase());
  }

  /** Declares the field that this flag sets. The type checker compares the field with the reader. */
  sets<Part extends keyof Parts, Field extends keyof Fields[Part] & string>(
    part: Part,
    field: Field,
    reader: Reader<Fields[Part][Field]>,
  ): this {
    this.write = (fields, texts, base) => {
      fields[part][field] = reader.read(this.long, texts, base);
    };
    const parentPath = part === 'spec' ? [] : part === 'boot' ? ['source', part] : [part];
    return this.written(reader).at(...parentPath, field);
  }

  /** Declares the path of this flag's setting in a spec. */
  at(...path: readonly string[]): this {
    return Object.assign(this, { path });
  }

  /** Declares this flag's syntax: whether it is repeatable, and its choices. */
  written(form: FlagSyntax): this {
    return Object.assign(this, { form });
  }

  /**
   * Declares the values with which `vm update` removes this flag's setting. For a flag without a value that is `false`,
   * from its `--no-` form.
   */
  removedBy(...removes: readonly string[]): this {
    return Object.assign(this, { removes });
  }

  /** Declares that this flag describes the guest, so it conflicts with `--flake`. */
  describesGuest(): this {
    return Object.assign(this, { inline: true });
  }
}

/** A reader for a flag with a single value. */
export function one<Value>(parse: Parse<Value>): Reader<Value> {
  return { read: (flag, [text = ''], base) => parse(flag, text, base) };
}

/** A reader for a repeatable flag that gives one list item per use. */
export function each<Item>(parse: Parse<Item>): Reader<Item[]> {
  return { repeats: true, read: (flag, texts, base) => texts.map((text) => parse(flag, text, base)) };
}

/** A reader for a repeatable flag that combines all uses into one value. */
export function all<Value>(read: Reader<Value>['read']): Reader<Value> {
  return { repeats: true, read };
}

/** A reader that accepts one of `words`. Those that are also in `unlisted` are accepted, but not offered. */
export function oneOf<Word extends string>(words: readonly Word[], unlisted: readonly Word[] = []): Reader<Word> {
  const choices = words.filter((word) => !unlisted.includes(word));
  const parse: Parse<Word> = (flag, text) => unlisted.find((word) => word === text) ?? parseChoice(flag, text, choices);
  return { ...one(parse), choices, unlisted };
}

/** A reader for a whole number within the given bounds, both inclusive. */
export function wholeNumber(min: number, max: number): Reader<number> {
  return { ...one((flag, text) => parseWholeNumber(flag, text, min, max)), range: [min, max] };
}
