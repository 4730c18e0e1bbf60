/** `version`: prints the versions of n3xctl and n3xd. */
import manifest from '../../../package.json' with { type: 'json' };
import type { Context } from '../../invocation/context.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';

/** Version of this program, from its package. */
export function ownVersion(): string {
  return manifest.version;
}

/** `version`. Prints the version of n3xctl even when no n3xd answers. */
export async function version(context: Context): Promise<void> {
  const client = ownVersion();
  let server: string | null = null;
  let why = '';
  try {
    server = (await context.call('getVersion')).version;
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
    why = error.message;
  }
  await context.show(
    { n3xctl: client, n3xd: server },
    { names: [client], text: () => `n3xctl ${client}\nn3xd   ${server ?? `not reached: ${why}`}\n` },
  );
}
