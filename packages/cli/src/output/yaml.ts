/**
 * YAML, loaded when it is asked for. The names are imported here statically: of a bundle, which has the library as CommonJS, a dynamic
 * import would give them on `default` alone.
 */
import { stringify as write } from 'yaml';

/** Writes YAML that parsers of YAML 1.1 read in the same way: they take a bare `no` for false, and `2026-12-24` for a date. */
export function stringify(value: unknown): string {
  return write(value, { compat: 'yaml-1.1', lineWidth: 0 });
}
