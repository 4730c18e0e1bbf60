/** `backup target key` and `backup target rotate`, and the flags that give a target its key and login. */
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { TargetPart } from '@n3x/core/model/backup/backup-target';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { readSecretInput } from '../secret/input.ts';

/** Time limit in ms for removing the former key, which waits for the backups that are running. */
const RETIRE_MS = 10 * 60_000;

/** The flags that name local files with the parts of a target. */
export type ValueFlags = Partial<Record<TargetPart, string>>;

const PROMPTS: readonly (readonly [TargetPart, string])[] = [
  ['key', 'Key'],
  ['credentials', 'Credentials'],
  ['ca', 'CA certificate'],
  ['sshKey', 'ssh key'],
  ['knownHosts', 'Known hosts'],
];

/** Reads the files that the flags name. Throws `UsageError`. */
export async function readValues({ terminal }: Context, flags: ValueFlags): Promise<ValueFlags | undefined> {
  const given = PROMPTS.filter(([part]) => flags[part] !== undefined);
  if (given.filter(([part]) => flags[part] === '-').length > 1)
    throw new UsageError('only one value can come from standard input');
  const values: ValueFlags = {};
  for (const [part, prompt] of given) {
    const bytes = await readSecretInput(terminal, flags[part], prompt);
    values[part] = bytes.toString();
    if (!Buffer.from(values[part]).equals(bytes))
      throw new UsageError(
        `${flags[part]} is not text: put it on every host, and name it with the flag that ends in -file`,
      );
  }
  return given.length === 0 ? undefined : values;
}

async function printKey(context: Context, answer: RouteResult<'revealBackupKey'>): Promise<void> {
  if (context.structured) return await context.showStructured(answer);
  const { stdout } = context.terminal;
  const key = Buffer.from(answer.value, 'base64');
  if (stdout.isTTY === true && /[^\P{Cc}\t\r\n]|\uFFFD/u.test(key.toString()))
    throw new UsageError(`the key of ${answer.name} is not text: redirect the output to a file`);
  stdout.write(key.at(-1) === 10 ? key : Buffer.concat([key, Buffer.from('\n')]));
}

/** `backup target key NAME`. */
export async function showKey(context: Context, [name = '']: readonly string[]): Promise<void> {
  await printKey(context, await context.call('revealBackupKey', { params: { name }, query: context.consistency }));
}

/** `backup target rotate NAME`. The cluster removes the former key only after the new one has been read. */
export async function rotateKey(
  context: Context,
  [name = '']: readonly string[],
  flags: Pick<ValueFlags, 'key'> & { readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const { key } = (await readValues(context, flags)) ?? {};
  const answer = await context.call('rotateBackupKey', {
    params: { name },
    body: { key },
  });
  if (key === undefined) await showKey(context, [name]);
  else
    await context.show(
      { name, ...answer },
      { names: [name], text: () => `backup target ${name}: ${answer.changed ? 'has the new key' : 'unchanged'}\n` },
    );
  context.showNotes(answer);
  if (flags.wait === false) return;
  const check = async () => {
    const target = (await context.call('listBackupTargets')).items.find((one) => one.name === name);
    if (target?.keys?.retiring === undefined) return true;
    if (target.keyFailure === undefined) return undefined;
    const message = `backup target ${name} uses the new key, but the former one still opens it, and n3x keeps trying: ${printable(target.keyFailure)}`;
    throw new N3xError(ERROR_CODES.driver, message);
  };
  const status = () => ({
    what: `the removal of the former key of ${name}`,
    show: 'n3xctl backup target list -o wide',
  });
  await pollWithProgress(context, context.deadline(RETIRE_MS), status, check);
}
