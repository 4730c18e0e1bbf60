/**
 * Parses and runs data-driven test scripts. A script consists of blocks: a directive line, optional input, a line
 * `----`, and the expected output up to a blank line. Lines that start with `#` are comments. This file does no I/O.
 */

/** One argument: `key`, `key=value`, or `key=(a,b)`. A bare word is a key without values. */
export interface Argument {
  readonly key: string;
  readonly values: readonly string[];
}

/** One block. */
export interface Directive {
  readonly command: string;
  readonly args: readonly Argument[];
  readonly input: string;
  /** `file:line`, for messages. */
  readonly position: string;
}

/** Runs a directive and returns its output. An empty output appears as `ok`. */
export type Handler = (directive: Directive) => string;

/** A malformed script, or one whose output differs from the expected one. */
export class ScriptError extends Error {
  constructor(position: string, message: string) {
    super(`${position}: ${message}`);
    this.name = 'ScriptError';
  }
}

/** Matches one argument. The groups are its key, a list in parentheses, and a single value. */
const ARGUMENT = /^([^\s=]+)(?:=(?:\(([^)]*)\)|(\S*)))?\s*/;
const SEPARATOR = '----';

/** Parses a directive line. Throws {@link ScriptError} when it is malformed. */
export function parseDirective(line: string, position: string): Pick<Directive, 'command' | 'args'> {
  const command = line.split(/\s+/, 1)[0] ?? '';
  let rest = line.slice(command.length).trimStart();
  const args: Argument[] = [];
  while (rest !== '') {
    const match = ARGUMENT.exec(rest);
    const key = match?.[1];
    if (match === null || key === undefined) throw new ScriptError(position, `cannot parse '${line}'`);
    const list = match[2]?.split(',').map((value) => value.trim());
    const values = list?.filter((value) => value !== '') ?? (match[3] === undefined ? [] : [match[3]]);
    args.push({ key, values });
    rest = rest.slice(match[0].length);
  }
  return { command, args };
}

/**
 * Runs every block of `text` and returns the text with the actual outputs. Without `rewrite`, the first unexpected
 * output throws {@link ScriptError} with both versions.
 */
export function runScript(path: string, text: string, handle: Handler, options: { readonly rewrite: boolean }): string {
  const lines = text.split('\n');
  const out: string[] = [];
  for (let i = 0; i < lines.length;) {
    const first = lines[i] ?? '';
    const position = `${path}:${i + 1}`;
    out.push(first);
    i++;
    if (first.trim() === '' || first.startsWith('#')) continue;
    // A backslash at the end continues the line.
    let directive = first.trim();
    while (directive.endsWith('\\') && i < lines.length) {
      const next = lines[i] ?? '';
      out.push(next);
      directive = `${directive.slice(0, -1).trimEnd()} ${next.trim()}`;
      i++;
    }
    const input: string[] = [];
    while (i < lines.length && lines[i] !== SEPARATOR) {
      input.push(lines[i] ?? '');
      out.push(lines[i] ?? '');
      i++;
    }
    if (i === lines.length) throw new ScriptError(position, `no ${SEPARATOR} after '${directive}'`);
    i++;
    const expected: string[] = [];
    while (i < lines.length && (lines[i] ?? '').trim() !== '') {
      expected.push(lines[i] ?? '');
      i++;
    }
    const output = handle({ ...parseDirective(directive, position), input: input.join('\n').trim(), position });
    const actual = output.replace(/\n+$/, '') || 'ok';
    if (/\n[ \t]*\n/.test(actual)) throw new ScriptError(position, 'the output has a blank line');
    if (!options.rewrite && actual !== expected.join('\n')) {
      throw new ScriptError(position, `${directive}\n${differences(expected, actual.split('\n'))}`);
    }
    out.push(SEPARATOR, ...actual.split('\n'));
  }
  return out.join('\n');
}

/** The lines around the first difference: `-` expected, `+` actual. */
function differences(expected: readonly string[], actual: readonly string[]): string {
  let prefixLength = 0;
  while (prefixLength < expected.length && expected[prefixLength] === actual[prefixLength]) prefixLength++;
  let suffixLength = 0;
  const maxSuffixLength = Math.min(expected.length, actual.length) - prefixLength;
  while (
    suffixLength < maxSuffixLength &&
    expected[expected.length - 1 - suffixLength] === actual[actual.length - 1 - suffixLength]
  )
    suffixLength++;
  const shown = (lines: readonly string[], mark: string): string[] =>
    lines.slice(prefixLength, lines.length - suffixLength).map((line) => `${mark}${line}`);
  const before = expected.slice(Math.max(0, prefixLength - 3), prefixLength).map((line) => ` ${line}`);
  return [...before, ...shown(expected, '-'), ...shown(actual, '+')].join('\n');
}
