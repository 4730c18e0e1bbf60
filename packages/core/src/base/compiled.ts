/** Compiles the schemas that are in frequent use. Compiling all of them would cost an idle daemon too much memory. */

import { z } from 'zod';

/** Uses of a schema before it is compiled. */
const USES_BEFORE_COMPILE = 32;

/** For each schema: the number of its uses, or the compiled schema. */
const usesOrCompiled = new WeakMap<z.ZodType, number | z.ZodType>();

/**
 * Returns an equivalent schema, which is the compiled one once the schema has been used often. Call it on every use,
 * because it counts the uses.
 */
export function compiled<Schema extends z.ZodType>(schema: Schema): Schema {
  const found = usesOrCompiled.get(schema) ?? 0;
  // `z.compile` keeps the type of its schema, which a map cannot express.
  if (typeof found !== 'number') return found as Schema;
  usesOrCompiled.set(schema, found < USES_BEFORE_COMPILE ? found + 1 : z.compile(schema));
  return schema;
}
