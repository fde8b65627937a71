// Package server serves the HTTP API defined in package api. It runs on every agent.
//
// The package implements the route handlers, authorization, forwarding between agents, blocking queries, the views
// computed from stored rows, and the OpenAPI document. It does not schedule, store data or parse job files, and it
// imports none of the packages that do, apart from state. Backend declares what it needs from an agent as small
// interfaces.
//
// Any agent accepts any request. It either serves the request or forwards it, once, to the leader or to the node of the
// allocation. An agent that cannot serve a forwarded request names the correct target, which the first agent then
// tries.
//
// Only servers authorize requests (see authorize.go). Workers forward a request together with its credentials.
//
// There are four listeners. On the user listener, callers send an ACL token or a workload identity, and on the sockets
// of tasks they must. On the agent's Unix socket, root needs no token. On the peer listener, the caller is an agent
// that sends its node ID and has checked the requests that it forwards.
//
// A Server is safe for concurrent use. As in net/http, each request is handled in its own goroutine.
package server
