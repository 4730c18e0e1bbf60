/** A keyring for tests without a loop. */
import { randomUUID } from 'node:crypto';
import { SecretWorker } from '@n3x/core/host/secrets/worker';
import { Keyring } from './keyring.ts';
import type { SecretsHost } from './secrets-host.ts';

/** The real keyring, driver and worker. The worker runs only for its inputs. Stop the driver at the end. */
export function testKeyring(hostId: number, directory: string, shell: Omit<SecretsHost['shell'], 'handle'>): Keyring {
  const journal = { log: () => undefined, fatal: () => undefined };
  const handle: SecretsHost['shell']['handle'] = (input) => {
    worker.handle(input, 0);
    worker.run({ state: shell.state, current: true, nowMs: 0 });
  };
  const keyring = new Keyring({ hostId, dataDir: directory, runDir: directory, journal, shell: { ...shell, handle } });
  const limits = { timeoutMs: 1_000, signal: new AbortController().signal };
  const worker = new SecretWorker({
    id: hostId,
    ports: { journal, secrets: keyring.driver },
    // As in the loop, a worker does not hear of a refusal.
    offer: (_key, command) => void Promise.allSettled([shell.command(command, { ...limits, requestId: randomUUID() })]),
  });
  return keyring;
}
