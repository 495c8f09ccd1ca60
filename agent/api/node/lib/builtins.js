// Node's own modules. An application that is bundled into an ES module has no require, and Node
// before 20.16 and 22.3 has no getBuiltinModule.
"use strict";

exports.fs = process.getBuiltinModule?.("node:fs") ?? require("node:fs");
exports.net = process.getBuiltinModule?.("node:net") ?? require("node:net");
exports.os = process.getBuiltinModule?.("node:os") ?? require("node:os");
exports.path = process.getBuiltinModule?.("node:path") ?? require("node:path");
exports.tls = process.getBuiltinModule?.("node:tls") ?? require("node:tls");
exports.util = process.getBuiltinModule?.("node:util") ?? require("node:util");
