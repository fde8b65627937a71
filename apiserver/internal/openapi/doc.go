// Package openapi generates the OpenAPI document of the HTTP API from the route table.
package openapi
