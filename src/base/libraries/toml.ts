/** The build puts the library itself in the place of this file (decision 0118). */
export { parse, TomlError } from 'smol-toml';
