import { UsageError } from '../errors/usage-error.ts';

/**
 * Parses `KEY=VALUE`, which sets an annotation or a label, and `KEY-`, which removes it (null in the result). Throws
 * `UsageError` for any other form or a repeated key. The message begins with `flag`, if there is one.
 */
export function parseAnnotations(
  texts: readonly string[],
  flag = '',
  what: 'annotation' | 'label' = 'annotation',
): Record<string, string | null> {
  const prefix = flag === '' ? '' : `${flag}: `;
  const noun = what === 'label' ? 'a label' : 'an annotation';
  const changes = new Map<string, string | null>();
  for (const text of texts) {
    const equals = text.indexOf('=');
    const removes = equals < 0 && text.length > 1 && text.endsWith('-');
    if (equals < 1 && !removes) {
      throw new UsageError(`${prefix}"${text}" is not KEY=VALUE, which sets ${noun}, or KEY-, which removes it`);
    }
    const key = removes ? text.slice(0, -1) : text.slice(0, equals);
    if (changes.has(key)) throw new UsageError(`${prefix}${what} "${key}" is given twice`);
    changes.set(key, removes ? null : text.slice(equals + 1));
  }
  return Object.fromEntries(changes);
}
