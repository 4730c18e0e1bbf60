/** Declares `work list`. */
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

export const addWork = nounOf('work', 'list all work that is under way', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'list',
    isDefault: true,
    description:
      'list the builds, starts, stops, moves, drains, rollouts, commits, snapshots, images and backup jobs that are under way',
    examples: ['n3xctl work list', 'n3xctl work list --follow -o json'],
    notes: 'It shows the work of all projects and hosts that you may see.',
    load: async () => (await import('./list.ts')).list,
  }).option('-f, --follow', 'keep printing work that begins, changes or ends');
});
