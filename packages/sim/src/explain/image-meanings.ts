/** What the rule about images promises, and where to look when it is broken. */

/** By the name of the rule. */
export const IMAGE_MEANINGS = {
  'image-content': {
    promise: 'Holders, new volumes and CD-ROMs have the whole content of their image.',
    broken: 'A host did not wait for the image, or kept another download. Look at its reports about that image.',
    shows: ['clients', 'applies'],
  },
} as const;
