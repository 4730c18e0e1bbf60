/** `tofu serve`: runs the provider's process, which tofu starts. */

import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { listen } from '../../tofu/plugin/server.ts';
import { Provider } from '../../tofu/provider.ts';

/** Interval, in ms, of the check that tofu still runs. */
const PARENT_CHECK_MS = 1000;

/** `tofu serve`. It ends when tofu tells it to, or when tofu has exited. */
export async function serve(context: Context): Promise<void> {
  const { env, takeSignals } = context.terminal;
  const certificate = env['PLUGIN_CLIENT_CERT'];
  if (!certificate) throw new UsageError('only tofu starts this command: run "n3xctl tofu install", then "tofu init"');
  const provider = new Provider(context);
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  const server = await listen(certificate, provider.methods(), end);
  // Keep serving after Ctrl-C: tofu gets the signal too, and needs the answers to its open calls to write its state.
  const restoreSignals = takeSignals?.((signal) =>
    signal === 'SIGINT' || signal === 'SIGTERM' ? provider.stop() : end(),
  );
  const parent = process.ppid;
  // The parent's process id changes when tofu exits.
  const timer = setInterval(() => process.ppid === parent || end(), PARENT_CHECK_MS);
  context.write(server.handshake);
  await ended;
  clearInterval(timer);
  restoreSignals?.();
  provider.close();
  await server.close();
}
