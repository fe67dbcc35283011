// A step of the build. Under `module: node16`, TypeScript refuses a CommonJS file that
// imports the types of an ES module, although Node.js can `require` this package. So the
// declarations are marked as CommonJS, and each entry gets an ES module that re-exports them.
// A second copy would not do: a `Clerk` of one copy is not assignable to that of the other.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const RELATIVE_IMPORT = /(?:from |import[ (])['"](\.[^'"]+)['"]/g;
const reachable = new Set();

writeFileSync('dist/types/package.json', '{ "type": "commonjs" }\n');
for (const { types } of Object.values(JSON.parse(readFileSync('package.json', 'utf8')).exports)) {
  if (types === undefined) continue;
  reachable.add(join(types.default));
  writeFileSync(types.default, "export * from './index.js';\n");
}

// Users can reach less than half of the declarations, so the others are removed.
for (const file of reachable) {
  for (const [, path] of readFileSync(file, 'utf8').matchAll(RELATIVE_IMPORT)) {
    reachable.add(join(dirname(file), path.replace(/\.(c?)[jt]s$/, '.d.$1ts')));
  }
}
for (const name of readdirSync('dist/types', { recursive: true, encoding: 'utf8' })) {
  const file = join('dist/types', name);
  if (file.endsWith('ts') && name.includes('.d.') && !reachable.has(file)) rmSync(file);
}
