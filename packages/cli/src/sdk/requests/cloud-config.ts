/** Checks the syntax of user-data. cloud-init skips a broken cloud-config, and has no second first boot. */
import { CST, Lexer, parseDocument } from 'yaml';
import { UsageError } from '../errors/usage-error.ts';

/** Errors that PyYAML, the parser of cloud-init, has too. */
const FATAL: ReadonlySet<string> = new Set([
  'BAD_DQ_ESCAPE',
  'BAD_INDENT',
  'BAD_SCALAR_START',
  'BLOCK_AS_IMPLICIT_KEY',
  'MISSING_CHAR',
  'MULTILINE_IMPLICIT_KEY',
  'TAB_AS_INDENT',
  'UNEXPECTED_TOKEN',
]);

/** PyYAML takes `[-]`, lets quotes and brackets go on at any indentation, and needs no space before a comment there. */
function mayBeLenient(text: string): boolean {
  if (/[\s,[]-[,\]}]/.test(text)) return true;
  const tokens = [...new Lexer().lex(text)];
  return tokens.some((token, at) => {
    const follows = (mark: string) => tokens.slice(at + 1).some((one) => one.includes(mark));
    const first = token.charAt(0);
    if (token === CST.FLOW_END) return follows(']') || follows('}');
    if (first === '#') return /["'[\]{},]$/.test(tokens[at - 1] ?? '');
    return (first === '"' || first === "'") && !/^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')$/s.test(token) && follows(first);
  });
}

/** Throws `UsageError` with the line if cloud-init cannot read the text. Returns a note if that is not certain. */
export function checkCloudConfig(text: string): string[] {
  if (!/^\s*#cloud-config(?!-jsonp)/i.test(text)) return [];
  const [error] = parseDocument(text, { version: '1.1', uniqueKeys: false, prettyErrors: false }).errors;
  if (error === undefined) return [];
  const line = text.trimEnd().slice(0, error.pos[0]).split('\n').length;
  const why = `line ${line}: ${error.message}`;
  if (!FATAL.has(error.code) || mayBeLenient(text)) return [`the user-data may be invalid YAML: ${why}`];
  throw new UsageError(`--user-data: cloud-init would ignore this invalid YAML: ${why}`);
}
