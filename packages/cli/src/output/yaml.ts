/**
 * YAML, loaded when it is asked for. The names are imported here statically: of a bundle, which has the library as CommonJS, a dynamic
 * import would give them on `default` alone.
 */
import { parse as read, stringify as write } from 'yaml';

/** Reads YAML. Keys stay as written, so the label `1.10` does not become `1.1`. */
export function parse(text: string): unknown {
  return read(text, { stringKeys: true });
}

/** Writes YAML that parsers of YAML 1.1 read in the same way: they take a bare `no` for false, and `2026-12-24` for a date. */
export function stringify(value: unknown): string {
  return write(value, { compat: 'yaml-1.1', lineWidth: 0 });
}
