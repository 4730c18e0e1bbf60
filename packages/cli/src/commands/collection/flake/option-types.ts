/** What an option of a collection is. options.ts has the table of them. */

/** The values of options, by name. */
export type Values = Readonly<Record<string, unknown>>;

/** Whether a value is an object, and no list. */
export function isRecord(value: unknown): value is Values {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** The types without parameters. nix/cluster/types.nix defines them. */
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

/** The entries of one option. */
export interface EntryKind {
  readonly fields: readonly FlakeOption[];
  /** The field whose default is the name of the entry. */
  readonly named?: string;
  /** The field that a single value in place of the entry means. */
  readonly short?: string;
  /** The characters that would end a part of the text. */
  readonly separators: RegExp;
  /** Why the fields have no text. An entry in a list has no name. */
  problem?(entry: Values, name: string | undefined): string | undefined;
  /** The text of the flag. */
  text(entry: Values, name: string | undefined): string;
  /** The way back, with a name that suits the entry. Without one, it belongs in a list. Throws `UsageError`. */
  read(flag: string, text: string): { readonly name?: string; readonly entry: Values };
}

/** The kind of its entries, if an option has such. */
export function entryKindOf({ type }: FlakeOption): EntryKind | undefined {
  return typeof type === 'object' && 'entries' in type ? type.entries : undefined;
}

/** The fields that every entry has. */
export const ENTRY_FIELDS: readonly FlakeOption[] = [
  { name: 'enable', type: 'bool', help: 'false leaves the entry out' },
  { name: 'order', type: 'int', help: 'lower numbers come first, and entries without a number come last' },
];

/** The units of a retention as a set, with their letters in a text. */
export const RETENTION_UNITS = { last: '', hourly: 'h', daily: 'd', weekly: 'w', monthly: 'm', yearly: 'y' } as const;

/** A text about flags, with the names of their options in their place. Commands in quotes stay. */
export function withOptionNames(text: string, options: readonly FlakeOption[]): string {
  return text.replace(/`[^`]*`|"[^"]*"|--[a-z][a-z\d-]*/g, (word) => {
    const name = options.find(({ flag }) => flag?.long === word)?.name;
    return name === undefined ? word : `\`${name}\``;
  });
}
