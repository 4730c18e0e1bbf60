/**
 * Parses YAML from users in linear time. The library's own duplicate check compares each key with all earlier ones, and
 * it searches the whole document for each alias. So this file checks keys and resolves aliases itself.
 */
import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  type Node,
  parseAllDocuments,
  YAMLParseError,
} from 'yaml';

/** Maximum number of values that the aliases of one text may add. A long string counts as several. */
const EXPANSION_MAX = 500_000;
const CHARACTERS_PER_VALUE = 32;
/** Maximum nesting depth of lists and maps. */
const DEPTH_MAX = 100;
const TOO_DEEP = 'it is nested too deeply';

/** A node with its aliases replaced. `size` is the number of values in it, and `height` is its nesting depth. */
interface Expanded {
  readonly node: unknown;
  readonly size: number;
  readonly height: number;
}

function errorAt(node: Node | undefined, code: YAMLParseError['code'], message: string): YAMLParseError {
  const offset = node?.range?.[0] ?? 0;
  return new YAMLParseError([offset, offset], code, message);
}

function assertUniqueKeys(node: Node): void {
  const seen = new Set<unknown>();
  for (const { key } of isMap(node) ? node.items : []) {
    if (!isScalar(key)) continue;
    if (seen.has(key.value)) throw errorAt(key, 'DUPLICATE_KEY', 'this key appears twice');
    seen.add(key.value);
  }
}

/** Replaces each alias by the node of its anchor, within the limits on size and depth. */
class Expansion {
  readonly #anchors = new Map<string, Expanded>();
  #valuesAdded = 0;

  run(document: Document): void {
    this.#anchors.clear();
    this.#expand(document.contents, 0);
  }

  #expand(node: unknown, depth: number): Expanded {
    if (isPair(node)) {
      const key = this.#expand(node.key, depth);
      const value = this.#expand(node.value, depth);
      node.key = key.node;
      node.value = value.node;
      return { node, size: key.size + value.size, height: Math.max(key.height, value.height) };
    }
    if (!isNode(node)) return { node, size: 1, height: 0 };
    if (isAlias(node)) return this.#resolveAlias(node, node.source, depth);
    if (depth > DEPTH_MAX) throw errorAt(node, 'RESOURCE_EXHAUSTION', TOO_DEEP);
    assertUniqueKeys(node);
    const expanded = { node, size: 1, height: 0 };
    if (isScalar(node)) expanded.size += (node.source?.length ?? 0) / CHARACTERS_PER_VALUE;
    const items: unknown[] = isCollection(node) ? node.items : [];
    for (const [at, item] of items.entries()) {
      const part = this.#expand(item, depth + 1);
      items[at] = part.node;
      expanded.size += part.size;
      expanded.height = Math.max(expanded.height, part.height + 1);
    }
    // An anchor is registered only after its node is complete, so no value can contain itself.
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, expanded);
    return expanded;
  }

  #resolveAlias(alias: Node, name: string, depth: number): Expanded {
    const found = this.#anchors.get(name);
    if (found === undefined)
      throw errorAt(
        alias,
        'BAD_ALIAS',
        `a value that begins with * is an alias, and no anchor &${name} comes before it`,
      );
    if (depth + found.height > DEPTH_MAX) throw errorAt(alias, 'RESOURCE_EXHAUSTION', TOO_DEEP);
    this.#valuesAdded += found.size;
    if (this.#valuesAdded > EXPANSION_MAX) throw errorAt(alias, 'RESOURCE_EXHAUSTION', 'its aliases repeat too much');
    return found;
  }
}

/** The documents of a text, without aliases. Keys stay as written, so the label `1.10` does not become `1.1`. Throws `YAMLParseError`. */
export function readYaml(text: string, options: Parameters<typeof parseAllDocuments>[1] = {}): Document.Parsed[] {
  let documents: Document.Parsed[];
  try {
    documents = parseAllDocuments(text, {
      ...options,
      stringKeys: true,
      uniqueKeys: false,
      prettyErrors: false,
      logLevel: 'error',
      // An ordered map would compare all its keys too.
      resolveKnownTags: false,
      customTags: (tags) => tags.filter((one) => typeof one === 'string' || !one.tag.endsWith(':omap')),
    });
  } catch (error) {
    throw error instanceof RangeError ? errorAt(undefined, 'RESOURCE_EXHAUSTION', TOO_DEEP) : error;
  }
  const expansion = new Expansion();
  for (const document of documents) {
    // Ignore the error about a merge key that has its tag (`!!merge <<`), because yq writes it that way.
    const errors = document.errors.filter(
      ({ code, pos }) => code !== 'NON_STRING_KEY' || !text.startsWith('!!merge <<', pos[0]),
    );
    const error = errors.find(({ code }) => code === 'TAB_AS_INDENT') ?? errors[0];
    if (error?.code === 'RESOURCE_EXHAUSTION') throw new YAMLParseError(error.pos, error.code, TOO_DEEP);
    if (error !== undefined) throw error;
    expansion.run(document);
  }
  return documents;
}

/** The value of a text with one document. Throws `SyntaxError` with the line. */
export function readYamlValue(text: string, options?: Parameters<typeof readYaml>[1]): unknown {
  try {
    const [first, second] = readYaml(text, options);
    if (second !== undefined)
      throw errorAt(second.contents ?? undefined, 'MULTIPLE_DOCS', 'a second document begins here');
    return first?.toJS() ?? null;
  } catch (cause) {
    if (!(cause instanceof YAMLParseError)) throw cause;
    const line = text.slice(0, cause.pos[0]).split('\n').length;
    throw new SyntaxError(`its YAML is invalid in line ${line}: ${cause.message.slice(0, 200)}`);
  }
}
