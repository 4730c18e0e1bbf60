/**
 * Finds flaws in a cloud-config. It imitates PyYAML, the parser of cloud-init, which is stricter than the YAML standard
 * in some places and more lenient in others.
 */
import {
  CST,
  type Document,
  isAlias,
  isCollection,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  type Node,
  parseDocument,
  visit,
  type YAMLMap,
} from 'yaml';

/** Something that is wrong with user-data. */
export interface Flaw {
  /** Whether cloud-init certainly skips the whole user-data. */
  readonly isCertain: boolean;
  readonly text: string;
}

type LocatedFlaw = Flaw & { readonly offset: number };

const TAB_HINT = 'use spaces in place of the tab';
/** PyYAML refuses a text with one of these anywhere. */
const UNPRINTABLE = /[^\P{Cc}\t\n]|[\ufffe\uffff]/u;

/** Error codes of the `yaml` package for texts that PyYAML rejects too. */
const FATAL_CODES: ReadonlySet<string> = new Set([
  'BAD_DQ_ESCAPE',
  'BAD_INDENT',
  'BAD_SCALAR_START',
  'BLOCK_AS_IMPLICIT_KEY',
  'MISSING_CHAR',
  'MULTILINE_IMPLICIT_KEY',
  'MULTIPLE_DOCS',
  'RESOURCE_EXHAUSTION',
  'TAB_AS_INDENT',
  'UNEXPECTED_TOKEN',
]);

/**
 * Whether PyYAML might accept the text despite a syntax error. PyYAML accepts `[-]`, lets quotes and brackets continue
 * at any indentation, and needs no space between them and a comment.
 */
function mayBeLenient(text: string): boolean {
  if (/[\s,[]-[,\]}]/.test(text)) return true;
  // PyYAML also ends an anchor at a colon, and accepts the header of a block scalar on a line by itself.
  if (/\s&\w+:|^ *[|>][-+]?$/m.test(text)) return true;
  const tokens = [...new Lexer().lex(text)];
  // For each closing bracket and quote, the position of the last token that contains it.
  const lastTokenWith = new Map([...']}"\''].map((mark) => [mark, tokens.findLastIndex((one) => one.includes(mark))]));
  // Look for a bracket that this lexer ended early but that is closed later, a comment directly after a quote, bracket
  // or comma, or an unfinished quote that is closed later.
  return tokens.some((token, at) => {
    const appearsLater = (mark: string) => (lastTokenWith.get(mark) ?? -1) > at;
    const first = token.charAt(0);
    if (token === CST.FLOW_END) return appearsLater(']') || appearsLater('}');
    if (first === '#') return /["'[\]{},]$/.test(tokens[at - 1] ?? '');
    return (
      (first === '"' || first === "'") && !/^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')$/s.test(token) && appearsLater(first)
    );
  });
}

function certainFlaw(offset: number, text: string): LocatedFlaw {
  return { isCertain: true, offset, text };
}

function syntaxFlaw(text: string, { errors: [error] }: Document): LocatedFlaw | undefined {
  if (error === undefined) return undefined;
  const clearerMessages: Readonly<Record<string, string>> = {
    TAB_AS_INDENT: TAB_HINT,
    MULTIPLE_DOCS: 'a second document begins here: remove the line with ---',
    RESOURCE_EXHAUSTION: 'it is nested too deeply',
  };
  return {
    isCertain: FATAL_CODES.has(error.code) && !mayBeLenient(text),
    offset: error.pos[0],
    text: `invalid YAML: ${clearerMessages[error.code] ?? error.message.slice(0, 200)}`,
  };
}

/** Finds the first tab that PyYAML rejects. It accepts tabs only in quotes, comments and block scalars. */
function tabFlaw(text: string): LocatedFlaw | undefined {
  // The lexer emits these as markers. They are not in the text, so they do not count for the offset.
  const markerTokens: readonly string[] = [CST.DOCUMENT, CST.FLOW_END, CST.SCALAR];
  let offset = 0;
  let previous = '';
  let afterBlockHeader = false;
  for (const token of new Lexer().lex(text)) {
    // The token after a `SCALAR` marker is the content of a plain or block scalar.
    const isContent = previous === CST.SCALAR;
    const allowsTabs = isContent ? afterBlockHeader : /^["'#]/.test(token);
    if (!allowsTabs && token.includes('\t')) return certainFlaw(offset + token.indexOf('\t'), TAB_HINT);
    afterBlockHeader = !isContent && (afterBlockHeader || /^[|>]/.test(token));
    if (!markerTokens.includes(token)) offset += token.length;
    previous = token;
  }
  return undefined;
}

/** Returns the first flaw in the keys of a map: a key that is a list or map, is empty, or appears twice. */
function keyFlaw({ items }: YAMLMap): LocatedFlaw | undefined {
  const seen = new Set<unknown>();
  for (const { key } of items) {
    if (isCollection(key)) return certainFlaw(key.range?.[0] ?? 0, 'put text that begins with { or [ in quotes');
    if (!isScalar(key)) continue;
    if (key.type === 'PLAIN' && key.source === '')
      return { isCertain: false, offset: key.range?.[0] ?? 0, text: 'this colon has no key' };
    if (seen.has(key.value))
      return {
        isCertain: false,
        offset: key.range?.[0] ?? 0,
        text: 'this key appears twice, and only the last one counts',
      };
    seen.add(key.value);
  }
  return undefined;
}

/** Returns the flaw of a single YAML node, if it has one. Also adds the node's anchor to `anchors`. */
function nodeFlaw(node: Node, anchors: Set<string>, isKey: boolean, isInBrackets: boolean): LocatedFlaw | undefined {
  const offset = node.range?.[0] ?? 0;
  // PyYAML ends the name of an alias at a colon.
  if (isAlias(node))
    return anchors.has(isKey ? node.source.replace(/:$/, '') : node.source)
      ? undefined
      : certainFlaw(offset, 'put text that begins with * in quotes');
  if (node.anchor !== undefined) {
    if (anchors.has(node.anchor)) return certainFlaw(offset, 'this anchor appears twice: rename one');
    anchors.add(node.anchor);
  }
  if (/^!./.test(node.tag ?? '')) return certainFlaw(offset, 'put text that begins with ! in quotes');
  if (isMap(node)) return keyFlaw(node);
  // The text of an unquoted scalar without a tag, else empty.
  const plain = isScalar(node) && node.type === 'PLAIN' && node.tag === undefined ? (node.source ?? '') : '';
  if (plain === '=' && !isKey) return certainFlaw(offset, 'put a single = in quotes');
  if (isInBrackets && plain.startsWith(':'))
    return certainFlaw(offset, 'within brackets, put text that begins with : in quotes');
  return isInBrackets && plain.indexOf('?') > 0
    ? certainFlaw(offset, 'within brackets, put text with ? in quotes')
    : undefined;
}

/**
 * Finds a command that YAML reads as a map, such as `- echo a: b`. cloud-init then runs none of the list's commands.
 */
function commandFlaw(document: Document): LocatedFlaw | undefined {
  const lists = ['runcmd', 'bootcmd'].map((key) => document.get(key)).filter(isSeq);
  const map = lists.flatMap(({ items }) => items).find(isMap);
  return map && { isCertain: false, offset: map.range?.[0] ?? 0, text: 'put a command with a colon in quotes' };
}

/** Finds a flaw in a document whose syntax is valid. A certain flaw is preferred to an earlier uncertain one. */
function contentFlaw(document: Document, root: 'map' | 'list'): LocatedFlaw | undefined {
  const { contents } = document;
  if (contents === null || (isScalar(contents) && contents.value === null)) return undefined;
  if (!(root === 'map' ? isMap(contents) : isSeq(contents)))
    return certainFlaw(
      contents.range?.[0] ?? 0,
      root === 'map' ? 'it must have settings like "KEY: VALUE"' : 'it must be a list',
    );
  const anchors = new Set<string>();
  const flaws: LocatedFlaw[] = [];
  visit(document, {
    Node(key, node, parents) {
      const flaw = nodeFlaw(node, anchors, key === 'key', parents.findLast(isCollection)?.flow === true);
      if (flaw !== undefined) flaws.push(flaw);
    },
  });
  return flaws.find(({ isCertain }) => isCertain) ?? flaws[0] ?? commandFlaw(document);
}

/**
 * Returns the first flaw of a YAML document, with its line number. `root` says whether the top level must be a map or a
 * list.
 */
export function cloudConfigFlaw(source: string, root: 'map' | 'list'): Flaw | undefined {
  // Normalise the line breaks. YAML 1.1 also counts NEL and the Unicode line and paragraph separators.
  const text = source.replace(/\r\n?|[\u0085\u2028\u2029]/g, '\n');
  const unprintable = text.search(UNPRINTABLE);
  const document = parseDocument(text, { version: '1.1', uniqueKeys: false, prettyErrors: false });
  const flaw =
    unprintable >= 0
      ? certainFlaw(unprintable, 'remove the control character')
      : (syntaxFlaw(text, document) ?? tabFlaw(text) ?? contentFlaw(document, root));
  if (flaw === undefined) return undefined;
  const line = text.trimEnd().slice(0, flaw.offset).split('\n').length;
  return { isCertain: flaw.isCertain, text: `line ${line}: ${flaw.text}` };
}
