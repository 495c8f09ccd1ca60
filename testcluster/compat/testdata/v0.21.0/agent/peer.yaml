forget_after: 876000h
key_grace: 876000h
tags: {role: web, old: x}
services: [{name: fixed, port: 70}, {name: spare, port: 71}]
