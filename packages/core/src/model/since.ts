/**
 * Marks the parts of a schema that a later command format added. The command format is the version of the log's
 * commands, and the cluster uses the newest that all its hosts understand. See
 * `docs/internals/decisions/command-format.md`.
 */
import { z } from 'zod';

/**
 * The one format that a marker or a branch may name: the format after that of the last release. The rules know no
 * format before the release's, so everything else exists in all formats that can be in force.
 */
export type NextFormat = 9;

/**
 * What happens to a new value while the cluster is still on an older command format. `refuse`: its command is refused.
 * `omit`: the command is written without the value.
 */
export type OlderFormatHandling = 'refuse' | 'omit';

/** The values that are new: a list, or a test that also gets the object or list that holds the value. */
type NewValues<T> = readonly T[] | ((value: T, owner: unknown) => boolean);

/** What {@link since} has noted about a schema. */
export interface Marker {
  readonly since: number;
  readonly before: OlderFormatHandling;
  readonly only: NewValues<unknown> | undefined;
}

/** The markers of `schema` itself, and not of the schemas inside it. */
export function markersOf(schema: z.core.$ZodType): readonly Marker[] {
  const def: z.core.$ZodTypeDef & { readonly markers?: readonly Marker[] } = schema._zod.def;
  return def.markers ?? [];
}

/**
 * Returns a copy of `schema` that is marked as added in command format `format`. With `only`, just the matching values
 * are new, and the others are older. The copy parses as `schema` does. Schemas that are derived from it, as with `max`
 * or `extend`, keep the marker.
 */
export function since<S extends z.ZodType>(
  format: NextFormat,
  before: OlderFormatHandling,
  schema: S,
  only?: NewValues<Exclude<z.output<S>, undefined>>,
): S {
  const markers = [...markersOf(schema), { since: format, before, only }];
  return schema.clone(z.util.mergeDefs(schema.def, { markers }));
}
