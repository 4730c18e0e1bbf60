/** Guests that e5356626 has started go through an upgrade, host by host. */
import { testUpgrade } from './upgrade-tests.ts';

await testUpgrade('e5356626', { format: 6, hardware: 1 });
