/** Loads the code and style sheets of large components when they are first shown. */
import { type FunctionComponent, h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { problemOf } from '../api/request.ts';
import type { Reading } from '../live/reading.ts';
import { loaded } from './page.ts';

/** Adds a style sheet to the page. */
export function loadStyle(name: string): Promise<unknown> {
  const sheet = Object.assign(document.createElement('link'), { rel: 'stylesheet', href: `/assets/${name}.css` });
  return new Promise((resolve, reject) => {
    sheet.onload = resolve;
    sheet.onerror = () => reject(new TypeError(`cannot load ${sheet.href}`));
    document.head.prepend(sheet);
  });
}

/** Returns a component that loads its code, and the style sheet named `style`, when it is first shown. */
export function onDemand<Props extends object>(
  style: string | null,
  load: () => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
  let loading: Promise<Reading<FunctionComponent<Props>>> | undefined;
  return (props) => {
    const [reading, setReading] = useState<Reading<FunctionComponent<Props>>>({});
    useEffect(() => {
      loading ??= Promise.all([load(), style && loadStyle(style)]).then(
        ([data]) => ({ data }),
        (error) => ({ problem: problemOf(error) }),
      );
      void loading.then(setReading);
    }, []);
    return loaded(reading, (component) => h(component, props));
  };
}
