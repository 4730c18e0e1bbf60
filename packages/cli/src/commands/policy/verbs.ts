/** Implements the `policy` verbs. */
import { parse } from 'node:path';
import { nameSchema } from '@n3x/core/model/names';
import type { Policy } from '@n3x/core/model/user/user';
import type { Context } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { formatAge } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { readInput } from '../../terminal/text-input.ts';
import { assertAbsent, readingVerbs } from '../../verbs/listing.ts';

const PREVIEW_LENGTH = 70;

function columns(nowMs: number): Column<Policy>[] {
  return [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'BEGINS WITH', cell: ({ text }) => printable(text.trim().split('\n', 1).join()).slice(0, PREVIEW_LENGTH) },
  ];
}

/** `policy list` and `policy show NAME`. */
export const { list, show } = readingVerbs<Policy, Policy>({
  kind: 'policy',
  all: (client, read) => client.call('listPolicies', read),
  one: (client, read) => client.call('getPolicy', read),
  table: (policies, _paint, nowMs, wide) => renderTable(columns(nowMs), policies, wide),
  details: ({ text }) => (text.endsWith('\n') ? text : `${text}\n`),
});

/** Sends the policy in `file` to the cluster, which stores it, or with `check` only validates it. */
async function send(context: Context, name: string, file: string, check: boolean) {
  const body = { text: await readInput(context.terminal, file), check };
  const answer = await context.call('setPolicy', { params: { name }, body });
  context.warn(answer.notes);
  return answer;
}

/** `policy create NAME FILE`. */
export async function create(context: Context, args: readonly string[]): Promise<void> {
  context.refuseStale();
  await assertAbsent(context, 'policy', args[0] ?? '', (read) => context.call('getPolicy', read));
  await set(context, args);
}

/** `policy set NAME FILE`. */
export async function set(context: Context, [name = '', file = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await send(context, name, file, false);
  const text = () => `policy ${name}: ${answer.changed ? 'set' : 'unchanged'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
}

/** `policy check FILE`. */
export async function check(context: Context, [file = '']: readonly string[]): Promise<void> {
  // The name appears only in errors.
  await send(context, nameSchema.safeParse(parse(file).name).data ?? 'text', file, true);
  await context.show({ valid: true }, { names: [], text: () => 'the policy is valid; nothing was changed\n' });
}

/** `policy delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deletePolicy', { params: { name } });
  await context.show({ name, ...answer }, { names: [name], text: () => `policy ${name}: deleted\n` });
}

export async function schema(context: Context): Promise<void> {
  const { cedar } = await context.call('listRoles');
  if (context.structured) await context.showStructured(cedar);
  else context.write(`${cedar.schema.trimEnd()}\n`);
}
