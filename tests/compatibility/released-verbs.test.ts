/** The command lines of the first and the last release mean the same today. */
import { testVerbs } from './verb-tests.ts';

testVerbs('66b8f75');
testVerbs('5c191af5');
