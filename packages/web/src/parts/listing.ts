/** Shows a list from the API as a table with a search field. */
import { matcher } from '@n3x/core/base/word-search';
import { useParameter } from '../live/address.ts';
import type { Reading } from '../live/reading.ts';
import { box, search, type View } from './elements.ts';
import { empty, loaded } from './page.ts';
import { type TableProps, table } from './table.ts';

/** The filter searches the id of each row, and its `text`. */
export function useListing<Row>(
  reading: Reading<{ readonly items: readonly Row[] }>,
  props: Omit<TableProps<Row>, 'rows'> & { text?(row: Row): string },
): View {
  const [words, setWords] = useParameter('q');
  const matches = matcher(words);
  return box(
    'card',
    loaded(reading, ({ items }) => {
      if (items.length === 0) return props.empty;
      const rows = items.filter((row) => matches('', `${props.id(row)} ${props.text?.(row) ?? ''}`));
      return [
        box('toolbar', search(`Filter ${props.label.toLowerCase()}`, words, setWords)),
        table({ ...props, rows, filter: words, empty: empty('Nothing matches', 'Change the filter.') }),
      ];
    }),
  );
}
