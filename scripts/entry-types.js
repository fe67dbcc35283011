// A step of the build. Under `module: node16`, TypeScript refuses a CommonJS file that
// imports the types of an ES module, although Node.js can `require` this package. So the
// declarations are marked as CommonJS, and each entry gets an ES module that re-exports them.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { declarationsOf } from './declarations.js';

const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));

writeFileSync('dist/types/package.json', '{ "type": "commonjs" }\n');
for (const { types } of Object.values(exports)) {
  if (types !== undefined) writeFileSync(types.default, "export * from './index.js';\n");
}

// Users can reach less than half of the declarations, so the others are removed.
const reachable = declarationsOf(exports);
for (const name of readdirSync('dist/types', { recursive: true, encoding: 'utf8' })) {
  const file = join('dist/types', name);
  if (file.endsWith('ts') && name.includes('.d.') && !reachable.has(file)) rmSync(file);
}

// A class with hidden members is assignable only to itself. A `Clerk` or a `Lock` of `quorate` must
// also fit the types of `quorate-client`.
const HIDDEN = /^ *#private;\r?\n|^( *\/\*\*.*\r?\n)? *protected .*;\r?\n/gm;
for (const file of reachable) writeFileSync(file, readFileSync(file, 'utf8').replace(HIDDEN, ''));
