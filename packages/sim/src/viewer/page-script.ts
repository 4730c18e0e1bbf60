/**
 * Builds the script of the viewer's HTML page. It concatenates the modules of `page/` in dependency order, without
 * types, imports and exports. The page thus needs no bundler, and its code stays readable.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';

/** Directory of the page's parts. */
const PAGE = new URL('./page/', import.meta.url);
/** The module that runs last. */
const ENTRY = 'main.ts';

/** Reads a file of `page/`. */
export function pagePart(name: string): string {
  return readFileSync(new URL(name, PAGE), 'utf8');
}

const IMPORT = /^import (?:type )?(?:\{[^}]*\}|\* as \w+) from '\.\/([\w-]+\.ts)';\n/gm;

/** The needed modules, each after its imports. Throws for an import from elsewhere. */
function modulesInOrder(): string[] {
  const known = new Set(readdirSync(PAGE).filter((name) => name.endsWith('.ts')));
  const order: string[] = [];
  const visit = (name: string): void => {
    if (order.includes(name)) return;
    if (!known.has(name)) throw new Error(`the page has no module ${name}`);
    const source = pagePart(name);
    for (const [text, imported = ''] of source.matchAll(IMPORT)) if (!text.startsWith('import type')) visit(imported);
    if (!order.includes(name)) order.push(name);
  };
  visit(ENTRY);
  return order;
}

/**
 * Strips the TypeScript types from a module. Suppresses Node's warning that this feature is experimental, because users
 * need not see it.
 */
function stripTypes(source: string): string {
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  try {
    return stripTypeScriptTypes(source);
  } finally {
    process.emitWarning = emitWarning;
  }
}

/**
 * Returns the whole script. Throws when two modules declare the same top-level name, or when an import is not
 * supported.
 */
export function pageScript(): string {
  const names = new Map<string, string>();
  const parts = modulesInOrder().map((file) => {
    const code = stripTypes(pagePart(file).replace(IMPORT, ''))
      .replace(/^export (?=const |function |class |async )/gm, '')
      .replace(/[ \t]+$/gm, '')
      .replace(/\n{3,}/g, '\n\n');
    const unsupported = /^(import|export) .*/m.exec(code)?.[0];
    if (unsupported !== undefined) throw new Error(`${file} has ${unsupported}, which the page does not support`);
    for (const [, name = ''] of code.matchAll(/^(?:const|let|async function|function|class) (\w+)/gm)) {
      const other = names.get(name);
      if (other !== undefined) throw new Error(`${other} and ${file} both have ${name}`);
      names.set(name, file);
    }
    return code.trim();
  });
  return parts.join('\n\n');
}
