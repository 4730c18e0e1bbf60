/** A second copy of the state machine, in which every sentence is worded differently. */
import { registerHooks, stripTypeScriptTypes } from 'node:module';

const MARK = '?reworded';
const KEYWORDS = `as assert async await break case catch class const continue default delete do else export extends finally for
  from function get if import in instanceof let new of return set static switch throw try typeof void while with yield`;
const WORD = String.raw`\b(?!(?:${KEYWORDS.split(/\s+/).join('|')})\b)[A-Za-z]+\b`;
/** In JavaScript, only texts and comments have a space between two such words, or one before a substitution. */
const GAP = new RegExp(String.raw`(?<=${WORD}) (?=${WORD})|(?<=[a-z:]) (?=\$\{)`, 'g');

const hooks = registerHooks({
  resolve: (specifier, context, next) => {
    const found = next(specifier, context);
    // Both copies work on the same classes of the state.
    const isCopied = specifier.startsWith('.') && !found.url.includes('/machine/state/');
    return context.parentURL?.endsWith(MARK) && isCopied ? { ...found, url: found.url + MARK } : found;
  },
  load: (url, context, next) => {
    const loaded = next(url, context);
    if (!url.endsWith(MARK)) return loaded;
    const text = typeof loaded.source === 'string' ? loaded.source : new TextDecoder().decode(loaded.source);
    const code = loaded.format === 'module' ? text : stripTypeScriptTypes(text);
    return { format: 'module', source: code.replace(GAP, ' ~ ') };
  },
});

/** `apply` with other words. */
export const reworded: typeof import('@n3x/core/machine/apply') = await import(
  import.meta.resolve('@n3x/core/machine/apply') + MARK
);
hooks.deregister();
