/** Turns one Markdown page into HTML, and into sections of plain text for the search and for terminals. */
import { posix } from 'node:path';
import { Marked, type MarkedToken, type Token } from 'marked';
import { type Section, withAnchor } from '../../packages/cli/src/sdk/manual/search.ts';

/** Columns of plain text. */
const WIDTH = 80;
const COMMENT = /<!--[\s\S]*?-->/g;
const REFERENCES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

/** Text as HTML, also for an attribute in double quotes. */
export function html(text: string): string {
  return text.replace(/[&<>"]/g, (sign) => REFERENCES[sign] ?? sign);
}

/** The site's file for a file of the repository. */
export function fileOf(path: string): string {
  return path
    .replace(/^docs\//, '')
    .replace(/README\.md$/, 'index.md')
    .replace(/\.md$/, '.html');
}

/** The link from the page at `from` to the file `to`. Both are paths in the repository. */
export function hrefOf(from: string, to: string): string {
  return posix.relative(posix.dirname(fileOf(from)), fileOf(to));
}

/** The path in the repository and the anchor that a link on the page at `from` leads to. */
export function targetOf(from: string, href: string): readonly [path: string, anchor: string] {
  const [file = '', anchor = ''] = href.split('#');
  return [file === '' ? from : posix.join(posix.dirname(from), file), anchor];
}

/** Only extensions of marked add other tokens, and there are none. */
const known = (tokens: readonly Token[]) => tokens as readonly MarkedToken[];

/** The blocks of a Markdown text. */
export function blocksOf(markdown: string): readonly MarkedToken[] {
  return known(new Marked().lexer(markdown));
}

/** The text of inline tokens, on one line. `quote` surrounds code. */
export function plain(tokens: readonly Token[], quote = ''): string {
  const texts = known(tokens).map((token) => {
    if (token.type === 'image') return `(picture: ${token.text})`;
    if (token.type === 'codespan') return quote + token.text + quote;
    if (token.type === 'html') return token.text.replace(COMMENT, '');
    if ('tokens' in token && token.tokens !== undefined) return plain(token.tokens, quote);
    return 'text' in token ? token.text : ' ';
  });
  return texts.join('').replace(/\s+/g, ' ');
}

function wrapped(text: string, first: string, indent = ' '.repeat(first.length)): string {
  const lines = text.match(new RegExp(`\\S(.{0,${WIDTH - indent.length - 1}}|\\S*)(?= |$)`, 'g')) ?? [];
  return lines.map((line, index) => (index === 0 ? first : indent) + line.trimEnd()).join('\n');
}

/** Blocks as text. `first` begins the first line, and other lines are indented as far. */
function textOf(blocks: readonly Token[], first = '', gap = '\n\n'): string {
  const indent = ' '.repeat(first.length);
  const texts = known(blocks).map((block, index) => {
    if (block.type === 'code') return block.text.replace(/^(?=.)/gm, `${indent}    `);
    if (block.type === 'blockquote') return textOf(block.tokens, `${indent}  `);
    if (block.type === 'list') {
      const mark = (at: number) => (block.ordered ? `${Number(block.start) + at}. ` : '- ');
      return block.items.map(({ tokens }, at) => textOf(tokens, indent + mark(at), '\n')).join('\n');
    }
    if (block.type !== 'table') return wrapped(plain([block], '`'), index === 0 ? first : indent);
    // Columns would not fit, so each row is its first cell with the others below it.
    const heads = block.header.map(({ tokens }) => plain(tokens));
    const cellText = (text: string, at: number) => {
      if (at === 0) return wrapped(text, indent);
      const label = heads.length > 2 && heads[at] && text ? `${heads[at]}: ` : '';
      return wrapped(label + text, `${indent}    `, `${indent}      `);
    };
    const cells = block.rows.flatMap((row) => row.map(({ tokens }, at) => cellText(plain(tokens, '`'), at)));
    return cells.filter((text) => text !== '').join('\n');
  });
  return texts.filter((text) => text !== '').join(gap);
}

/** A page in both forms. */
export interface Rendered {
  readonly body: string;
  readonly sections: readonly Section[];
  /** Paths in the repository of its pictures. */
  readonly pictures: readonly string[];
}

/**
 * Renders the page at `path`. HTML in it is shown as text. The site has only the files in `pages`, so a link to another
 * file becomes its text and its path.
 */
export function render(path: string, markdown: string, pages: ReadonlySet<string>): Rendered {
  const pictures: string[] = [];
  const anchors = new Map<string, number>();
  let links = new Set<string>();
  let anchor = '';
  const marked = new Marked({
    renderer: {
      html: ({ text }) => html(text.replace(COMMENT, '')),
      // After a tag such as <code>, marked would take text for HTML.
      text: (token) => ('escaped' in token && token.escaped === true ? html(token.text) : false),
      code: ({ text }) => `<pre tabindex="0"><code>${html(text)}</code></pre>\n`,
      heading({ tokens, depth }) {
        const link = `<a href="#${anchor}">${html(plain(tokens))}</a>`;
        return `<h${depth} id="${anchor}">${link}</h${depth}>\n`;
      },
      table({ header, rows }) {
        const row = (cells: typeof header) => {
          const tags = cells.map(({ tokens, header: isHead }, at) => {
            const tag = isHead && tokens.length > 0 ? 'th' : 'td';
            // A phone shows the cells below each other, with these labels.
            const label = at > 0 && header.length > 2 ? plain(header[at]?.tokens ?? []) : '';
            return `<${tag}${label && ` data-label="${html(label)}"`}>${this.parser.parseInline(tokens)}</${tag}>`;
          });
          return `<tr>${tags.join('')}</tr>\n`;
        };
        const head = header.some(({ text }) => text !== '') ? `<thead>${row(header)}</thead>` : '';
        return `<div class="table" tabindex="0"><table>${head}${rows.map(row).join('')}</table></div>\n`;
      },
      image({ href, text }) {
        const [picture] = targetOf(path, href);
        if (!picture.startsWith('docs/') || href.includes(':')) return html(text);
        pictures.push(picture);
        return `<img src="${html(hrefOf(path, picture))}" alt="${html(text)}">`;
      },
      link({ href, tokens }) {
        const text = this.parser.parseInline(tokens);
        if (/^https?:\/\//.test(href)) return `<a href="${html(href)}" rel="noreferrer">${text}</a>`;
        if (href.includes(':')) return text;
        const [page, at] = targetOf(path, href);
        if (!pages.has(page)) return plain(tokens) === page ? text : `${text} (<code>${html(page)}</code>)`;
        if (page !== path) links.add(withAnchor(page, at));
        return `<a href="${html(withAnchor(hrefOf(path, page), at))}">${text}</a>`;
      },
    },
  });
  const groups: MarkedToken[][] = [];
  for (const block of blocksOf(markdown)) {
    if (block.type === 'heading') groups.push([block]);
    else groups.at(-1)?.push(block);
  }
  let body = '';
  const sections = groups.flatMap(([head, ...blocks]): Section[] => {
    if (head?.type !== 'heading') return [];
    const heading = plain(head.tokens);
    // As on GitHub, so that links work in both places.
    const slug = heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    const earlier = anchors.get(slug) ?? 0;
    anchors.set(slug, earlier + 1);
    anchor = earlier === 0 ? slug : `${slug}-${earlier}`;
    links = new Set();
    const { depth } = head;
    const isFirst = body === '';
    body += marked.parser([head, ...blocks]);
    return [{ anchor: isFirst ? '' : anchor, depth, heading, text: textOf(blocks), links: [...links] }];
  });
  return { body, sections, pictures };
}
