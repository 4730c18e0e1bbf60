/** Finds the Nix examples in a Markdown text. */

/** Lines that only Nix has, not TOML or a shell: a binding with its semicolon, or an attribute set that it opens. */
const NIX_LINE = /^\s*[\w.-]+ = (?:.*;|\{)\s*(?:#.*)?$/;
const FENCED = /^( *)```(.*)\n([\s\S]*?)^ *```$/gm;

/** The texts of all blocks that are marked as `nix`. */
export function nixBlocks(markdown: string): string[] {
  return [...markdown.matchAll(FENCED)].flatMap(([, , language, text = '']) => (language === 'nix' ? [text] : []));
}

/** Lines that look like Nix, and are in an indented block or in one without a language. Nothing evaluates those. */
export function unmarkedNix(markdown: string): string[] {
  const rest = markdown.replace(FENCED, (_block, _indent, language: string, text: string) =>
    /^$|^nix./i.test(language) ? text.replace(/^/gm, '    ') : '',
  );
  return rest.split('\n').filter((line) => line.startsWith('    ') && NIX_LINE.test(line));
}
