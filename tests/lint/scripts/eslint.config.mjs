// ESLint's recommended rules, for pages, for Node.js and for applications.
import js from "@eslint/js";
import globals from "globals";

const application = { ccf: "readonly", concordat: "readonly" };

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node, ...application } },
    // No file has all of these globals, so it may use their names.
    rules: { "no-redeclare": ["error", { builtinGlobals: false }] },
  },
];
