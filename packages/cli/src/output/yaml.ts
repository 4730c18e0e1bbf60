/**
 * Wraps the YAML library, so that callers can load it lazily by importing this file. The library is imported statically
 * here: the bundle has it as CommonJS, so a dynamic import would offer its names only under `default`.
 */
import { stringify as write } from 'yaml';

/**
 * Serialises a value as YAML that YAML 1.1 parsers read correctly too. They take an unquoted `no` for false, and
 * `2026-12-24` for a date.
 */
export function stringify(value: unknown): string {
  return write(value, { compat: 'yaml-1.1', lineWidth: 0 });
}
