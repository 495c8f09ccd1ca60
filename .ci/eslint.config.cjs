const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { languageOptions: { globals: globals.nodeBuiltin } },
  { files: ["agent/api/node/**/*.js"], languageOptions: { sourceType: "commonjs" }, rules: { strict: "error" } },
];
