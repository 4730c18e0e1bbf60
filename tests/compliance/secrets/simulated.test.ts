/** The simulator's twin of the secret driver. */
import { SeededRandom } from '@n3x/core/base/random';
import { type SimulatedSecretDriver, SimulatedSecrets, wrapsOf } from '@n3x/sim/world/simulated-secrets';
import { Timeline } from '@n3x/sim/world/timeline';
import { secretCompliance } from './suite.ts';

let seed = 1;

secretCompliance(async () => {
  const timeline = new Timeline();
  const machine = new SimulatedSecrets(timeline, new SeededRandom(seed++));
  const passTime = () => setImmediate(() => timeline.run(timeline.nowMs + 1_000, () => undefined));
  let driver: SimulatedSecretDriver;
  return {
    start: async (after, tell) => {
      machine.detach(after);
      driver = machine.attach(tell);
      return {
        perform: (token, action) => {
          driver.perform(token, action);
          passTime();
        },
      };
    },
    seal: async (_name, value, readers) => {
      const data = btoa(value);
      return { sealed: { clusterId: '0'.repeat(32), data }, wraps: wrapsOf(data, readers) };
    },
    read: async (name) => {
      const secret = machine.files.get(name);
      return secret && atob(secret.sealed.data);
    },
    writeDisk: (vm, secrets) =>
      new Promise((resolve) => {
        driver.writeDisk(vm, secrets, (failure) => resolve(failure === undefined));
        passTime();
      }),
    spoil: async (what) => {
      machine.broken.add(what);
      return async () => machine.broken.delete(what);
    },
  };
});
