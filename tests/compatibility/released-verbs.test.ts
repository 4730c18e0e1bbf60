/** The verbs of the last release mean the same today. */
import t from 'tap';
import { meansTheSame } from './verb-tests.ts';

t.test('the command lines of b231e4ad', (t) => meansTheSame(t, 'b231e4ad'));
