package openapi

import (
	"cmp"
	"net/http"
	"regexp"
	"strings"

	"github.com/drover-io/drover/api"
)

// openAPIVersion is the version of the specification.
const openAPIVersion = "3.1.0"

// object is a JSON object.
type object = map[string]any

// Document returns an OpenAPI 3.1 document for routes, generated from the route table and the Go types of the request
// and response bodies. version is the version of the program.
func Document(routes []api.Route, version string) map[string]any {
	s := newSchemas(routes)
	paths := object{}
	for i := range routes {
		r := &routes[i]
		path, _ := paths[Path(r.Path)].(object)
		if path == nil {
			path = object{}
			paths[Path(r.Path)] = path
		}
		path[strings.ToLower(r.Method)] = operation(r, s)
	}
	errorSchema := s.of(errorType())
	return object{
		"openapi": openAPIVersion,
		"info": object{
			"title": "Drover", "version": cmp.Or(version, "dev"),
			"description": "Every agent serves this API. It either handles a request or forwards it to the leader or " +
				"to the node of the allocation. POST is equivalent to PUT. Durations are in nanoseconds, and times " +
				"are in nanoseconds since the Unix epoch. Unknown parameters and fields are rejected. Paths under " +
				"/v1/node-protocol/ are used by agents on the peer port.",
		},
		"servers":  []any{object{"url": api.DefaultAddr}},
		"security": []any{object{}, object{"token": []any{}}, object{"bearer": []any{}}},
		"tags":     tags(routes),
		"paths":    paths,
		"components": object{
			"schemas":    s.components,
			"parameters": sharedParameters(),
			"headers":    sharedHeaders(),
			"securitySchemes": object{
				"token": object{"type": "apiKey", "in": "header", "name": "X-Drover-Token",
					"description": "X-Nomad-Token is accepted as an alias"},
				"bearer": object{"type": "http", "scheme": "bearer"},
			},
			"responses": object{"Error": object{
				"description": "the request failed",
				"headers":     object{api.HeaderError: object{"$ref": "#/components/headers/" + api.HeaderError}},
				"content":     object{"application/json": object{"schema": errorSchema}},
			}},
		},
	}
}

// Path converts a route's path pattern to OpenAPI notation.
func Path(path string) string { return strings.ReplaceAll(path, "...}", "}") }

// tags returns the tags that group routes by the first word of their names.
func tags(routes []api.Route) []any {
	var out []any
	seen := map[string]bool{}
	for _, r := range routes {
		if t := tagOf(&r); !seen[t] {
			seen[t] = true
			out = append(out, object{"name": t})
		}
	}
	return out
}

func tagOf(r *api.Route) string {
	tag, _, _ := strings.Cut(r.Name, ".")
	return tag
}

// operationID turns "operator.raft.remove-peer" into operatorRaftRemovePeer.
func operationID(name string) string {
	words := strings.FieldsFunc(name, func(r rune) bool { return r == '.' || r == '-' })
	for i := 1; i < len(words); i++ {
		words[i] = strings.ToUpper(words[i][:1]) + words[i][1:]
	}
	return strings.Join(words, "")
}

func operation(r *api.Route, s *schemas) object {
	op := object{
		"operationId": operationID(r.Name),
		"summary":     r.Doc,
		"description": details(r),
		"tags":        []any{tagOf(r)},
		"parameters":  parametersOf(r),
		"responses":   responses(r, s),
		// Extensions.
		"x-drover-capability": string(r.Capability),
		"x-drover-answered":   string(r.Where),
	}
	if body := requestBody(r, s); body != nil {
		op["requestBody"] = body
	}
	return op
}

// ServedBy returns a description of the serving agent for each kind of route.
func ServedBy() map[api.Where]string {
	return map[api.Where]string{
		api.Here:      "the receiving agent",
		api.AnyServer: "any server",
		api.AtLeader:  "the leader",
		api.AtOwner:   "the node of the allocation",
		api.AtAgent:   "the receiving agent, or the one selected by node_id",
		api.AtNode:    "the receiving agent, or the one selected by node",
	}
}

// details describes what a route's flags mean to a client.
func details(r *api.Route) string {
	out := []string{"Requires the capability " + string(r.Capability) + ".",
		"Served by " + ServedBy()[r.Where] + "."}
	if r.Stale {
		out = append(out, "With the stale parameter, any server can respond.")
	}
	if r.Write {
		out = append(out, "Retry with the same "+api.HeaderRequestID+" if the outcome is unknown.")
	}
	if r.Blocking {
		out = append(out, "Supports blocking queries with the index parameter.")
	}
	return strings.Join(out, " ")
}

func wildcards(path string) []string {
	var out []string
	for _, m := range regexp.MustCompile(`\{(\w+)(?:\.\.\.)?\}`).FindAllStringSubmatch(path, -1) {
		out = append(out, m[1])
	}
	return out
}

func parametersOf(r *api.Route) []any {
	out := []any{}
	for _, name := range wildcards(r.Path) {
		out = append(out, object{
			"name": name, "in": "path", "required": true, "schema": object{"type": "string"},
			"description": "ID or name",
		})
	}
	for _, name := range r.Parameters() {
		out = append(out, object{"$ref": "#/components/parameters/" + parameterKey + name})
	}
	if r.Write {
		out = append(out, object{"$ref": "#/components/parameters/" + api.HeaderRequestID})
	}
	return out
}

// parameterKey prefixes the component keys of query parameters, so that their generated types do not collide with
// schemas.
const parameterKey = "query-"

// sharedParameters returns the query parameters of all routes and the request ID header.
func sharedParameters() object {
	out := object{api.HeaderRequestID: object{
		"name": api.HeaderRequestID, "in": "header", "schema": object{"type": "string", "maxLength": api.MaxRequestID},
		"description": "identifies a write, so that it can be retried safely; generated if absent",
	}}
	for name, p := range queryParameters() {
		out[parameterKey+name] = object{"name": name, "in": "query", "schema": p.schema, "description": p.doc}
	}
	return out
}

func requestBody(r *api.Route, s *schemas) object {
	switch {
	case r.Request != nil:
		return object{"content": object{"application/json": object{"schema": s.of(r.Request)}}}
	case r.Stream && r.MaxBody > api.DefaultMaxBody: // the others stream only their response
		return object{"required": true, "content": object{"application/octet-stream": object{}}}
	}
	return nil
}

func responses(r *api.Route, s *schemas) object {
	content := object{}
	schema := object{}
	if r.Response != nil {
		schema = object{"schema": s.of(r.Response)}
	}
	for _, media := range r.Media {
		content[media] = object{}
		if media != "text/plain" {
			content[media] = schema
		}
	}
	headers := object{}
	for name := range sharedHeaders() {
		if name != api.HeaderError {
			headers[name] = object{"$ref": "#/components/headers/" + name}
		}
	}
	ok := object{"description": "success", "headers": headers}
	if len(content) > 0 {
		ok["content"] = content
	}
	out := object{"200": ok, "default": object{"$ref": "#/components/responses/Error"}}
	if r.Upgrade {
		delete(out, "200")
		out["101"] = object{"description": "the connection was upgraded to a WebSocket"}
	}
	if r.Name == "stack.webhook" {
		delete(out, "200")
		out["202"] = ok
	}
	if r.Method == http.MethodGet && !r.Stream {
		out["304"] = object{"description": "the response still matches If-None-Match"}
	}
	return out
}

// sharedHeaders returns the response headers.
func sharedHeaders() object {
	header := func(kind, doc string) object {
		return object{"schema": object{"type": kind}, "description": doc}
	}
	return object{
		api.HeaderIndex:       header("integer", "Raft index of the state that was read, or of the write"),
		api.HeaderKnownLeader: header("boolean", "whether there is a leader"),
		api.HeaderLastContact: header("integer", "milliseconds since the server's last contact with the leader"),
		api.HeaderNextToken:   header("string", "token for the next page of a list; absent on the last page"),
		api.HeaderTotal: header("integer",
			"number of items in the whole list, if it is sorted or fits on one page"),
		api.HeaderAgent:     header("string", "node ID of the agent that responded"),
		api.HeaderRequestID: header("string", "request ID of a write; reuse it when retrying"),
		api.HeaderError:     header("string", "the error code"),
	}
}
