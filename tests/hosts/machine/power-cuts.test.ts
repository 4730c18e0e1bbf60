/** No acknowledged change is lost in a power cut. */
import t from 'tap';
import { passes } from '../trial-command.ts';

t.test('one machine, with nothing but its own disk', (t) => passes(t, 'tests/hosts/run.ts power-cuts --hosts 1'));
t.test('three machines', (t) => passes(t, 'tests/hosts/run.ts power-cuts --hosts 3'));
