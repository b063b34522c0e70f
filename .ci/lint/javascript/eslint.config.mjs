import js from "@eslint/js";
import globals from "globals";

// Files named *.js run in browsers, and the others in Node.js.
export default [
  js.configs.recommended,
  { files: ["**/*.js"], languageOptions: { globals: globals.browser } },
  { files: ["**/*.mjs", "**/*.cjs"], languageOptions: { globals: globals.node } },
  // The mobile apps evaluate config.js, and older ones cannot join if it has any syntax after ES5.
  { files: ["deploy/shard/rejoin.js"], languageOptions: { ecmaVersion: 5, sourceType: "script" } },
];
