/** The command lines of the releases between the first and the last mean the same today. */
import { testVerbs } from '../verb-tests.ts';

testVerbs('b6bebde5');
testVerbs('e5356626');
testVerbs('bbaf659e');
