/** The shared worker. It holds one watch for all tabs. */
import { SharedWatch } from './live/shared-watch.ts';

const watch = new SharedWatch();
self.addEventListener('connect', (event) => {
  if (event instanceof MessageEvent) for (const tab of event.ports) watch.connect(tab);
});
