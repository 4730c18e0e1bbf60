/** Declares the `notify` verbs, which manage notification channels. */
import { nounOf } from '../../verbs/deferred.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';

const CHANNEL = ['<channel>', 'name of the channel'] as const;

export const addNotify = nounOf('notify', 'send warnings to a webhook, ntfy or mail', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'create',
    description: 'create a channel that sends warnings and their end',
    examples: [
      'n3xctl notify create phone ntfy --url-file /run/secrets/ntfy-url',
      'n3xctl notify create pager webhook --url-file /run/secrets/pager-url --after 5m',
      'n3xctl notify create ops mail --to ops@example.org',
    ],
    notes: 'A URL may contain a token, so it is never an argument. Every server needs the files, or sendmail for mail.',
    load: async () => (await import('./verbs.ts')).create,
  })
    .argument(...CHANNEL)
    .argument('<type>', 'webhook, ntfy or mail')
    // The verb rejects excess arguments itself, without echoing them: they may contain a token.
    .allowExcessArguments()
    .option('--url-file <path>', 'file on the hosts with the URL of the webhook or topic')
    .option('--token-file <path>', 'file on the hosts with a bearer token')
    .option('--ca-file <path>', 'file on the hosts with the CA certificate of the server')
    .addOption(repeated('--to <address>', 'recipient of the mail'))
    .option('--from <address>', 'sender of the mail')
    .option('--after <duration>', 'how long a warning must last before it is sent, 1s to 1h', '1m');
  add({
    name: 'list',
    description: 'list the channels, and whether their last message arrived',
    examples: ['n3xctl notify list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'test',
    description: 'send a test message',
    work: { until: 'it is delivered or has failed', waits: true },
    examples: ['n3xctl notify test phone'],
    load: async () => (await import('./verbs.ts')).test,
  }).argument(...CHANNEL);
  add({
    name: 'delete',
    description: 'delete a channel',
    destructive: true,
    examples: ['n3xctl notify delete phone'],
    load: async () => (await import('./verbs.ts')).remove,
  }).argument(...CHANNEL);
});
