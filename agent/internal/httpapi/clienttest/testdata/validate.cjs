// Reads an OpenAPI document and a list of cases from standard input, and compiles every schema in
// the document with Ajv. Prints a list with the errors for each case, or "" if its value is valid.
"use strict";
const fs = require("node:fs");
const Ajv = require("ajv");

const { document, cases } = JSON.parse(fs.readFileSync(0, "utf8"));

// OpenAPI adds keywords and formats to JSON Schema, which Ajv's strict mode would reject.
const ajv = new Ajv({ strict: false, validateFormats: false });
ajv.addSchema(document, "openapi.json");

// compileAll compiles the components, and the schemas of parameters, headers and bodies.
function compileAll(node, pointer) {
  for (const [key, child] of Object.entries(node)) {
    const childPointer = `${pointer}/${encodeURIComponent(key.replaceAll("/", "~1"))}`;
    if (key === "schema" || pointer === "#/components/schemas") {
      ajv.compile({ $ref: `openapi.json${childPointer}` });
    } else if (typeof child === "object") {
      compileAll(child, childPointer);
    }
  }
}
compileAll(document, "#");

const results = cases.map(({ schema, value }) =>
  ajv.validate(`openapi.json#/components/schemas/${schema}`, value) ? "" : ajv.errorsText(),
);
console.log(JSON.stringify(results));
