/** `doctor [HOST]`: checks hosts for common problems, and prints the findings. */
import { type Examination, examinationSchema, type Finding } from '@n3x/core/api/doctor-routes';
import { examinationText, hasBadFinding } from '@n3x/core/api/doctor-text';
import { N3xError } from '@n3x/core/base/errors';
import { type Context, REQUEST_TIMEOUT_MS } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { eachHost } from '../../sdk/client/each-host.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { readJoinToken } from '../cluster/verbs.ts';
import { reachDaemon, runDoctor, withSocketFailure } from './without-daemon.ts';

interface Flags {
  readonly all?: true;
  readonly token?: string;
  readonly config?: string;
}

const TONES = { ok: 'good', warn: 'busy', bad: 'bad', unknown: 'faint' } as const;

function requestLimits({ timeoutMs, terminal }: Context) {
  return { deadline: new Deadline(timeoutMs ?? REQUEST_TIMEOUT_MS), pinned: true, signal: terminal.interrupted };
}

/**
 * Examines one host. A host that does not answer becomes a finding. So does one whose answer n3xd cannot read, if it is one of many.
 */
async function examineHost(context: Context, name: string, isOneOfMany: boolean): Promise<Examination> {
  try {
    return await context.call('examineHost', { ...requestLimits(context), params: { name } });
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
    const isSilent = error.code === 'N3X_UNREACHABLE' || error.code === 'N3X_TIMEOUT';
    if (!isSilent && !(isOneOfMany && error.code === 'N3X_VERSION')) throw error;
    const finding: Finding = {
      id: 'answer',
      status: isSilent ? 'bad' : 'unknown',
      message: error.message,
      remedy: isSilent ? `ssh ${name} n3xctl doctor` : '',
    };
    return { host: name, atMs: Date.now(), findings: [finding] };
  }
}

/**
 * Examines the requested hosts through n3xd. If the local n3xd does not answer, runs `n3xd doctor` for this host only.
 */
async function examine(context: Context, host: string | undefined, flags: Flags): Promise<Examination[]> {
  const token = flags.token === undefined ? undefined : await readJoinToken(context, flags.token);
  const daemon = await reachDaemon(context, flags.config);
  // `why` is present only if n3xd does not answer.
  if ('why' in daemon) {
    const found = await runDoctor(
      context,
      daemon,
      ['--json', ...(token === undefined ? [] : ['--token', '-'])],
      examinationSchema,
      token,
    );
    if (host !== undefined && host !== found.host) {
      throw new ConnectionError(daemon.why, {
        connected: false,
        hint: 'only n3xd can ask other hosts: run "n3xctl doctor" to check this one',
      });
    }
    if (flags.all === true) context.warn(['n3xd does not answer, so only this host was checked']);
    return [withSocketFailure(found, daemon)];
  }
  if (token !== undefined) return [await context.call('examineJoin', { ...requestLimits(context), body: { token } })];
  // An applied index of 0 means that this host has no cluster state, so it knows no other hosts.
  if (flags.all !== true || daemon.appliedIndex === 0) return [await examineHost(context, host ?? daemon.name, false)];
  const { items } = await context.call('listHosts', { ...requestLimits(context), query: { consistency: 'stale' } });
  return await eachHost(
    items.map(({ name }) => name),
    (name) => examineHost(context, name, true),
  );
}

/** Runs `doctor`, and exits with 1 if a finding is bad. */
export async function doctor(context: Context, [host]: readonly string[], flags: Flags): Promise<void> {
  if ([host, flags.all, flags.token].filter((given) => given !== undefined).length > 1) {
    throw new UsageError('use only one of a host, --all and --token');
  }
  if (/^n3x\d\./.test(host ?? '')) throw new UsageError('this is a join token, not a host: pass it with --token');
  const items = await examine(context, host, flags);
  const isAll = flags.all === true;
  const paint = (status: Finding['status'], text: string) => context.paint(TONES[status], text);
  const hidesOk = isAll && context.options.output !== 'wide';
  await context.show(isAll ? { items } : items[0], {
    names: items.flatMap((one) =>
      one.findings.filter(({ status }) => status === 'bad').map(({ id }) => (isAll ? `${one.host} ${id}` : id)),
    ),
    text: () => items.map((one) => examinationText(one, { hidesOk, paint })).join('\n'),
  });
  if (items.some(hasBadFinding)) throw new ExitWith(EXIT_CODES.failed);
}
