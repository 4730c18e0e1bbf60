/**
 * Formats plain data as Nix code for people to edit. Every string becomes a string literal, whatever its name or
 * content.
 */
import { nixName, nixString } from '@n3x/core/base/nix-text';
import { isRecord } from './option-types.ts';

/** Maximum length of a list or set on one line, including its indentation. */
const WIDTH = 80;

/** Formats `path = value;`. A set with only one other set in it becomes a path, as in `volumes.data = { };`. */
function binding(path: string, value: unknown, indent: string): string {
  const [only, second] = isRecord(value) ? Object.entries(value) : [];
  if (only === undefined || second !== undefined || !isRecord(only[1])) return `${path} = ${nixData(value, indent)};`;
  return binding(`${path}.${nixName(only[0])}`, only[1], indent);
}

/** Formats a value as Nix. All lines but the first begin with `indent`. */
export function nixData(value: unknown, indent = ''): string {
  if (typeof value === 'string') return nixString(value);
  const inner = `${indent}  `;
  const block = (open: string, items: readonly string[], close: string): string => {
    const line = [open, ...items, close].join(' ');
    const fits = indent.length + line.length <= WIDTH && !line.includes('\n');
    return fits ? line : `${open}\n${items.map((item) => `${inner}${item}\n`).join('')}${indent}${close}`;
  };
  // A negative number in a list needs parentheses.
  const item = (one: unknown) => (typeof one === 'number' && one < 0 ? `(${one})` : nixData(one, inner));
  if (Array.isArray(value)) return block('[', value.map(item), ']');
  if (!isRecord(value)) return String(value ?? null);
  const fields = Object.entries(value).filter(([, part]) => part !== undefined);
  return block(
    '{',
    fields.map(([name, part]) => binding(nixName(name), part, inner)),
    '}',
  );
}
