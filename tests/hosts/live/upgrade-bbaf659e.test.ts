/** Guests that bbaf659e has started go through an upgrade, host by host. */
import { testUpgrade } from './upgrade-tests.ts';

await testUpgrade('bbaf659e', { format: 7, hardware: 2 });
