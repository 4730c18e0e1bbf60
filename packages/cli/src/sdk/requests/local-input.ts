/**
 * The readers of flags that look at this machine's files. The web page shares the code for all other flags. Its bundle gets
 * `browser-input.ts` in place of this file, by the field `browser` of package.json.
 */
export { absoluteFlake, parseFlake, parseWholeFlake } from './flake-reference.ts';
export { parseModule } from './guest-module.ts';
export { parseSshKeys } from './ssh-keys.ts';
export { readUserData } from './user-data.ts';
