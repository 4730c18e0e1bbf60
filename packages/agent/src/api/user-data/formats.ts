/**
 * Finds user-data that cloud-init would skip. That must happen before the guest starts, because its first boot cannot
 * be repeated. The rules follow cloud-init 22.4: `user_data.py`, `templater.py` and `handlers/`.
 */
import { cloudConfigFlaw, type Flaw } from './cloud-config.ts';

/** cloud-init looks for the header MIME-Version only in this many leading bytes. */
const MIME_BYTES = 4096;
const LINE_BREAK_HINT = 'keep its line breaks, in a YAML file with | in place of >';

/** Returns the flaw of one MIME part. Only cloud-config parts are checked, unless they are quoted-printable. */
function partFlaw(part: string): Flaw | undefined {
  const end = part.indexOf('\n\n');
  const headers = part.slice(0, Math.max(0, end));
  const encoding = /^content-transfer-encoding: *(\S+)/im.exec(headers)?.[1]?.toLowerCase();
  if (!/^content-type: *text\/cloud-config(?!-)/im.test(headers) || encoding === 'quoted-printable') return undefined;
  const body = part.slice(end + 2);
  return cloudConfigFlaw(encoding === 'base64' ? Buffer.from(body, 'base64').toString() : body, 'map');
}

/**
 * Returns the first flaw of MIME user-data. No such flaw is certain, because the other parts still work, and
 * cloudbase-init needs fewer headers.
 */
function mimeFlaw(text: string): Flaw | undefined {
  if (/^\s/.test(text) || !/mime-version:/i.test(text.slice(0, MIME_BYTES)))
    return { isCertain: false, text: 'its headers must begin in the first line, and include MIME-Version' };
  const boundary = /boundary="?([^";\n]+)/i.exec(text)?.[1];
  const parts = boundary === undefined ? [text] : text.split(`\n--${boundary}`).slice(1);
  if (parts.length === 0) return { isCertain: false, text: `no line has its boundary: ${LINE_BREAK_HINT}` };
  for (const [at, part] of parts.entries()) {
    const flaw = partFlaw(part);
    if (flaw !== undefined) return { isCertain: false, text: `part ${at + 1}, ${flaw.text}` };
  }
  return undefined;
}

/** Checks the JSON patch that follows a `#cloud-config-jsonp` line. */
function patchFlaw(text: string): Flaw | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch {
    return { isCertain: true, text: 'what follows its first line is not valid JSON' };
  }
}

/** The first thing that is wrong with user-data. An unknown format is left to `bootProblem`. */
export function userDataFlaw(userData: string): Flaw | undefined {
  const text = userData.replaceAll('\r\n', '\n');
  const trimmed = text.trim();
  // `format` is the marker at the start of the first line, which tells cloud-init the type of the user-data.
  const [head = '', format = ''] =
    /^(#cloud-config(?:-archive|-jsonp)?|#cloud-boothook|#!|#include|#part-handler|##\stemplate:\sjinja|content-type:|mime-version:).*/.exec(
      trimmed.toLowerCase(),
    ) ?? [];
  if (format === '') return undefined;
  // Check the untrimmed text, because JavaScript counts a byte order mark as white space, and Python does not.
  if (/^\s*\ufeff/.test(text))
    return { isCertain: true, text: 'it begins with a byte order mark: save it as UTF-8 without one' };
  // Only the MIME headers end with a colon.
  if (format.endsWith(':')) return mimeFlaw(text);
  if (format === '#cloud-config-jsonp') return patchFlaw(trimmed.slice(format.length));
  if (format === '#cloud-config-archive') return cloudConfigFlaw(text, 'list');
  const isTemplate = format.endsWith('jinja');
  if ((format === '#!' || isTemplate) && /^\s/.test(text))
    return { isCertain: !isTemplate, text: `remove the spaces and empty lines before ${format}` };
  const afterMarker = head.slice(format.length).trim();
  if (isTemplate && afterMarker !== '')
    return { isCertain: true, text: `its first line has more text after "jinja": ${LINE_BREAK_HINT}` };
  if (isTemplate && /^.*\n\s*[^\s#{]/.test(trimmed))
    return { isCertain: false, text: 'the second line of a template must be #cloud-config, or #! for a script' };
  const isOneLine = !/[\r\n]/.test(trimmed);
  if (format !== '#cloud-config') {
    // A script of one line with spaces or a literal backslash-n has probably lost its line breaks.
    const isFolded = format !== '#include' && !trimmed.includes('\n') && /\s|\\n/.test(trimmed);
    return isFolded
      ? { isCertain: false, text: `the whole script is in its first line: ${LINE_BREAK_HINT}` }
      : undefined;
  }
  const flaw = cloudConfigFlaw(text, 'map');
  // A colon after `#cloud-config` in the first line suggests settings that have lost their line breaks. The exception
  // is a second comment there, such as an editor's settings, if more lines follow.
  if (!afterMarker.includes(':') || (afterMarker.startsWith('#') && !isOneLine)) return flaw;
  const isCertain = isOneLine || flaw?.isCertain === true;
  return { isCertain, text: `its first line is a comment, but has settings: ${LINE_BREAK_HINT}` };
}
