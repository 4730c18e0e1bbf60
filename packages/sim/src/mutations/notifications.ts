/** Planted bugs of notifications. */
import type { Mutation } from './mutation.ts';

const NOTIFY = { workload: 'notifications', profile: 'default', budget: 20 } as const;

/** The planted bugs of notifications. */
export const NOTIFICATION_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'failed-message-forgotten', summary: 'a message that has failed is not sent again' },
    ...NOTIFY,
    rewrites: [{ find: "notice.event !== 'test' || !sent.includes(notice)", replace: '!sent.includes(notice)' }],
  },
  {
    ...{ name: 'queue-cleared-whole', summary: 'a delivery also removes the notices that came while it was under way' },
    ...NOTIFY,
    rewrites: [{ find: 'channel.queue.slice(sent.length)', replace: '[]' }],
  },
  {
    ...{ name: 'end-not-sent', summary: 'a channel closes a warning without a notice' },
    ...NOTIFY,
    rewrites: [{ find: "news.push({ event: 'ended', warning });", replace: '' }],
  },
  {
    ...{ name: 'rest-not-told', summary: 'the warnings beyond the first ten of a code are left out without a word' },
    ...NOTIFY,
    rewrites: [{ find: 'if (first === undefined) return group;', replace: 'return group.slice(0, room);' }],
  },
  {
    ...{ name: 'sent-until-recorded', summary: 'a host sends a message again while the log lacks its result' },
    ...NOTIFY,
    rewrites: [
      {
        find: 'if (over.delete(index)) continue;',
        replace: 'if (over.delete(index) && result === undefined) continue;',
      },
    ],
  },
  {
    ...{ name: 'every-host-notifies', summary: 'all hosts send the message that the leader has given to one' },
    ...NOTIFY,
    rewrites: [{ find: 'if (sending?.hostId !== hostId ||', replace: 'if (sending === undefined ||' }],
  },
  {
    ...{ name: 'new-leader-sends-again', summary: 'a new leader does not wait for the attempt that is under way' },
    ...NOTIFY,
    rewrites: [{ find: '(last?.atMs ?? wallMs)) : 0;', replace: '(last?.atMs ?? wallMs)) : TAKE_OVER_MS;' }],
  },
];
