package httpapi

import (
	_ "embed"
	"net/http"
)

// openAPI is the OpenAPI document. A test generates it from the routes and the types of
// their bodies (go test -run OpenAPI -update).
//
//go:embed openapi.json
var openAPI []byte

func getOpenAPI(*request) (any, error) { return rawResponse{http.StatusOK, typeJSON, openAPI}, nil }
