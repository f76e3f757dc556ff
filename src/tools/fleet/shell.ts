/** Builds shell scripts with safe quoting. To prevent injection, every value must enter a script through this file. */

/** Quotes text so that the shell reads it as one literal word. */
export const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** A template tag for scripts. It quotes each value as one word, and an array as one word for each element. */
export const sh = (parts: TemplateStringsArray, ...values: readonly (string | number | readonly string[])[]): string =>
  parts.reduce((text, part, at) => text + [values[at - 1]!].flat().map(String).map(quote).join(' ') + part);

/** Returns shell code that replaces a file atomically, unless the file already has this content. */
export const putFile = (path: string, content: string): string => {
  const beside = `${path}.new`;
  return sh`printf %s ${content} | cmp -s - ${path} || {
    mkdir -p "$(dirname ${path})" && printf %s ${content} > ${beside} && mv -f ${beside} ${path}
  }`;
};

/** Returns shell code that points a symbolic link at `target`, unless the link already points there. */
export const putLink = (path: string, target: string): string =>
  sh`[ "$(readlink ${path})" = ${target} ] || ln -sfn ${target} ${path}`;
