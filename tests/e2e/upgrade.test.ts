/** The upgrade from the oldest build that can upgrade. */
import { useVerbs } from './released-verbs.ts';
import { upgradeFrom } from './upgrade.ts';

await upgradeFrom('66b8f75', { after: useVerbs });
