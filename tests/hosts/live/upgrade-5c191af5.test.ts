/** Guests that 5c191af5 has started go through an upgrade, host by host. */
import { testUpgrade } from './upgrade-tests.ts';

await testUpgrade('5c191af5', { format: 8, hardware: 3 });
