/** Sets and deletes the power method of a host: how its power is switched, by Wake-on-LAN or IPMI. */

import { type PowerMethod, powerMethodSchema } from '@n3x/core/model/host/power-method';
import { normaliseMac } from '@n3x/core/model/network/mac';
import type { Context } from '../../invocation/context.ts';
import { powerMethodText } from '../../output/power-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';

/** Flags of a power method. */
export type MethodOptions = {
  readonly [Flag in 'mac' | 'broadcast' | 'bmc' | 'user' | 'secret' | 'cipher' | 'port']?: string;
};

/** Builds the power method from the flags, not yet validated. Throws if they mix Wake-on-LAN and IPMI. */
function draftOf(project: string, { mac, broadcast, bmc, user, secret, cipher, port }: MethodOptions): unknown {
  if (mac !== undefined && (bmc ?? user ?? secret ?? cipher) === undefined)
    return { type: 'wol', mac: normaliseMac(mac), broadcast: broadcast ?? '255.255.255.255', port: Number(port ?? 9) };
  if (bmc === undefined || user === undefined || secret === undefined || (mac ?? broadcast) !== undefined)
    throw new UsageError('give either --mac for Wake-on-LAN, or --bmc, --user and --secret for IPMI');
  const login = { user, secret: vmNameIn(project, secret), ...(cipher && { cipher: Number(cipher) }) };
  return { type: 'ipmi', address: bmc, port: Number(port ?? 623), ...login };
}

function methodOf(project: string, options: MethodOptions): PowerMethod {
  const parsed = powerMethodSchema.safeParse(draftOf(project, options));
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  const field = String(issue?.path[0]);
  if (field === 'port') throw new UsageError('--port: use a number from 1 to 65535');
  if (field === 'secret') throw new UsageError('--secret takes the name of a secret, and not the password');
  throw new UsageError(`--${field === 'address' ? 'bmc' : field}: ${issue?.message}`);
}

/** `host power-method set NAME FLAGS`. */
export async function set(context: Context, [name = '']: readonly string[], options: MethodOptions): Promise<void> {
  context.refuseStale();
  const method = methodOf(context.project, options);
  const answer = await context.call('setPowerMethod', { params: { name }, body: { method } });
  const text = () => `host ${name}: ${answer.changed ? powerMethodText(method) : 'unchanged'}\n`;
  await context.show(answer, { names: [name], text });
  if (method.type === 'ipmi') context.tell(`test it with "n3xctl host power ${name} status"`);
}

/** `host power-method delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deletePowerMethod', { params: { name } });
  const text = () => `host ${name}: ${answer.changed ? 'power method deleted' : 'has no power method'}\n`;
  await context.show(answer, { names: [name], text });
}
