/** Declares the `lock` verbs. A claim is one holder's request for a lock. It holds the lock, or waits in its queue. */
import type { Command } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { type AddVerb, verbsOf } from '../../verbs/verb.ts';

const LOCK = ['<lock>', 'name of the lock'] as const;

export const addLocks = nounOf('lock', 'use locks and semaphores of the cluster', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  addClaimFlags(
    add({
      name: 'run',
      description: 'run a command while holding a lock',
      examples: [
        'n3xctl lock run deploy --wait 10m -- ./deploy.sh',
        'n3xctl lock run backup --slots 2 -- restic backup /srv',
      ],
      notes: `If the lock is lost, the command is stopped. Its environment has N3X_LOCK_NAME, N3X_LOCK_TOKEN and
N3X_LOCK_HOLDER.`,
      load: async () => (await import('./run.ts')).run,
    })
      .usage('[options] <lock> -- <command> [argument...]')
      .argument(...LOCK)
      .argument('[command...]', 'command to run'),
    'user@host and a number for this run',
  );
  add({
    name: 'list',
    description: 'list the locks in use',
    examples: ['n3xctl lock list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'show',
    description: 'show a lock with its holders and its queue',
    examples: ['n3xctl lock show deploy'],
    load: async () => (await import('./verbs.ts')).show,
  }).argument(...LOCK);
  addClaimVerbs(add);
});

/** Adds the flags of a new claim. `holder` describes the default holder in the help. */
function addClaimFlags(command: Command, holder: string): Command {
  return command
    .option('--wait <duration>', 'how long to wait for the lock')
    .option('--no-wait', 'fail immediately if the lock is held (default)')
    .option('--reason <text>', 'why you need it; others can see this')
    .option('--slots <n>', 'how many may hold the lock at the same time; the same for everyone (new locks: 1)')
    .option('--ttl <duration>', 'the claim ends if it is not renewed for this long, 1s to 7d', '30s')
    .option('--holder <holder>', `who claims the lock (default: ${holder})`);
}

function addClaimVerbs(add: AddVerb): void {
  addClaimFlags(
    add({
      name: 'acquire',
      description: 'acquire a lock, and print its token',
      examples: ['n3xctl lock acquire deploy --ttl 10m', 'n3xctl lock acquire deploy -q'],
      notes: `With -q it prints the token only.
Whoever holds the lock already gets the same token again. So give each script its own --holder, or use "n3xctl lock run".`,
      load: async () => (await import('./verbs.ts')).acquire,
    }).argument(...LOCK),
    'user@host',
  );
  const tokenFlags = (command: Command): Command =>
    command
      .argument(...LOCK)
      .requiredOption('--token <n>', 'token of the claim')
      .option('--holder <holder>', 'who holds the lock (default: user@host)');
  tokenFlags(
    add({
      name: 'renew',
      description: 'renew a claim',
      examples: ['n3xctl lock renew deploy --token 42'],
      load: async () => (await import('./verbs.ts')).renew,
    }),
  );
  tokenFlags(
    add({
      name: 'release',
      description: 'release a lock',
      destructive: true,
      examples: ['n3xctl lock release deploy --token 42'],
      load: async () => (await import('./verbs.ts')).release,
    }),
  );
  add({
    name: 'break',
    description: "end someone else's claim",
    destructive: true,
    examples: ['n3xctl lock break deploy --reason "laptop is gone"'],
    notes: 'The holder may continue for a while before it notices.',
    load: async () => (await import('./verbs.ts')).breakLock,
  })
    .argument(...LOCK)
    .requiredOption('--reason <text>', 'why; the event history keeps it')
    .option('--holder <holder>', 'whose claim, if there are several')
    .option('--token <n>', 'only the claim with this token');
}
