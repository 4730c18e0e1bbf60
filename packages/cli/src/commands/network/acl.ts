/** Implements the `network acl` verbs, which list a network's rules and change them one at a time. */

import { enforcedRules, type NetworkChanges } from '@n3x/core/model/network/network';
import { ruleText } from '@n3x/core/model/network/network-rule';
import type { Context } from '../../invocation/context.ts';
import { accessText, rulesTable } from '../../output/network-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { checkedChanges } from '../../sdk/requests/network-request.ts';
import { parseRule } from '../../sdk/requests/network-rules.ts';
import type { WaitFlag } from '../../wait/hosts-wait.ts';
import { setNetwork } from './change.ts';

/** Applies `changes` to the network, and prints `done` and whether the network is now open or closed. */
async function changeRules(
  context: Context,
  name: string,
  changes: NetworkChanges,
  done: string,
  flags: WaitFlag,
): Promise<void> {
  context.refuseStale();
  const answer = await setNetwork(context, name, await checkedChanges(changes), flags);
  const text = () =>
    `network ${name}: ${answer.changed ? done : 'unchanged'}; it is ${accessText(answer.network.spec)}\n`;
  await context.show(answer, { names: [name], text });
}

function getNetwork(context: Context, name: string) {
  return context.call('getNetwork', { params: { name }, query: context.consistency });
}

/** `network acl list NETWORK`. */
export async function list(context: Context, [name = '']: readonly string[]): Promise<void> {
  const network = await getNetwork(context, name);
  const { spec, unmatchedRules = [] } = network;
  const { rules = [] } = spec;
  const text = () => `${rulesTable(network)}network ${name} is ${accessText(spec)}\n`;
  // A network enforces its rules only while it is closed.
  const shown = { default: enforcedRules(spec) === undefined ? 'open' : 'closed', rules, unmatchedRules };
  await context.show(shown, { names: rules.map(ruleText), text });
}

/** `network acl allow NETWORK RULE...`. */
export async function allow(
  context: Context,
  [name = '', ...words]: readonly string[],
  flags: WaitFlag & { readonly force?: true },
): Promise<void> {
  const addRule = parseRule('rule', words.join(' '));
  await changeRules(context, name, { addRule, ...(flags.force && { force: true }) }, 'rule added', flags);
}

/** `network acl delete NETWORK NUMBER|RULE...`. */
export async function remove(
  context: Context,
  [name = '', ...words]: readonly string[],
  flags: WaitFlag,
): Promise<void> {
  context.refuseStale();
  const text = words.join(' ');
  const removeRule = /^\d+$/.test(text)
    ? (await getNetwork(context, name)).spec.rules?.[Number(text) - 1]
    : parseRule('rule', text);
  if (removeRule === undefined) {
    throw new UsageError(`network ${name} has no rule ${text}: \`n3xctl network acl list ${name}\` shows its rules`);
  }
  await changeRules(context, name, { removeRule }, `removed ${ruleText(removeRule)}`, flags);
}

/** `network acl default NETWORK open|closed`. */
export async function setDefault(
  context: Context,
  [name = '', mode]: readonly string[],
  flags: WaitFlag,
): Promise<void> {
  await changeRules(context, name, { default: mode === 'open' ? 'open' : 'closed' }, 'set', flags);
}
