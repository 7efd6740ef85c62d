// @ts-nocheck: the check of the repository's scripts lacks the packages of this folder.
import js from "@eslint/js";
import typescript from "typescript-eslint";

const nodeTest = { from: "package", package: "node:test", name: "test" };

export default [
  js.configs.recommended,
  ...typescript.configs.recommendedTypeChecked,
  {
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      "max-lines-per-function": ["error", 70],
      "@typescript-eslint/no-floating-promises": ["error", { allowForKnownSafeCalls: [nodeTest] }],
    },
  },
];
