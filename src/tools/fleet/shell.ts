/** Builds text for `sh`. No value may get into a script except through these functions. */

/** Returns one word of `sh` that stands for exactly this text. */
export const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** A template for scripts: each value becomes one word, and an array one word for each item. */
export const sh = (parts: TemplateStringsArray, ...values: readonly (string | number | readonly string[])[]): string =>
  parts.reduce((text, part, at) => text + [values[at - 1]!].flat().map(String).map(quote).join(' ') + part);

/** Replaces a file in one step, unless it has this content already. */
export const putFile = (path: string, content: string): string => {
  const beside = `${path}.new`;
  return sh`printf %s ${content} | cmp -s - ${path} || {
    mkdir -p "$(dirname ${path})" && printf %s ${content} > ${beside} && mv -f ${beside} ${path}
  }`;
};

/** Points a symbolic link at `target`, unless it does so already. */
export const putLink = (path: string, target: string): string =>
  sh`[ "$(readlink ${path})" = ${target} ] || ln -sfn ${target} ${path}`;
