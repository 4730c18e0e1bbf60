export function widthOf(text: string): number;
