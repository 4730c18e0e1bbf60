/** The types that describe the flake options of a collection. options.ts has the table of all options. */

/** The values of options, by name. */
export type Values = Readonly<Record<string, unknown>>;

/** Whether a value is an object, and not an array. */
export function isRecord(value: unknown): value is Values {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * The types without parameters. nix/cluster/types.nix defines them. Those with less obvious names:
 * - `words`: one or more strings or numbers.
 * - `hostFile`: a path on the hosts.
 * - `pairs`: a set of strings.
 * - `content`, `contents`: one text, or several.
 * - `fields`: a set with any values.
 */
export type PlainType =
  | 'string'
  | 'strings'
  | 'words'
  | 'retention'
  | 'bool'
  | 'int'
  | 'size'
  | 'duration'
  | 'quota'
  | 'autoOrInt'
  | 'hostFile'
  | 'pairs'
  | 'content'
  | 'contents'
  | 'modules'
  | 'fields';

/**
 * The type of an option. `each` is a set by name whose values have these options. `entries` is a list or set of
 * arguments for one flag.
 */
export type OptionType =
  | PlainType
  | { readonly choices: readonly string[] }
  | { readonly range: readonly [number, number] }
  | { readonly each: readonly FlakeOption[] }
  | { readonly entries: EntryKind };

export interface FlakeOption {
  readonly name: string;
  readonly type: OptionType;
  readonly help: string;
  /** Its flag, like `--max-loss`, and the name under which the flag's parser takes it. */
  readonly flag?: { readonly long: string; readonly key: string };
  readonly required?: boolean;
}

/**
 * Describes the entries of one option, such as the volumes of a VM. An entry is a set of fields that is converted to
 * one argument of a flag.
 */
export interface EntryKind {
  readonly fields: readonly FlakeOption[];
  /** The field whose default is the name of the entry. */
  readonly named?: string;
  /** The field that is set when the entry is written as a bare value. */
  readonly short?: string;
  /** The characters that separate the parts of the flag's argument, and so cannot appear in a field. */
  readonly separators: RegExp;
  /** Returns why the fields cannot be converted to an argument. `name` is undefined for an entry in a list. */
  problem?(entry: Values, name: string | undefined): string | undefined;
  /** Converts an entry to the argument of the flag. */
  text(entry: Values, name: string | undefined): string;
  /**
   * Converts an argument back to an entry, with a suitable name. An entry without a name belongs in a list. Throws
   * `UsageError`.
   */
  read(flag: string, text: string): { readonly name?: string; readonly entry: Values };
}

/** The entry kind of an option. Undefined if the option has no entries. */
export function entryKindOf({ type }: FlakeOption): EntryKind | undefined {
  return typeof type === 'object' && 'entries' in type ? type.entries : undefined;
}

/** The fields that every entry has. */
export const ENTRY_FIELDS: readonly FlakeOption[] = [
  { name: 'enable', type: 'bool', help: 'false leaves the entry out' },
  { name: 'order', type: 'int', help: 'lower numbers come first, and entries without a number come last' },
];

/**
 * The units of a retention that is written as an attribute set, each with its suffix in the string form, such as `7d`.
 */
export const RETENTION_UNITS = { last: '', hourly: 'h', daily: 'd', weekly: 'w', monthly: 'm', yearly: 'y' } as const;

/** Replaces the flags in a message by the names of their options. Text in quotes or backticks stays unchanged. */
export function withOptionNames(text: string, options: readonly FlakeOption[]): string {
  return text.replace(/`[^`]*`|"[^"]*"|--[a-z][a-z\d-]*/g, (word) => {
    const name = options.find(({ flag }) => flag?.long === word)?.name;
    return name === undefined ? word : `\`${name}\``;
  });
}
