/** Splits YAML or JSON into its objects, and remembers the line of each field. */
import { describeError } from '@n3x/core/base/errors';
import { pasteHint } from '@n3x/core/base/text-file';
import {
  type Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  parseAllDocuments,
  type YAMLError,
} from 'yaml';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** Limit for the expansion of aliases in one document. It lets each of the most objects use a few. */
const ALIASES_MAX = 10_000;

/** A document, or an item of a document that is a list. */
export interface Found {
  readonly value: unknown;
  /** `FILE:LINE` of a field, or of its nearest parent that exists. */
  place(steps?: readonly (string | number)[]): string;
  /** The text of that line. */
  line?(steps: readonly (string | number)[]): string;
}

const PROBLEMS: { readonly [Code in YAMLError['code']]?: string } = {
  TAB_AS_INDENT: 'this line is indented with a tab, which YAML does not allow: use spaces',
  DUPLICATE_KEY: 'this key appears twice: remove one, or put a line with --- between two objects',
  NON_STRING_KEY: 'a key must be plain text: if this is a template with {{ }}, fill it in first',
  BLOCK_AS_IMPLICIT_KEY:
    'this is not valid YAML: check the indentation of the next line, and put text with ": " in quotes',
};

function offsetOf(document: Document.Parsed, steps: readonly (string | number)[]): number {
  let node: unknown = document.contents;
  let offset = document.contents?.range[0] ?? 0;
  for (const step of steps) {
    if (isAlias(node)) node = node.resolve(document);
    const pair = isMap(node) ? node.items.find(({ key }) => isScalar(key) && String(key.value) === step) : undefined;
    node = isSeq(node) ? node.items[Number(step)] : pair?.value;
    const start = pair?.key ?? node;
    if (isNode(start)) offset = start.range?.[0] ?? offset;
  }
  return offset;
}

/** The objects of a text. Throws `UsageError` with file and line. */
export function documentsIn(file: string, text: string): Found[] {
  const lineCounter = new LineCounter();
  const at = (offset: number): string => `${printable(file)}:${lineCounter.linePos(offset).line}`;
  const lineAt = (offset: number): string => text.split('\n')[lineCounter.linePos(offset).line - 1] ?? '';
  const options = { lineCounter, merge: true, stringKeys: true, prettyErrors: false, logLevel: 'error' } as const;
  return parseAllDocuments(text, options).flatMap((document) => {
    const problems = [...document.errors, ...document.warnings];
    const problem = problems.find(({ code }) => code === 'TAB_AS_INDENT') ?? problems[0];
    if (problem !== undefined) {
      const pasted = pasteHint(lineAt(problem.pos[0]));
      const known = pasted === undefined ? PROBLEMS[problem.code] : undefined;
      const what = known ?? `this is not valid YAML or JSON: ${pasted ?? printable(problem.message.slice(0, 200))}`;
      throw new UsageError(`${at(problem.pos[0])}: ${what}`);
    }
    const found = (value: unknown, ...prefix: number[]): Found => ({
      value,
      place: (steps = []) => at(offsetOf(document, [...prefix, ...steps])),
      line: (steps) => lineAt(offsetOf(document, [...prefix, ...steps])),
    });
    let whole: unknown;
    try {
      whole = document.toJS({ maxAliasCount: ALIASES_MAX });
    } catch (error) {
      const hint = 'an alias works only within its document: to share settings, write the objects as one list';
      throw new UsageError(`${found(null).place()}: ${printable(describeError(error))}`, hint);
    }
    if (whole === null) return [];
    return Array.isArray(whole) ? whole.map((value, position) => found(value, position)) : [found(whole)];
  });
}
