// Package api defines Drover's HTTP API and provides its Go client. New returns a Client, which can connect to any
// agent and is safe for concurrent use.
//
// The package holds what clients and servers share: the route table (Routes), the request and response types, and the
// errors. Package apiserver implements the routes. Each resource has one file with its types, routes and client
// methods. The peer_*.go files hold the protocol between agents.
//
// The package makes no scheduling decisions, stores nothing and does not parse job files. Apart from internal helpers,
// the only Drover package that it imports is state.
package api
