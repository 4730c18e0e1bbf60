/** Splits the prose of a file into passages: paragraphs of Markdown, and comments and messages of TypeScript. */

/** One paragraph, list item, table cell, comment or message, on one line. `…` replaces code in it. */
export interface Passage {
  readonly kind: 'text' | 'comment' | 'message';
  /** Line on which the passage begins, from 1. */
  readonly line: number;
  readonly text: string;
}

/** Minimum number of words in a message. Shorter strings are names or keys. */
const MESSAGE_WORDS = 4;

/** Number of English words in a text. */
export function countWords(text: string): number {
  return text.match(/[A-Za-z][A-Za-z']*/g)?.length ?? 0;
}

/** Passages of a Markdown file. Code blocks and headings are left out. */
export function markdownPassages(markdown: string): Passage[] {
  const passages: Passage[] = [];
  let open: { line: number; text: string } | undefined;
  let fenced = false;
  const close = (): void => {
    if (open !== undefined) passages.push(passage('text', open.line, open.text));
    open = undefined;
  };
  for (const [index, line] of markdown.split('\n').entries()) {
    const fence = /^\s*```/.test(line);
    if (fence) fenced = !fenced;
    const indentedCode = open === undefined && /^ {4}/.test(line);
    if (fence || fenced || indentedCode || /^\s*(#|<!--|$)/.test(line)) {
      close();
    } else if (line.startsWith('|')) {
      close();
      for (const cell of line.split('|')) if (/[a-z]/i.test(cell)) passages.push(passage('text', index + 1, cell));
    } else {
      const item = /^\s*(?:[-*]|\d+\.)\s+(.*)/.exec(line);
      if (item !== null) close();
      open = { line: open?.line ?? index + 1, text: `${open?.text ?? ''} ${item?.[1] ?? line}` };
    }
  }
  close();
  return passages;
}

/** A token of a source, as needed for strings and comments: a comment, string, regular expression, word or sign. */
const TOKEN =
  /\s+|\/\*[\s\S]*?\*\/|\/\/[^\n]*(?:\n\s*\/\/[^\n]*)*|'(?:[^'\\\n]|\\[\s\S])*'|"(?:[^"\\\n]|\\[\s\S])*"|\/(?:[^/\\\n[]|\\.|\[(?:[^\]\\\n]|\\.)*\])+\/\w*|[\w$]+|[\s\S]/y;
/** The part of a template up to its end or to its next expression. */
const TEMPLATE = /((?:[^`\\$]|\\[\s\S]|\$(?!\{))*)(`|\$\{)/y;
/** After these, a slash is a division. After all others, it begins a regular expression. */
const VALUE = /^(?!(?:return|typeof|case|in|of)$)[\w$]+$|^[)\]]$/;

/** Passages of a TypeScript source. */
export function sourcePassages(source: string): Passage[] {
  const passages: Passage[] = [];
  // Open templates, with the number of open braces in their current expression.
  const templates: { line: number; text: string; braces: number }[] = [];
  let at = 0;
  let line = 1;
  let before = '';

  const take = (pattern: RegExp): RegExpExecArray => {
    pattern.lastIndex = at;
    const match = pattern.exec(source);
    if (match === null) throw new Error(`line ${line}: a template does not end`);
    at = pattern.lastIndex;
    line += match[0].split('\n').length - 1;
    return match;
  };
  const message = (begin: number, text: string): void => {
    if (countWords(text) >= MESSAGE_WORDS) passages.push(passage('message', begin, text));
  };
  const template = (): void => {
    const open = templates.at(-1);
    if (open === undefined) return;
    const [, text = '', end] = take(TEMPLATE);
    open.text += text;
    if (end === '`') message(open.line, templates.pop()?.text ?? '');
    else open.text += '…';
  };

  while (at < source.length) {
    const begin = line;
    const start = at;
    const token = take(TOKEN)[0];
    const open = templates.at(-1);
    if (/^\s/.test(token)) continue;
    if (/^\/[*/]/.test(token)) {
      passages.push(...commentPassages(begin, token));
      continue;
    }
    if (token.length > 1 && token.startsWith('/') && VALUE.test(before)) {
      // A division, so take only the sign.
      at = start + 1;
      before = '/';
      continue;
    }
    before = token;
    if (/^['"]./.test(token)) message(begin, token.slice(1, -1));
    else if (token === '`') {
      templates.push({ line: begin, text: '', braces: 0 });
      template();
      before = ')';
    } else if (open !== undefined && token === '{') open.braces++;
    else if (open !== undefined && token === '}' && open.braces-- === 0) {
      open.braces = 0;
      template();
      before = ')';
    }
  }
  return passages;
}

/** The paragraphs of a comment, or of several on consecutive lines. */
function commentPassages(line: number, comment: string): Passage[] {
  const text = comment.replace(/^\/\*+|\*+\/$/g, '').replace(/^[ \t]*(?:\/\/|\*)/gm, '');
  return markdownPassages(text.replace(/^ {1,3}/gm, '')).map((found) => ({
    ...found,
    kind: 'comment',
    line: line + found.line - 1,
  }));
}

function passage(kind: Passage['kind'], line: number, text: string): Passage {
  const prose = text.replace(/`[^`]*`/g, '…').replace(/\]\([^)]*\)/g, ']');
  return { kind, line, text: prose.replace(/\s+/g, ' ').trim() };
}
