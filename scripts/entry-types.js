// A step of the build. Under `module: node16`, TypeScript refuses a CommonJS file that
// imports the types of an ES module, although Node.js can `require` this package. So the
// declarations are marked as CommonJS, and each entry gets an ES module that re-exports them.
// A second copy would not do: a `Clerk` of one copy is not assignable to that of the other.
import { readFileSync, writeFileSync } from 'node:fs';

writeFileSync('dist/types/package.json', '{ "type": "commonjs" }\n');
for (const { types } of Object.values(JSON.parse(readFileSync('package.json', 'utf8')).exports)) {
  if (types !== undefined) writeFileSync(types.default, "export * from './index.js';\n");
}
