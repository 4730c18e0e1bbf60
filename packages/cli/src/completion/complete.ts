/** Answers the shells' completion scripts: prints the candidates for the word at the cursor, one per line. */

import { N3xError } from '@n3x/core/base/errors';
import type { Command } from 'commander';
import { readContexts } from '../contexts/file.ts';
import { Context } from '../invocation/context.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { DEFAULT_PROJECT, nameInProject } from '../sdk/requests/project-name.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { type Expected, expectedAt, type NameKind } from './expected.ts';

/** Time limit for looking up the names of objects. It is short because the user is waiting at the prompt. */
const LOOKUP_TIMEOUT = '2s';

/** Names that can be written without the selected project. */
const PROJECT_SCOPED_KINDS: readonly NameKind[] = ['vm', 'set', 'guest-path', 'backup', 'schedule', 'job'];

/** Names of existing objects, from any host that answers, also without a quorum. */
async function namesOf(context: Context, kind: NameKind): Promise<string[]> {
  if (kind === 'context') return readContexts(context.terminal.env).contexts.map(({ name }) => name);
  const { client } = context;
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const names = ({ items }: { readonly items: readonly { readonly name: string }[] }) => items.map(({ name }) => name);
  switch (kind) {
    case 'vm':
      return [...names(await client.call('listVms', read)), ...names(await client.call('listSets', read))];
    case 'set':
      return names(await client.call('listSets', read));
    case 'host':
      return names(await client.call('listHosts', read));
    case 'network':
      return names(await client.call('listNetworks', read));
    case 'profile':
      return names(await client.call('listLinkProfiles', read));
    case 'device':
      return names(await client.call('listDevices', read));
    case 'hardware':
      return (await client.call('listDevices', read)).items.flatMap(({ name, type }) =>
        type === 'folder' ? [] : name,
      );
    case 'share':
      return (await client.call('listDevices', read)).items.flatMap(({ name, type }) =>
        type === 'folder' ? `${name}:/${name}` : [],
      );
    case 'project':
      return names(await client.call('listProjects', read));
    case 'follow':
      return names(await client.call('listFollows', read));
    case 'rollout':
      return names(await client.call('listRollouts', read));
    case 'rollout-or-host':
      return [...names(await client.call('listRollouts', read)), ...names(await client.call('listHosts', read))];
    case 'collection':
      return [
        ...new Set(
          await client
            .call('exportObjects', read)
            .then(({ items, more = [] }) => [...items, ...more].flatMap((one) => one.collection ?? [])),
        ),
      ];
    case 'secret':
      return names(await client.call('listSecrets', read));
    case 'own-secret':
      return [...new Set(names(await client.call('listSecrets', read)).map(nameInProject))];
    case 'image':
      return names(await client.call('listImages', read));
    case 'guest-path':
      return names(await client.call('listVms', read)).map((name) => `${name}:`);
    // Listing a repository is too slow for completion, so offer only the backups that the cluster knows about.
    case 'backup': {
      const [vms, jobs] = await Promise.all([client.call('listVms', read), client.call('listBackupJobs', read)]);
      const saved = vms.items.filter(({ backups }) => (backups?.good.length ?? 0) > 0);
      return [...new Set([...names({ items: saved }), ...jobs.items.flatMap(({ vm }) => vm ?? [])])];
    }
    case 'target':
      return names(await client.call('listBackupTargets', read));
    case 'schedule':
      return names(await client.call('listBackupSchedules', read));
    case 'job':
      return names(await client.call('listBackupJobs', read));
    case 'channel':
      return names(await client.call('listChannels', read));
    case 'lock':
      return names(await client.call('listLocks', read));
    case 'user':
      return names(await client.call('listUsers', read));
    case 'policy':
      return names(await client.call('listPolicies', read));
    case 'key':
      return (await client.call('listKeys', read)).items.map(
        ({ type, name, id }) => (type === 'machine' && name) || id,
      );
    case 'token':
      return (await client.call('listTokens', read)).items.map(({ id }) => id);
    case 'snapshot': {
      const { items } = await client.call('listSnapshots', read);
      const own = items.filter(
        ({ purpose, project }) =>
          project === (context.chosenProject ?? project) && (purpose === 'user' || purpose === 'schedule'),
      );
      return [...new Set(names({ items: own }))];
    }
    case 'volume-or-snapshot':
      return [...(await namesOf(context, 'volume')), ...(await namesOf(context, 'snapshot'))];
    case 'volume': {
      const { items } = await client.call('listVolumes', read);
      return items.map(({ uid, vm, name }) => (vm === null ? uid : `${vm}.${name}`));
    }
  }
}

/** The ways to write the full name of a VM while `project` is selected. */
function spellings(project: string, name: string): string[] {
  if (name.startsWith(`${project}.`)) return [nameInProject(name), name];
  return [name.includes('.') || project === DEFAULT_PROJECT ? name : `${DEFAULT_PROJECT}.${name}`];
}

/**
 * Looks up the names of `kind` in the cluster and project that the command line selects. Returns nothing if the lookup
 * fails.
 */
async function lookup(terminal: Terminal, { globals }: Expected, kind: NameKind): Promise<string[]> {
  const { '--socket': socket, '--context': named, '--project': project } = globals;
  const options = { output: 'table', color: false, quiet: true, stale: true, timeout: LOOKUP_TIMEOUT } as const;
  try {
    const given = { ...(socket && { socket }), ...(named && { context: named }), ...(project && { project }) };
    const context = new Context(terminal, { ...options, ...given, unattended: true });
    const names = await namesOf(context, kind).finally(() => context.close());
    return PROJECT_SCOPED_KINDS.includes(kind) ? names.flatMap((name) => spellings(context.project, name)) : names;
  } catch (error) {
    if (error instanceof ConnectionError || error instanceof N3xError || error instanceof UsageError) return [];
    throw error;
  }
}

/** `__complete -- WORD...`: prints what may replace the last word. */
export async function complete(program: Command, terminal: Terminal, words: readonly string[]): Promise<void> {
  const expected = expectedAt(program, words);
  const { source, prefix, candidates } = expected;
  if (source === 'file' || source === 'directory') {
    // The lines `:file` and `:directory` tell the shell's script to complete paths itself.
    terminal.stdout.write(`:${source}\n`);
    return;
  }
  if (source === 'guest-path') terminal.stdout.write(':file\n');
  const names = source === undefined ? [] : await lookup(terminal, expected, source);
  const typed = words.at(-1) ?? '';
  // bash passes `=` as a separate word. If it comes last, the value is still empty.
  const start = typed === '=' ? '' : typed;
  const lines = [...candidates, ...names.map((word) => ({ word, description: '' }))]
    .map(({ word, description }) => ({ word: `${prefix}${word}`, description }))
    .filter(({ word }) => word.startsWith(start))
    .map(({ word, description }) => `${word}\t${description}\n`);
  terminal.stdout.write(lines.join(''));
}
