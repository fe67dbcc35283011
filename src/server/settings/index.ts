/**
 * The settings of a member. Flags, variables, the YAML file, the help, the option names of
 * `startServer`, their defaults and docs/reference/SETTINGS.md all derive from one table.
 *
 *   table.ts          one row per setting
 *   kinds.ts          what a row holds, and one function per kind of value that makes a row
 *   parse.ts          from text to value (also auth-token.ts, feature-gates.ts)
 *   networks.ts       private and trusted networks
 *   bounds.ts         the numbers that a setting accepts
 *   derived.ts        from the table to `ServerOptions`: paths, defaults, bounds
 *   meant-options.ts  the names and shapes of options that come from a program
 */

export { optionsOf, SERVER_DEFAULTS } from './derived.ts';
export { helpOf, isDefault, pathProblems, type Setting } from './kinds.ts';
export { type Flag, SETTING_GROUPS, SETTINGS, type SettingValues } from './table.ts';
