/** Implements the `secret` verbs. */

import { randomBytes } from 'node:crypto';
import type { VmView } from '@n3x/core/api/schemas';
import type { SecretView } from '@n3x/core/api/secret-routes';
import type { SetView } from '@n3x/core/api/set-routes';
import { N3xError } from '@n3x/core/base/errors';
import { sizeProblem } from '@n3x/core/model/secret/secret-limits';
import type { Context } from '../../invocation/context.ts';
import { exposedAdvice, hostsText, secretDetails, secretTable } from '../../output/secret-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { assertAbsent, readingVerbs, showList } from '../../verbs/listing.ts';
import type { Handler } from '../../verbs/verb.ts';
import { type WaitFlag, waitForHosts } from '../../wait/hosts-wait.ts';
import { waitForSet } from '../../wait/set-wait.ts';
import { waitDeadlines, waitForVm } from '../../wait/vm-wait.ts';
import { readSecretInput } from './input.ts';

const ROWS = { name: ({ name }: SecretView) => name, table: secretTable };

interface ValueFlags {
  readonly file?: string;
  readonly random?: true;
  /** Whether running VMs restart for a new version. The API calls this `follow`. */
  readonly onChange?: SecretView['follow'];
  readonly wait?: boolean;
}

function printNotes(context: Context, notes: readonly string[]): void {
  if (!context.structured && !context.quiet) for (const note of notes) context.note(`note: ${note}`);
}

/**
 * Waits until the running VMs that use a secret have restarted. For a VM of a set, waits for the whole set, which
 * restarts its VMs a few at a time.
 */
async function waitForRestarts(context: Context, name: string): Promise<void> {
  const { request, whole: deadline } = waitDeadlines(context, true);
  const read = (name: string) => ({ deadline: request, params: { name }, query: {} });
  const consumers = new Map<string, VmView | SetView>();
  for (const user of (await context.call('getSecret', read(name))).vms) {
    const vm = await context.call('getVm', read(user));
    if (vm.power !== 'running' || vm.deleting || vm.assignment === null) continue;
    const set = vm.memberOf?.set;
    if (!consumers.has(set ?? user)) consumers.set(set ?? user, set ? await context.call('getSet', read(set)) : vm);
  }
  for (const user of consumers.values()) {
    await (user.kind === 'vm'
      ? waitForVm(context, { goal: 'running', vm: user, deadline })
      : waitForSet(context, user, deadline));
  }
}

/** Returns the handler of a verb that stores a value. `create` refuses an existing secret, and `rotate` needs one. */
function storeHandler(verb: 'create' | 'set' | 'rotate'): Handler<ValueFlags> {
  return async (context, [name = '', ...more], { file, random, onChange: follow, wait }) => {
    context.refuseStale();
    if (more.length > 0 || name.includes('=')) {
      throw new UsageError(
        'a value cannot be an argument, because other users can see those',
        'give it on standard input, or with --file',
      );
    }
    const value = random
      ? Buffer.from(randomBytes(32).toString('hex'))
      : await readSecretInput(context.terminal, file, `Value of ${name}`);
    const problem = sizeProblem(name, value.length);
    if (problem !== undefined) throw new UsageError(problem);
    if (verb === 'create') await assertAbsent(context, 'secret', name, (read) => context.call('getSecret', read));
    const body = { value: value.toString('base64'), encoding: 'base64', rotate: verb === 'rotate', follow } as const;
    const answer = await context.call('setSecret', { params: { name }, body });
    const { changed, version, restarts } = answer;
    if (wait && restarts > 0) await waitForRestarts(context, name);
    const [one, several] = wait ? ['VM restarted', 'VMs restarted'] : ['VM restarts', 'VMs restart'];
    const then = restarts === 0 ? '' : `; ${restarts} ${restarts === 1 ? one : several}`;
    const text = () => `secret ${name}: ${changed ? 'set' : 'unchanged'}, version ${version}${then}\n`;
    await context.show({ name, ...answer }, { names: [name], text });
    context.showNotes(answer);
  };
}

/** `secret create NAME`. */
export const create = storeHandler('create');
/** `secret set NAME`. */
export const set = storeHandler('set');
/** `secret rotate NAME`. */
export const rotate = storeHandler('rotate');

/** `secret show NAME`. */
export const { show } = readingVerbs({
  kind: 'secret',
  all: (client, read) => client.call('listSecrets', read),
  one: (client, read) => client.call('getSecret', read),
  table: secretTable,
  details: secretDetails,
});

function secretsOf(context: Context, allProjects: boolean) {
  const query = { ...context.consistency, ...(allProjects ? {} : { project: context.project }) };
  return context.call('listSecrets', { query });
}

export async function list(
  context: Context,
  _: readonly string[],
  flags: { readonly allProjects?: true },
): Promise<void> {
  await showList(context, await secretsOf(context, flags.allProjects === true), ROWS);
}

/** `secret exposed`. It looks at all projects unless `--project` names one. */
export async function exposed(context: Context): Promise<void> {
  const answer = await secretsOf(context, context.options.project === undefined);
  const items = answer.items.filter(({ exposedBy }) => exposedBy.length > 0);
  const all = await context.call('listBackupTargets', { query: context.consistency });
  const targets = all.items.filter(({ exposedBy }) => exposedBy !== undefined);
  await showList(
    context,
    { ...answer, items },
    items.length > 0
      ? ROWS
      : { ...ROWS, table: () => `no secret${targets.length > 0 ? ' of a project' : ''} is exposed\n` },
  );
  // The keys come first: with them, a former host could read the new values in the backups.
  printNotes(context, [
    ...targets.map(({ name, keys, exposedBy = [] }) => {
      const login = keys?.own.some((part) => part === 'credentials' || part === 'sshKey');
      const steps = [
        ...(keys?.own.includes('key') ? [`run \`n3xctl backup target rotate ${name}\``] : []),
        ...(login ? [`give a new login to \`n3xctl backup target set ${name}\``] : []),
      ];
      return `backup target ${name} is exposed by ${exposedBy.join(', ')}: first ${steps.join(', and ')}`;
    }),
    ...items.map((secret) => `${secret.name}: ${exposedAdvice(secret)}`),
  ]);
}

/** `secret get NAME`. */
export async function get(context: Context, [name = '']: readonly string[]): Promise<void> {
  const read = { deadline: context.requestDeadline(), params: { name }, query: context.consistency };
  const answer = await context.call('revealSecret', read);
  if (context.structured) return await context.showStructured(answer);
  const value = Buffer.from(answer.value, 'base64');
  const { stdout } = context.terminal;
  if (stdout.isTTY !== true) stdout.write(value);
  // Do not print control characters (other than tabs and line ends) or invalid UTF-8 to a terminal.
  else if (/[^\P{Cc}\t\r\n]|\uFFFD/u.test(value.toString()))
    throw new UsageError(`secret ${name} is not text: redirect the output to a file`);
  else stdout.write(value.toString().replace(/\n?$/, '\n'));
}

/** `secret deliver NAME [HOST...]`. */
export async function deliver(
  context: Context,
  [name = '', ...named]: readonly string[],
  { all, none, wait }: WaitFlag & { readonly all?: true; readonly none?: true },
): Promise<void> {
  context.refuseStale();
  if ([named.length > 0, all, none].filter(Boolean).length !== 1)
    throw new UsageError('give either hosts, or --all, or --none');
  const hosts = all ? 'all' : named;
  const answer = await context.call('deliverSecret', { params: { name }, body: { hosts } });
  if (wait) await waitForHosts(context, { kind: 'secret', object: name });
  const text = () => `secret ${name}: goes to ${hostsText(hosts) || 'no host'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
  context.showNotes(answer);
}

/** `secret delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[], { wait }: WaitFlag): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteSecret', { params: { name } });
  if (wait) await waitForHosts(context, { kind: 'secret', object: name });
  await context.show({ name, ...answer }, { names: [name], text: () => `secret ${name}: deleted\n` });
  context.showNotes(answer);
}

const UNSEEN_KEY =
  'the cluster may now have a recovery key that nobody has seen: run `n3xctl secret recovery-key --force` before the next backup';

/**
 * `secret recovery-key`. Fetches the new key first and activates it in a second request, so that a retry after a lost
 * response activates the same key. The key is printed only after that request has succeeded.
 */
export async function recoveryKey(
  context: Context,
  _: readonly string[],
  flags: { readonly recipient?: string; readonly force?: true },
): Promise<void> {
  context.refuseStale();
  const deadline = context.requestDeadline();
  // In the terms of the encryption tool age, `identity` is the private key and `recipient` is the public key.
  const { identity, recipient } =
    flags.recipient === undefined
      ? await context.call('drawRecoveryKey', { deadline })
      : { identity: undefined, recipient: flags.recipient };
  const body = { recipient, replace: flags.force === true };
  const signal = context.terminal.interrupted;
  const answer = await context.call('setRecoveryKey', { deadline, body, signal }).catch((error: unknown) => {
    const isRefused = error instanceof N3xError && error.details?.['outcome'] !== 'unknown';
    if (identity !== undefined && (!isRefused || signal.aborted)) context.note(UNSEEN_KEY);
    throw error;
  });
  const text = () =>
    identity === undefined
      ? `recovery key: ${answer.changed ? 'set' : 'unchanged'}\n`
      : `# Recovery key for the secrets of an n3x cluster\n# public key: ${recipient}\n${identity}\n`;
  await context.show({ identity, recipient, ...answer }, { names: [identity ?? recipient], text });
  const once =
    identity === undefined ? [] : ['this key is shown only once: keep it away from the hosts and from the backups'];
  printNotes(context, [
    ...once,
    ...(answer.changed ? ['it opens only backups that you make from now on'] : []),
    ...answer.notes,
  ]);
}

/** `secret unlock`: uses the recovery key to open the secrets that no server can decrypt. */
export async function unlock(
  context: Context,
  _: readonly string[],
  { file }: { readonly file?: string },
): Promise<void> {
  context.refuseStale();
  const identity = (await readSecretInput(context.terminal, file, 'Recovery key')).toString();
  const answer = await context.call('unlockSecrets', { body: { identity } });
  const lines = [
    ...answer.unlocked.map((name) => `secret ${name}: unlocked\n`),
    ...answer.locked.map((name) => `secret ${name}: still locked\n`),
  ];
  await context.show(answer, { names: answer.unlocked, text: () => lines.join('') || 'no secret is locked\n' });
}
