/** The HTML around a page of the manual: the search, the contents, and the neighbours of the page. */
import { CONTENTS, type Entry } from './contents.ts';
import { hrefOf, html, type Rendered } from './markdown.ts';

/** Inline scripts and styles are refused, here as by `n3xctl ui`. */
const POLICY = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:";

function contentsOf(entries: readonly Entry[], { path }: Entry): string {
  const listed = entries.filter((entry) => entry.path !== CONTENTS);
  const items = listed.map((entry, index) => {
    const before = listed[index - 1];
    return [
      entry.part === before?.part ? '' : `<p class="part">${html(entry.part)}</p>`,
      entry.group === '' || entry.group === before?.group ? '' : `<p class="group">${html(entry.group)}</p>`,
      `<a href="${html(hrefOf(path, entry.path))}"${entry.path === path ? ' aria-current="page"' : ''}>${html(entry.title)}</a>`,
    ].join('');
  });
  return items.join('\n');
}

/** The whole document of `entry`. `entries` are all pages in order. */
export function documentOf(entries: readonly Entry[], entry: Entry, page: Rendered, version: string): string {
  const href = (path: string) => html(hrefOf(entry.path, path));
  const neighbour = (step: number, rel: string, label: string) => {
    const other = entries[entries.indexOf(entry) + step];
    return other ? `<a rel="${rel}" href="${href(other.path)}"><small>${label}</small>${html(other.title)}</a>` : '';
  };
  const headings = page.sections
    .filter(({ depth }) => depth === 2)
    .map(({ anchor, heading }) => `<a href="#${anchor}">${html(heading)}</a>`);
  const place = [entry.part, entry.group].filter((name) => name !== '').join(' › ');
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="content-security-policy" content="${POLICY}">
<title>${html(entry.title)} · n3x</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="${href('manual.css')}">
<script src="${href('manual.js')}"></script>
</head>
<body>
<header>
<a class="skip" href="#_content">Skip to the content</a>
<a class="home" href="${href(CONTENTS)}">n3x <span>manual ${html(version)}</span></a>
<form role="search" hidden>
<input type="search" aria-label="Search the manual" placeholder="Search" autocomplete="off">
<div class="hits" hidden><p role="status"></p><ol></ol></div>
</form>
<a class="narrow" href="${href(CONTENTS)}">Contents</a>
<button type="button" hidden></button>
</header>
<nav class="contents" aria-label="Contents">
${contentsOf(entries, entry)}
</nav>
<main id="_content">
<p class="dim">${html(place)}</p>
${page.body}<nav class="neighbours" aria-label="Neighbours">${neighbour(-1, 'prev', 'Previous')}${neighbour(1, 'next', 'Next')}</nav>
</main>
${headings.length > 1 ? `<nav class="headings" aria-label="On this page"><p class="part">On this page</p>${headings.join('')}</nav>` : ''}
</body>
</html>
`;
}
