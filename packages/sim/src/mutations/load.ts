/** Planted bugs of hosts under load. */
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of work that waits for a tick. */
export const LOAD_MUTATIONS: readonly Mutation[] = [
  bug(
    'appends-joined-wrongly',
    'a leader repeats a command when it joins the messages for a follower',
    { budget: 30, workload: 'loaded-writes', profile: 'default' },
    {
      find: 'for (const entry of entries) held.entries.push(entry);',
      replace: 'for (const entry of entries) held.entries.push({ ...(held.entries[0] ?? entry), index: entry.index });',
    },
  ),
  bug(
    'held-entries-reordered',
    'a follower applies the entries of a tick in the wrong order',
    { budget: 30, workload: 'loaded-writes', profile: 'default' },
    { find: 'this.#toApply.push(apply);', replace: 'this.#toApply.unshift(apply);' },
  ),
  bug(
    'held-entries-forgotten',
    'a follower applies held entries only when a client waits',
    { budget: 30, workload: 'loaded-failover', profile: 'default' },
    { find: 'this.load.tick();\n    this.#apply();', replace: 'this.load.tick();' },
  ),
];
