/** Options of the commands that read an archive. */
import { filePath, text } from './options.ts';

export const archiveSource = text({
  placeholder: 'source',
  rule: 's3://BUCKET/PREFIX or the path of a folder',
  test: (value) => value !== '',
});

export const archiveKey = filePath({
  description: 'File with the key that the archive is encrypted with.',
  defaultValue: undefined,
});
