/** The upgrade from the build before this release. */
import { useLaterVerbs } from './released-verbs.ts';
import { upgradeFrom } from './upgrade.ts';

await upgradeFrom('b6bebde5', { before: useLaterVerbs, after: useLaterVerbs });
