/** Splits YAML or JSON into its objects, and remembers the line of each field. */
import { describeError } from '@n3x/core/base/errors';
import { pasteHint } from '@n3x/core/base/text-file';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { type Document, isMap, isNode, isScalar, isSeq, LineCounter, YAMLError } from 'yaml';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { readYaml } from '../../sdk/requests/yaml-input.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** A table or an assignment, as in TOML. */
const TOML_LINE = /^(?:\[\[?[a-z][\w.-]*\]\]?$|[\w.-]+ *=)/;
const ALIAS_HINT = 'an alias works only within its document: to share settings, write the objects as one list';

/** One object from a file: a YAML document, or an item if the document is a list. */
export interface ParsedObject {
  readonly value: unknown;
  /** `FILE:LINE` of the field at the path `steps`, or of its nearest parent that exists. */
  place(steps?: readonly (string | number)[]): string;
  /** The text of that line. */
  line?(steps: readonly (string | number)[]): string;
}

const YAML_ERROR_TEXTS: { readonly [Code in YAMLError['code']]?: string } = {
  TAB_AS_INDENT: 'this line is indented with a tab, which YAML does not allow: use spaces',
  DUPLICATE_KEY: 'this key appears twice: remove one, or put a line with --- between two objects',
  NON_STRING_KEY: 'a key must be plain text: if this is a template with {{ }}, fill it in first',
  BLOCK_AS_IMPLICIT_KEY:
    'this is not valid YAML: check the indentation of the next line, and put text with ": " in quotes',
};

/** The offset in the text of the field at the path `steps`, or of its nearest parent that exists. */
function offsetOf(document: Document.Parsed, steps: readonly (string | number)[]): number {
  let node: unknown = document.contents;
  let offset = document.contents?.range[0] ?? 0;
  for (const step of steps) {
    const pair = isMap(node) ? node.items.find(({ key }) => isScalar(key) && String(key.value) === step) : undefined;
    node = isSeq(node) ? node.items[Number(step)] : pair?.value;
    const start = pair?.key ?? node;
    if (isNode(start)) offset = start.range?.[0] ?? offset;
  }
  return offset;
}

function refuseToml(file: string, text: string): void {
  const lines = text.split('\n').map((line) => line.trim());
  const first = lines.findIndex((line) => line !== '' && !line.startsWith('#'));
  if (!TOML_LINE.test(lines[first] ?? '')) return;
  const message = `${printable(file)}:${first + 1}: this looks like TOML: write YAML or JSON`;
  throw new UsageError(message, '"n3xctl export" prints an example');
}

/** The objects of a text. Throws `UsageError` with file and line. */
export function documentsIn(file: string, text: string): ParsedObject[] {
  const lineCounter = new LineCounter();
  const placeAt = (offset: number): string => `${printable(file)}:${lineCounter.linePos(offset).line}`;
  const lineAt = (offset: number): string => text.split('\n')[lineCounter.linePos(offset).line - 1] ?? '';
  const refusal = ({ code, pos: [offset], message }: YAMLError): UsageError => {
    const pasteAdvice = pasteHint(lineAt(offset));
    const knownText = pasteAdvice === undefined ? YAML_ERROR_TEXTS[code] : undefined;
    const what =
      knownText ?? `this is not valid YAML or JSON: ${pasteAdvice ?? printable(withoutSecrets(message).slice(0, 200))}`;
    return new UsageError(`${placeAt(offset)}: ${what}`, code === 'BAD_ALIAS' ? ALIAS_HINT : undefined);
  };
  refuseToml(file, text);
  let documents: Document.Parsed[];
  try {
    documents = readYaml(text, { lineCounter, merge: true });
  } catch (error) {
    throw error instanceof YAMLError ? refusal(error) : error;
  }
  return documents.flatMap((document) => {
    const [warning] = document.warnings;
    if (warning !== undefined) throw refusal(warning);
    const parsedObject = (value: unknown, ...prefix: number[]): ParsedObject => ({
      value,
      place: (steps = []) => placeAt(offsetOf(document, [...prefix, ...steps])),
      line: (steps) => lineAt(offsetOf(document, [...prefix, ...steps])),
    });
    let content: unknown;
    try {
      content = document.toJS();
    } catch (error) {
      throw new UsageError(`${parsedObject(null).place()}: ${printable(describeError(error))}`);
    }
    if (content === null) return [];
    return Array.isArray(content)
      ? content.map((value, position) => parsedObject(value, position))
      : [parsedObject(content)];
  });
}
