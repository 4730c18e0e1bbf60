/** The commands in the manual of 0.5.0 still parse. */
import { testManual } from '../manual-tests.ts';

testManual('5c191af5');
