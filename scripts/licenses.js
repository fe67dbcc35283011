import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns name, version and licence of each package in rolldown's output. */
export function licensesOf(output) {
  const folders = output
    .flatMap(({ moduleIds }) => moduleIds)
    .flatMap((id) => /^.*node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/.exec(id)?.[0] ?? []);
  return [...new Set(folders)].sort().map(licenseOf).join('\n\n');
}

function licenseOf(folder) {
  const read = (file) => readFileSync(join(folder, file), 'utf8');
  const { name, version } = JSON.parse(read('package.json'));
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  if (files.length === 0) throw new Error(`${name} has no licence file: do not bundle it`);
  return [`${name} ${version}`, ...files.map(read)].join('\n\n');
}
