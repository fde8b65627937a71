package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/openapi"
)

// OpenAPI returns an OpenAPI 3.1 document for routes, generated from the route table and the Go types of the request
// and response bodies. version is the version of the program.
func OpenAPI(routes []api.Route, version string) map[string]any {
	return openapi.Document(routes, version)
}

func readOpenAPI(c *call) (map[string]any, error) {
	return OpenAPI(api.Routes(), c.s.self().Version), nil
}
