/** The script of `nix/checks/microvms.nix`, on containers with the double of NixOS. */
import t from 'tap';
import { passes } from '../trial-command.ts';

t.test('the script passes', (t) => passes(t, 'tests/nixos/checks/run.ts microvms'));
