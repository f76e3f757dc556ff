/** Path of the script that starts every server of a local cluster. */
import { fileURLToPath } from 'node:url';

export const PROGRAM = fileURLToPath(new URL('./main.js', import.meta.url));
