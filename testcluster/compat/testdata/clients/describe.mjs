// Prints what @peerhq/client exports at run time as facts: a subject and its properties, separated
// by tabs. Signatures are not visible at run time; typed.mts covers them.

import * as client from "@peerhq/client";

/** @param {...string} columns @returns {void} */
function fact(...columns) {
  console.log(columns.join("\t"));
}

for (const [name, value] of Object.entries(client)) {
  fact(name, typeof value);
  if (!value?.prototype) continue;
  for (const [baseName, base] of Object.entries({ ...client, Error })) {
    if (base?.prototype?.isPrototypeOf(value.prototype)) fact(name, `subclass of ${baseName}`);
  }
  for (let prototype = value.prototype; prototype !== Object.prototype; prototype = Object.getPrototypeOf(prototype)) {
    for (const key of Reflect.ownKeys(prototype)) fact(`${name}.${String(key)}`);
  }
}
