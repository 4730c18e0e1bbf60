/** The verbs of follows. */
import type { Command } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { acceptFlag } from '../../verbs/spellings.ts';
import { verbsOf, YES } from '../../verbs/verb.ts';
import { withHostRules } from '../rollout/tree.ts';

const FOLLOW = ['[follow]', 'name of the follow (default: the only one)'] as const;
const FLAKE = ['--flake <flake>', 'the repository and its branch, like git+ssh://git@HOST/PATH?ref=main'] as const;

/** Tells the help what `--wait` waits for. */
const DEPLOYED = { until: 'the head of the branch is deployed, or cannot go on' };
const WAIT_NOTE = `--wait has no time limit, unless you set --timeout. It ends with exit code 1 if the commit fails or the follow is blocked.
It ends with 6 if the commit waits for the window, an approval, a resume or another rollout.`;

function withSettings(command: Command): Command {
  return command
    .option('--window <window>', 'when hosts may reboot and guests may restart, like "Sun 03:00-05:00"')
    .option('--time-zone <zone>', "the zone of --window (default: this machine's)")
    .option('--signers <file>', 'an allowed_signers file; one of its ssh keys must have signed the newest commit')
    .option('--key <key-id>', 'the API key whose permissions it uses (default: its own key, with the role admin)')
    .option('--interval <duration>', 'time between two fetches (default: 1m)')
    .option('--step-timeout <duration>', 'time for the evaluation, and for each step of the guests (default: 1h)')
    .option(
      '--rollback <what>',
      'what to roll back after a failure: only what has "failed" (default), or "all" of the commit',
    )
    .option('--take', 'take over objects that were made by hand or by another collection');
}

export const addFollows = nounOf(
  'follow',
  'keep hosts and VMs at the newest commit of a Git branch',
  (noun, terminal) => {
    const add = verbsOf(noun, terminal);
    const create = add({
      name: 'create',
      description: 'create a follow, which deploys the head of a branch and each later commit',
      work: DEPLOYED,
      examples: [
        'n3xctl follow create infra --flake "git+ssh://git@git.example.org/infra?ref=main" --wait',
        'n3xctl follow create infra --flake "git+https://git.example.org/infra?ref=main" --window "Sun 03:00-05:00" --signers allowed_signers',
        'n3xctl follow create shop --flake "git+https://git.example.org/shop?ref=main" --key shop-deploy --no-hosts',
      ],
      notes: `The options from --select on belong to the rollouts that update the hosts.\n${WAIT_NOTE}`,
      load: async () => (await import('./verbs.ts')).create,
    })
      .argument('<name>', 'name of the new follow')
      .requiredOption(...FLAKE);
    withHostRules(withSettings(create).option('--no-hosts', 'leave all hosts alone'));
    add({
      name: 'list',
      description: 'list the follows, each with its state and its deployed commit',
      examples: ['n3xctl follow list'],
      load: async () => (await import('./verbs.ts')).list,
    });
    add({
      name: 'show',
      description: 'show which commit each host and object has, what waits and why, and drift',
      examples: ['n3xctl follow show', 'n3xctl follow show infra -o json'],
      load: async () => (await import('./verbs.ts')).show,
    }).argument(...FOLLOW);
    const set = add({
      name: 'set',
      description: 'change some settings of a follow',
      work: DEPLOYED,
      examples: [
        'n3xctl follow set infra --window "Mon..Fri 22:00-02:00"',
        'n3xctl follow set infra --window none --take',
      ],
      notes: `Other settings stay, and so does the zone of the window. "none" turns off --window, --signers, --select, --health and --lock.
A commit that was refused, or has not begun, is checked again.\n${WAIT_NOTE}`,
      load: async () => (await import('./verbs.ts')).set,
    })
      .argument(...FOLLOW)
      .option(...FLAKE);
    withSettings(set)
      .option('--no-take', 'refuse a commit that declares such objects')
      .option('--hosts', 'update the hosts too')
      .option('--no-hosts', 'leave all hosts alone');
    withHostRules(set);
    for (const flag of ['window', 'signers', 'select', 'health', 'lock']) acceptFlag(set, `--no-${flag}`, flag, 'none');
    add({
      name: 'pause',
      description: 'pause a follow: no further commit, host or guest is updated',
      examples: ['n3xctl follow pause infra'],
      notes: 'Updates that have already begun still finish.',
      load: async () => (await import('./verbs.ts')).pause,
    }).argument(...FOLLOW);
    add({
      name: 'resume',
      description: 'continue a paused follow, or deploy the head of the branch again',
      work: DEPLOYED,
      examples: ['n3xctl follow resume infra --wait'],
      notes: `This tries a failed commit again, and undoes drift.\n${WAIT_NOTE}`,
      load: async () => (await import('./verbs.ts')).resume,
    }).argument(...FOLLOW);
    add({
      name: 'approve',
      description: 'allow the deletions and empty volumes of a commit, or accept a rewritten history',
      destructive: true,
      work: DEPLOYED,
      examples: ['n3xctl follow approve infra', 'n3xctl follow approve infra --commit 3fa9c1e --yes --wait'],
      notes: `It shows what the commit deletes and its notes, and approves only that commit. In scripts, name it with --commit.\n${WAIT_NOTE}`,
      load: async () => (await import('./verbs.ts')).approve,
    })
      .argument(...FOLLOW)
      .option('--commit <id>', 'approve only if this commit is the one that waits')
      .option(...YES);
    add({
      name: 'delete',
      description: 'delete a follow; hosts and objects stay as they are',
      destructive: true,
      examples: ['n3xctl follow delete infra'],
      notes: 'Its rollout is aborted, and its own key is revoked.',
      load: async () => (await import('./verbs.ts')).remove,
    }).argument('<follow>', 'name of the follow');
  },
);
