/** The scripts of the NixOS tests with rollouts, on containers with the double of NixOS. `tests/hosts/checks` runs the others. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

t.test('all scripts pass', (t) =>
  passes(t, 'tests/nixos/checks/run.ts rollout rollout-no-network rollout-no-daemon trial-boot'),
);
