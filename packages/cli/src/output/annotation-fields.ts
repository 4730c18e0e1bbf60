import type { Annotations } from '@n3x/core/model/names';
import { printable } from '../sdk/texts/printable.ts';

/** The maximum number of characters of an annotation in text output. `-o json` shows the whole value. */
const SHOWN_CHARS_MAX = 120;

/** One field for each annotation. */
export function annotationFields(annotations: Annotations = {}): (readonly [string, string])[] {
  return Object.entries(annotations).map(([key, value]): readonly [string, string] => {
    const text = printable(value);
    return [`Annotation ${key}`, text.length <= SHOWN_CHARS_MAX ? text : `${text.slice(0, SHOWN_CHARS_MAX - 1)}…`];
  });
}
