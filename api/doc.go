// Package api defines Drover's HTTP API and provides its Go client. New returns a Client, which can connect to any
// agent and is safe for concurrent use.
//
// The package holds what clients and servers share: the route table (Routes), the request and response types, and the
// errors. Each resource has a file with its types, routes and client methods. The peer_*.go files hold the protocol
// between agents. The package makes no scheduling decisions, stores nothing and does not parse job files: rows are in
// package state, and handlers in package apiserver.
//
// A method of Client names a route. The client builds the request from the route's entry in the table, adds its
// namespace and region, and repeats the request where that is safe. It then decodes the response, or returns an
// [Error]. The CLI creates its client in cmd/drover/internal/cli/connect.go.
//
// This package and the types that it exposes stay compatible between releases. The rest of its subpackages may change:
//
//	appview      the wire types of applications, for the web UI
//	deploy       the settings of `drover deploy`, and the changes to a job in the same terms
//	imageimport  the layers that an import may omit, and imports into a namespace's share
//	imageshare   the messages with which nodes share the images that they have pulled
//	peers        clients for the peer listeners of other agents
//	pinned       how a TLS client asks for the certificate from the cluster's CA
package api
