/** Planted bugs of installs. */

import type { Mutation } from './mutation.ts';

function bug(name: string, summary: string, find: string, replace: string): Mutation {
  return {
    name,
    summary,
    workload: 'installs',
    profile: 'default',
    hosts: 3,
    budget: 40,
    rewrites: [{ find, replace }],
  };
}

const IS_HARMLESS = 'if (label === undefined && pool === undefined) continue;';

/** The planted bugs of installs. */
export const INSTALL_MUTATIONS: readonly Mutation[] = [
  bug(
    'equal-label-ignored',
    'another disk may have a label of the layout',
    IS_HARMLESS,
    'if (pool === undefined) continue;',
  ),
  bug(
    'shared-pool-ignored',
    'another disk may share a pool with a wiped one',
    IS_HARMLESS,
    'if (label === undefined) continue;',
  ),
  bug(
    'first-twin-wiped',
    'of two disks with one serial number, the first is taken',
    'const [disk, twin] =',
    'const [disk, , twin] =',
  ),
  bug(
    'disks-not-read-again',
    'an installer trusts the names that its disks had earlier',
    "this.#begin({ type: 'look', order, server })",
    "this.#begin({ type: 'wait', order, server })",
  ),
  bug(
    'wipe-without-grant',
    'an installer writes before the log has allowed it',
    "this.#wants?.step !== 'writing' || grant === undefined",
    "this.#wants?.step !== 'writing'",
  ),
  bug(
    'failed-install-repeated',
    'an installer wipes again after a failure',
    "return this.#want(order, 'failed', message);",
    "return this.#want(order, 'writing');",
  ),
  bug(
    'mount-wipes',
    'an install without --wipe runs the script that wipes',
    'wipes(order) ? order.built.wipe',
    'true ? order.built.wipe',
  ),
  bug(
    'accept-outlasts-boot',
    'the next key of a machine gets its install',
    'if (install.peerId === peerId) return install;',
    'if (install.peerId.slice(0, 6) === peerId.slice(0, 6)) return install;',
  ),
  bug('token-for-any-key', 'a copied token admits another key', 'token.forPeer !== command.peerId ||', ''),
  bug(
    'rejected-token-stays',
    'the token of a rejected install stays valid',
    'unusedTokens(tx.state, install)) tx.delete(token);',
    '[]) tx.delete(token);',
  ),
];
