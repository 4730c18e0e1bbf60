/** What the table of the flags of a VM is made of: where a value goes, and how its text is read. */
import type { VmCreateRequest } from '@n3x/core/api/schemas';
import { parseChoice } from './choices.ts';
import type { PathBase } from './flake-reference.ts';
import { parseWholeNumber } from './number.ts';

type Spec = VmCreateRequest['spec'];

/** The parts of a spec in which flags set fields. */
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

/** Reads one text. Throws `UsageError` that names the flag. */
type Parse<Value> = (flag: string, text: string, base: PathBase) => Value;

interface Form {
  readonly repeats?: true;
  readonly choices?: readonly string[];
  /** Further words that it takes, but does not offer. */
  readonly unlisted?: readonly string[];
  /** The least and the most of a whole number. */
  readonly range?: readonly [number, number];
}

/** Reads all texts that a flag was given. */
interface Reader<Value> extends Form {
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
  form: Form = {};
  path: readonly string[] = [];
  removes: readonly string[] = [];
  inline = false;
  /** Absent for a flag whose meaning depends on others: `vm-request.ts` reads those. */
  write?: (fields: Fields, texts: readonly string[], base: PathBase) => void;

  constructor(usage: string, help: string) {
    this.usage = usage;
    this.help = help;
    this.long = usage.replace(/ .*/, '');
    this.name = this.long.slice(2).replace(/-./g, (part) => part.charAt(1).toUpperCase());
  }

  /** It sets this field. The type checker compares the field with the reader. */
  sets<Part extends keyof Parts, Field extends keyof Fields[Part] & string>(
    part: Part,
    field: Field,
    reader: Reader<Fields[Part][Field]>,
  ): this {
    this.write = (fields, texts, base) => {
      fields[part][field] = reader.read(this.long, texts, base);
    };
    const owner = part === 'spec' ? [] : part === 'boot' ? ['source', part] : [part];
    return this.written(reader).at(...owner, field);
  }

  /** The place of its setting in a spec. */
  at(...path: readonly string[]): this {
    return Object.assign(this, { path });
  }

  /** Whether it is repeatable, and its choices. */
  written(form: Form): this {
    return Object.assign(this, { form });
  }

  /** The words with which `vm update` removes its setting. A flag without a value has `false`, from its `--no-` form. */
  removedBy(...removes: readonly string[]): this {
    return Object.assign(this, { removes });
  }

  /** It describes the guest, so it cannot go with a flake. */
  ofGuest(): this {
    return Object.assign(this, { inline: true });
  }
}

/** One value. */
export function one<Value>(parse: Parse<Value>): Reader<Value> {
  return { read: (flag, [text = ''], base) => parse(flag, text, base) };
}

/** A list with an item for each use of the flag. */
export function each<Item>(parse: Parse<Item>): Reader<Item[]> {
  return { repeats: true, read: (flag, texts, base) => texts.map((text) => parse(flag, text, base)) };
}

/** One value from all uses of the flag. */
export function all<Value>(read: Reader<Value>['read']): Reader<Value> {
  return { repeats: true, read };
}

/** One of some words. It does not offer those that are also in `unlisted`. */
export function oneOf<Word extends string>(words: readonly Word[], unlisted: readonly Word[] = []): Reader<Word> {
  const choices = words.filter((word) => !unlisted.includes(word));
  const parse: Parse<Word> = (flag, text) => unlisted.find((word) => word === text) ?? parseChoice(flag, text, choices);
  return { ...one(parse), choices, unlisted };
}

/** A whole number within `[least, most]`. */
export function whole(least: number, most: number): Reader<number> {
  return { ...one((flag, text) => parseWholeNumber(flag, text, least, most)), range: [least, most] };
}
