import t from 'tap';
import { hideNames } from './hidden-names.ts';

t.test('texts about preemption hide the VMs of other projects, also in the words of released builds', async (t) => {
  const texts = [
    'is being preempted for shop.db on n1: its priority 0 is below 5',
    'was preempted for shop.db on n1, and waits for a host',
    'would be placed on n1, if it were started, after preempting web, shop.db',
    'waits until shop.db, web have made room on n1',
    'makes room on n1 for shop.db, of priority 5 against 0',
    'made room on n1 for shop.db, and waits for a host',
  ];
  t.same(
    hideNames(texts, (vm) => vm === 'web'),
    texts.map((text) => text.replace('shop.db', '(hidden)')),
  );
});
