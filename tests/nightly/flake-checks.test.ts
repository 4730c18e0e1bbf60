/** The scripts of the NixOS tests, on containers with the double of NixOS. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

t.test('all scripts pass', (t) => passes(t, 'tests/nixos/checks/run.ts'));
