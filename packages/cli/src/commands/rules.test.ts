/** The rules of n3xctl, as the first table of `docs/reference/cli.md` states them. A new verb must keep them, or give its reason here. */
import t from 'tap';
import { scratchDirectory } from '../testing/api-double.ts';
import { runCli } from '../testing/run-cli.ts';
import { allVerbs, type FoundVerb, runExample, writeExampleFiles } from '../testing/tree.ts';
import { type Action, commandNamed, WORDS } from '../verbs/spellings.ts';

const VERBS = allVerbs();

/** How the name or the description of a verb with this action may begin. */
const SIGNS: Partial<Record<Action, readonly string[]>> = {
  create: ['create', 'make', 'init', ...WORDS.create],
  list: ['list', ...WORDS.list],
  set: ['set', 'change', 'modify', ...WORDS.set],
  delete: ['delete', 'destroy', 'forget', 'revoke', 'clean', 'purge', ...WORDS.delete],
};

/** Verbs with a better word than the rule's. The rule's word works too. */
const OWN_WORDS: Record<string, string> = {
  'cluster init': 'Docker Swarm, kubeadm and Incus call it so, beside `join`',
  'key revoke': 'credentials are revoked',
  'token revoke': 'credentials are revoked',
  'network acl allow': 'a rule says what it does',
  'vm update': '"set" is a noun here, and the VM gets a new build',
};

/** Verbs that only sound like a common action. The rule's word means something else on their noun. */
const OTHER_ACTIONS: Record<string, string> = {
  'vm edit': 'it opens an editor',
  'vm scale': 'it changes the number of VMs, not a VM',
  'vm import': 'the opposite of `vm export`',
  'vm history': 'a report on one VM',
  'host generations': 'a report on one host',
  'secret exposed': 'a report on the hosts that were removed',
  'secret recovery-key': 'it makes the one key of the cluster, not a secret',
  'backup prune': 'it deletes what has expired, not a named backup',
  'volume prune': 'it deletes what was replaced, not a named volume',
  'volume grow': 'it makes a volume larger',
  'context use': 'it makes a context the current one',
  'cluster leave': 'the opposite of `cluster join`',
  logout: 'the opposite of `login`',
  revoke: 'the opposite of `grant`',
};

function actionOf({ name, description }: FoundVerb): string | undefined {
  const starts = (word?: string) => Object.entries(SIGNS).find(([, signs]) => signs.includes(word ?? ''))?.[0];
  return starts(name) ?? starts(description.split(' ')[0]);
}

function flagsOf({ command }: FoundVerb): string[] {
  return command.options.filter(({ hidden }) => !hidden).map(({ flags }) => flags);
}

t.test('creating, listing, changing and deleting have one word each', async (t) => {
  const others = VERBS.filter((verb) => (actionOf(verb) ?? verb.name) !== verb.name);
  t.same(others.map(({ path }) => path).sort(), Object.keys({ ...OWN_WORDS, ...OTHER_ACTIONS }).sort());
  for (const verb of others.filter(({ path }) => path in OWN_WORDS)) t.equal(verb.means, actionOf(verb), verb.path);
});

t.test('ls, rm and their like work on every noun, and only the preferred word is shown', async (t) => {
  const groups = new Map<string, readonly string[]>(Object.entries(WORDS));
  for (const { path, name, means = name, command } of VERBS) {
    for (const word of [means, ...(groups.get(means) ?? [])]) {
      t.equal(commandNamed(command.parent ?? command, word), command, `${word} is ${path}`);
    }
    const help = command.createHelp();
    // Commander shows an alias as "list|ls". A usage may offer a choice of options, as in "(-f | --flake)".
    t.notMatch(`${help.subcommandTerm(command)} ${help.commandUsage(command)}`, /\S\|/, `the help of ${path}`);
  }
  t.same(await runCli(['help', 'host', 'rm']), await runCli(['host', 'delete', '--help']));
  t.match(await runCli(['key', 'rm']), { code: 2, stderr: /usage: n3xctl key revoke / });
  const completed = async (...words: string[]) => (await runCli(['__complete', '--', ...words])).stdout;
  t.equal(await completed('rollout', 'hi'), '');
  t.match(await completed('host', 'rm', '--co'), /^--compromised\t/);
  t.equal(await completed('vm', 'create', '--pub'), '');
});

t.test('following is -f or --follow, and consenting is -y or --yes', async (t) => {
  /** The one other word, with the reason. `--yes` works too. */
  const consents = { 'vm failover': '--accept-loss' /* it names what is given up */ };
  const found: Record<string, string> = {};
  for (const verb of VERBS) {
    for (const { flags, description } of verb.command.options.filter(({ hidden }) => !hidden)) {
      if (/^(keep printing|print each)/.test(description) || /--(follow|watch|tail|live-)/.test(flags)) {
        t.equal(flags, '-f, --follow', verb.path);
      }
      const isConsent = description.startsWith('do not ask') || /--(yes|confirm|accept|assume|agree)/.test(flags);
      if (isConsent && flags !== '-y, --yes') found[verb.path] = flags;
      if (isConsent) t.ok(verb.destructive, `${verb.path} asks, so it is destructive`);
    }
  }
  t.same(found, consents);
});

t.test('hidden flags follow from the rules', async (t) => {
  const cwd = scratchDirectory(t);
  writeExampleFiles(cwd);
  const same = async (verb: FoundVerb, ...ends: readonly [string, string]) => {
    const [line] = verb.examples[0].split(/ [<>] /);
    const hidden = await runExample(cwd, `${line} ${ends[0]}`);
    const shown = await runExample(cwd, `${line} ${ends[1]}`);
    t.same(hidden, shown, `${line} ${ends[0]}`);
  };
  for (const verb of VERBS) {
    if (verb.destructive) await same(verb, '-y', '');
    if (flagsOf(verb).includes('-f, --follow')) await same(verb, '--watch --timeout 1x', '--follow --timeout 1x');
    if (verb.name === 'list') await same(verb, '--json', '-o json');
  }
  t.match(await runCli(['vm', 'ssh', 'web', 'lsblk', '--json']), { code: 2, stderr: /write -- before that command/ });
});

t.test('verbs that delete or interrupt something declare it', async (t) => {
  const harmless: Record<string, string> = {
    'context delete': 'it changes no cluster',
    logout: 'it ends only the login that it uses',
    'host cordon': 'it stops placing new VMs, and touches none that runs',
    'host undrain': 'it ends a drain',
  };
  const harms = /^(stop|shut|end|restart|release|detach|restore|rollback|abort|cancel|break)\b|\bVMs off\b/;
  const undeclared = VERBS.filter(
    (verb) =>
      !verb.destructive && (actionOf(verb) === 'delete' || harms.test(verb.name) || harms.test(verb.description)),
  );
  t.same(undeclared.map(({ path }) => path).sort(), Object.keys(harmless).sort());
  const env = { PATH: scratchDirectory(t), N3X_URL: 'ssh://n1' };
  t.match((await runCli(['host', 'evacuate', 'n1'], { env })).stderr, /^note: on the cluster at ssh:\/\/n1\n/);
  t.notMatch((await runCli(['host', 'cordon', 'n1'], { env })).stderr, /^note/);
});

/** Verbs that change something and have no `--wait`, by the reason. */
const WITHOUT_WAITING: Record<string, string> = {
  'the answer is the result': `backup schedule create, backup schedule delete, backup schedule set,
    backup target create, backup target delete, backup target set,
    cluster init, cluster join, cluster set, cluster update-sources, grant, revoke, login, logout, host annotate, host cordon,
    host uncordon, host undrain, host set, host orphans delete, host run-alone, key create, key revoke, lock break, lock release, lock renew,
    host power-method delete, host power-method set, host reject, network profile create, network profile delete,
    image delete, notify create, notify delete, device create, device delete, device set, follow delete, follow pause,
    policy create, policy delete, policy set, project annotate, project create, project delete, project set, rollout pause,
    secret create, secret recovery-key, secret unlock, token create, token revoke, user create, user delete,
    user disable, user enable, user invite, user link, vm adopt, vm annotate, vm release, vm protect, vm unprotect,
    vm resolve-volumes, vm revert, volume attach, volume detach, volume set`,
  'it changes nothing, but must ask a host': 'host diff, host drift, host generations, host orphans, network check',
  'n3xctl itself carries the data, so it cannot return earlier': 'vm export, vm import',
  'n3xctl itself does the work, so it cannot return earlier': 'cluster test',
  '--wait takes a duration there, and --no-wait is the default': 'lock run, lock acquire',
};

t.test('every verb that starts work takes --wait and --no-wait', async (t) => {
  const cwd = scratchDirectory(t);
  writeExampleFiles(cwd);
  const without: string[] = [];
  for (const verb of VERBS) {
    const flags = flagsOf(verb).filter((flag) => /^--(no-)?wait\b/.test(flag));
    if (verb.work !== undefined) t.same(flags, ['--wait', '--no-wait'], verb.path);
    else if (verb.path.startsWith('lock ') && flags.length > 0) t.same(flags, ['--wait <duration>', '--no-wait']);
    else t.same(flags, [], `${verb.path} declares no work`);
    if (verb.work !== undefined) continue;
    // Verbs that change something refuse --stale.
    const { stderr } = await runExample(cwd, verb.examples[0].replace('n3xctl', 'n3xctl --stale'));
    if (stderr.includes('--stale is for commands that only read')) without.push(verb.path);
  }
  t.same(without.sort(), Object.values(WITHOUT_WAITING).join(', ').split(/,\s+/).sort());
});
