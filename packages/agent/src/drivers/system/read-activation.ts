import { scriptText } from '../../base/inline-script.ts';

/** The shell function `activate`, which runs `switch-to-configuration` and says what has failed. */
export const READ_ACTIVATION = scriptText(new URL('read-activation.sh', import.meta.url));
