/**
 * The timeouts of a VM with its own system, for flags, files, imports, OpenTofu and the page. The defaults of the schema
 * suit a microVM, and clients of the API rely on them. So these are filled in before the schema reads a spec.
 */
import { SYSTEM_TIMEOUTS } from '@n3x/core/model/boot-limits';

/** An unchecked spec with the timeouts that it leaves out. Anything but the spec of such a VM stays as it is. */
export function withSystemTimeouts(spec: unknown): unknown {
  const fields: Record<string, unknown> = Object(spec);
  const { boot }: Record<string, unknown> = Object(fields['source']);
  if (boot === undefined) return spec;
  const missing = Object.entries(SYSTEM_TIMEOUTS).filter(([name]) => fields[name] === undefined);
  return { ...fields, ...Object.fromEntries(missing) };
}

/** The same for an unchecked declaration, which may declare a VM or a set. */
export function declaredWithTimeouts(declared: unknown): unknown {
  const fields: Record<string, unknown> = Object(declared);
  const name = ['spec', 'template'].find((one) => fields[one] !== undefined);
  return name === undefined ? declared : { ...fields, [name]: withSystemTimeouts(fields[name]) };
}
