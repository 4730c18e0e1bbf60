/** Every planted bug is found within its budget of seeds. */
import { MUTATIONS } from '@n3x/sim/mutations/mutants';
import t from 'tap';
import { finds } from '../../simulation/finds.ts';

for (const mutation of MUTATIONS) t.test(mutation.name, (t) => finds(t, mutation));
