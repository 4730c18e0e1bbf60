/** Planted bugs of notifications. */
import { bug, type Mutation } from './mutation.ts';

const NOTIFY = { workload: 'notifications', profile: 'default', budget: 20 } as const;

/** The planted bugs of notifications. */
export const NOTIFICATION_MUTATIONS: readonly Mutation[] = [
  bug('failed-message-forgotten', 'a message that has failed is not sent again', NOTIFY, {
    find: "notice.event !== 'test' || !sent.includes(notice)",
    replace: '!sent.includes(notice)',
  }),
  bug('queue-cleared-whole', 'a delivery also removes the notices that came while it was under way', NOTIFY, {
    find: 'channel.queue.slice(sent.length)',
    replace: '[]',
  }),
  bug('end-not-sent', 'a channel closes a warning without a notice', NOTIFY, {
    find: "news.push({ event: 'ended', warning });",
    replace: '',
  }),
  bug('rest-not-told', 'the warnings beyond the first ten of a code are left out without a word', NOTIFY, {
    find: 'if (first === undefined) return group;',
    replace: 'return group.slice(0, room);',
  }),
  bug('sent-until-recorded', 'a host sends a message again while the log lacks its result', NOTIFY, {
    find: 'if (over.delete(index)) continue;',
    replace: 'if (over.delete(index) && result === undefined) continue;',
  }),
  bug('every-host-notifies', 'all hosts send the message that the leader has given to one', NOTIFY, {
    find: 'if (sending?.hostId !== hostId ||',
    replace: 'if (sending === undefined ||',
  }),
  bug('new-leader-sends-again', 'a new leader does not wait for the attempt that is under way', NOTIFY, {
    find: '(last?.atMs ?? wallMs)) : 0;',
    replace: '(last?.atMs ?? wallMs)) : TAKE_OVER_MS;',
  }),
];
