/**
 * The flag parsers that read this machine's files. The web UI shares the code for all other flags, but its bundle gets
 * `browser-input.ts` in place of this file, through the field `browser` of package.json.
 */
export { absoluteFlake, parseFlake, parseWholeFlake } from './flake-reference.ts';
export { parseModule } from './guest-module.ts';
export { parseSshKeys } from './ssh-keys.ts';
export { readUserData } from './user-data.ts';
