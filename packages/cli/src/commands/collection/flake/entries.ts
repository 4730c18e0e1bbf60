/**
 * Converts between the entries of a flake option and the arguments of its flag. An entry is one item of a list or
 * attribute set, such as one volume. Its "text" is the argument of one flag, such as one `--volume`.
 */
import { nixName } from '@n3x/core/base/nix-text';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import { type EntryKind, type FlakeOption, isRecord, type Values, withOptionNames } from './option-types.ts';

/** One item of such an option. */
export interface Entry {
  /** The argument of the flag. */
  readonly text: string;
  /** Lower values come first. Among equal values, the file prescribes no order. */
  readonly order: number;
}

/** Converts an entry to the argument of its flag. Throws a `UsageError` that names the flag. */
function textOf(kind: EntryKind, given: Values, name: string | undefined, flag = ''): string {
  const { named, separators } = kind;
  // `named` is the field that defaults to the name of the entry.
  const entry = named === undefined ? given : { [named]: name, ...given };
  const problem = kind.problem?.(entry, name);
  if (problem !== undefined) throw new UsageError(`${flag}: ${problem}`);
  if (named !== undefined && entry[named] === undefined)
    throw new UsageError(`${flag}: an entry in a list needs \`${named}\``);
  for (const [key, value] of Object.entries(entry)) {
    const [found] = [value].flat().flatMap((one) => separators.exec(String(one)) ?? []);
    if (found !== undefined) throw new UsageError(`${flag}: \`${key}\` cannot contain "${found}"`);
  }
  return kind.text(entry, name);
}

/** The entries in the order that a new object gets. Throws `UsageError` that names the entry. */
export function entriesOf(option: FlakeOption, kind: EntryKind, value: unknown): Entry[] {
  const { long = '' } = option.flag ?? {};
  const validatedText = (given: Values, name: string | undefined, place: string): string => {
    try {
      const text = textOf(kind, given, name, long);
      kind.read(long, text);
      return text;
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      throw new UsageError(withOptionNames(error.message, [{ ...option, name: `${option.name}${place}` }]));
    }
  };
  if (!isRecord(value)) {
    const items = [value].flat().filter((one) => !isRecord(one) || one['enable'] !== false);
    return items.map((one, order) => {
      if (isRecord(one) && 'order' in one)
        throw new UsageError(`${long}: a list has its own order: leave \`order\` out`);
      return { text: isRecord(one) ? validatedText(one, undefined, `[${order}]`) : String(one), order };
    });
  }
  const entries = Object.keys(value)
    .sort()
    .flatMap((name) => {
      const one = value[name];
      // A bare value in place of an entry sets the field that `kind.short` names.
      const { enable, order = Number.MAX_SAFE_INTEGER, ...given } = isRecord(one) ? one : { [kind.short ?? '']: one };
      return enable === false ? [] : { text: validatedText(given, name, `.${nixName(name)}`), order: Number(order) };
    });
  return entries.sort((a, b) => a.order - b.order);
}

/**
 * Returns the shortest form of an entry: without optional fields that do not change its meaning, and as a bare value
 * where that is allowed.
 */
function shortestForm(kind: EntryKind, entry: Values, name: string | undefined): unknown {
  const meaningOf = (values: Values) => {
    try {
      return JSON.stringify(kind.read('', textOf(kind, values, name)));
    } catch (error) {
      if (error instanceof UsageError) return undefined;
      throw error;
    }
  };
  const needed = Object.keys(entry).reduce((rest: Values, key) => {
    const { [key]: value, ...others } = rest;
    const isNeeded = key === 'order' || kind.fields.some((one) => one.name === key && one.required);
    return value !== undefined && (isNeeded || meaningOf(others) !== meaningOf(rest)) ? rest : others;
  }, entry);
  const keys = Object.keys(needed).join();
  // In a list, only a forward's `guestPort` may stand as a bare value.
  if (name === undefined) return keys === 'guestPort' ? needed[keys] : needed;
  return keys === kind.short ? needed[keys] : needed;
}

/**
 * Converts the arguments of a flag back to the value of its option. Entries get an `order` only if sorting by name
 * would reorder them.
 */
export function valueOfTexts(kind: EntryKind, texts: readonly string[]): unknown {
  const parsed = texts.map((text) => kind.read('', text));
  if (parsed.every(({ name }) => name === undefined))
    return parsed.map(({ entry }) => shortestForm(kind, entry, undefined));
  // A repeated name gets its position as a suffix.
  const names = parsed.map(({ name = '' }, at) =>
    parsed.findIndex((one) => one.name === name) < at ? `${name}_${at}` : name,
  );
  const isSorted = names.toSorted().join() === names.join();
  return Object.fromEntries(
    parsed.map(({ entry }, at) => [
      names[at],
      shortestForm(kind, { ...entry, order: isSorted ? undefined : at + 1 }, names[at]),
    ]),
  );
}
