/** The verbs of 0.5.0 mean the same today. */
import t from 'tap';
import { meansTheSame } from '../verb-tests.ts';

t.test('the command lines of 5c191af5', (t) => meansTheSame(t, '5c191af5'));
