/** What a NixOS guest needs for an update without a reboot. */
import { UNITS_MODULE } from './boot-problems.ts';
import { AGENT_MODULE } from './volume-care.ts';

/** The way back needs the program in the previous system, so a guest has it before anybody asks for a switch. */
export const SWITCH_MODULE = `# Keeps switch-to-configuration, which microvm.nix leaves out of most guests.
{ lib, ... }:
{
  system.switch.enable = lib.mkOverride 999 true;
}
`;

function imported(module: string): string {
  return `    (\n${module.replace(/^(?=.)/gm, '      ')}    )\n`;
}

/** The text of `nix/guest-switch.nix`, which users import into their own flakes. A test compares both. */
export const OWN_FLAKE_MODULE = `# Lets n3x switch this guest in place, and see its failed units. It needs QEMU.
{
  imports = [
${[AGENT_MODULE, UNITS_MODULE, SWITCH_MODULE].map(imported).join('')}  ];
}
`;
