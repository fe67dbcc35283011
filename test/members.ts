export { Members } from '../src/server/testing/members.ts';
