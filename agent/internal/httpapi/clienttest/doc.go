// Package clienttest tests the HTTP API with third-party clients: those that generators produce
// from openapi.json, a schema validator, and a browser. It is a separate module, so that peer does
// not depend on them.
package clienttest
