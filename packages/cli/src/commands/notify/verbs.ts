/** `notify create`, `list`, `test` and `delete`. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import { type ChannelSettings, channelSettingsSchema } from '@n3x/core/model/channel/channel';
import { nameSchema } from '@n3x/core/model/names';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { channelTable } from '../../output/warning-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseSeconds } from '../../sdk/requests/duration.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { showList } from '../../verbs/listing.ts';
import type { WaitFlag } from '../../wait/hosts-wait.ts';
import { pollWithProgress } from '../../wait/poll.ts';

/**
 * Default time limit of a test, in ms. The test may have to wait for an earlier delivery attempt by an unreachable
 * host.
 */
const TEST_MS = 90_000;

type Flags = { readonly after: string; readonly to?: readonly string[] } & Partial<
  Record<'urlFile' | 'tokenFile' | 'caFile' | 'from', string>
>;

/** Returns the flag that sets a field of the channel's settings. */
function flagOf(field: PropertyKey | undefined): string {
  return field === 'afterSeconds' ? '--after' : `--${String(field).replace('File', '-file')}`;
}

/**
 * Validates the arguments and flags, and returns the channel's settings. Errors never echo a value, because it may be a
 * URL with a token.
 */
function settingsOf([name, type, ...more]: readonly string[], { after, ...flags }: Flags): ChannelSettings {
  if (more.length > 0 || (type !== 'webhook' && type !== 'ntfy' && type !== 'mail')) {
    throw new UsageError(
      'name the channel and its type: webhook, ntfy or mail',
      'a URL goes into a file on the hosts, which --url-file names',
    );
  }
  const [wrongName] = nameSchema.safeParse(name).error?.issues ?? [];
  if (wrongName !== undefined) throw new UsageError(`the name of the channel is wrong: ${wrongName.message}`);
  const needed = type === 'mail' ? 'to' : 'urlFile';
  if (flags[needed] === undefined) throw new UsageError(`a channel of type ${type} needs ${flagOf(needed)}`);
  const parsed = channelSettingsSchema.safeParse({ type, ...flags, afterSeconds: parseSeconds('--after', after) });
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  if (issue?.code !== 'unrecognized_keys') throw new UsageError(`${flagOf(issue?.path[0])}: ${issue?.message}`);
  throw new UsageError(`a channel of type ${type} takes no ${flagOf(issue.keys[0])}`);
}

/** `notify create CHANNEL TYPE`. */
export async function create(context: Context, args: readonly string[], flags: Flags): Promise<void> {
  context.refuseStale();
  const [name = ''] = args;
  const answer = await context.call('createChannel', { params: { name }, body: { settings: settingsOf(args, flags) } });
  const text = () => `channel ${name}: ${answer.changed ? 'created' : 'unchanged'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
  if (answer.changed) context.tell(`try it with "n3xctl notify test ${name}"`);
}

export async function list(context: Context): Promise<void> {
  const answer = await context.call('listChannels', { query: context.consistency });
  await showList(context, answer, { name: ({ name }) => name, table: channelTable });
}

/** `notify test CHANNEL`. */
export async function test(context: Context, [name = '']: readonly string[], { wait }: WaitFlag): Promise<void> {
  context.refuseStale();
  const answer = await context.call('testChannel', { params: { name } });
  if (!wait) return context.show({ name, ...answer }, { names: [name], text: () => `channel ${name}: test queued\n` });
  const waitStatus = () => ({ what: `the test of channel ${name}`, show: 'n3xctl notify list' });
  const channel = await pollWithProgress(context, context.deadline(TEST_MS), waitStatus, async () => {
    const found = (await context.call('listChannels')).items.find((one) => one.name === name);
    if (found === undefined) throw new CommandFailure(ERROR_CODES.notFound, `channel ${name} was deleted meanwhile`);
    // The test is over once a delivery attempt is recorded at a later log index than the request.
    return (found.last?.index ?? 0) > answer.index ? found : undefined;
  });
  if (channel.problem !== null) {
    throw new CommandFailure(ERROR_CODES.driver, `channel ${name}: ${printable(channel.problem)}`);
  }
  const text = () => `channel ${name}: ${channel.last?.host} has delivered the test message\n`;
  await context.show(channel, { names: [name], text });
}

/** `notify delete CHANNEL`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteChannel', { params: { name } });
  await context.show({ name, ...answer }, { names: [name], text: () => `channel ${name}: deleted\n` });
}
