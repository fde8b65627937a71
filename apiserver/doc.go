// Package apiserver serves the HTTP API defined in package api. It runs on every agent.
//
// The package implements the route handlers, authorization, forwarding between agents, blocking queries, the views
// computed from stored rows, and the OpenAPI document. It does not schedule, store data or parse job files, and it
// imports none of the packages that do, apart from state. Backend lists what it needs from an agent: an interface for
// each larger subject, and many single functions and values.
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
//
// # Adding a route
//
//  1. Declare the route, its types and its client method as in api/nodepools.go. List a new resource in Routes in
//     api/route.go. Describe a new query parameter in internal/openapi/parameters.go.
//  2. Write the handler as in nodepools.go. List a new resource in routes in handler.go.
//  3. If the route writes, declare in admission.go how the limits of namespaces apply to it. Add the object of its
//     audit entry to audit_routes_test.go. A PUT that changes nothing is exempt there and in isUserWrite.
//  4. If the handler needs more than the state, extend Backend. Set the new field in agent/backend.go, and to a fake in
//     cluster_test.go.
//  5. A route between agents sets Route.Peer. If its body names the sender, add the type to senderOf in peer_rules.go.
//     Add a request to attacks in agent/agenttest/worker_key_test.go.
//  6. If the route has an ID or a body, add a fixture as in nodepools_test.go. A user's read with a body also needs an
//     entry in bodies in agent/agenttest/namespace_isolation_test.go.
//  7. Run go test ./apiserver -run RoutesPage -rewrite.
//
// The OpenAPI document and the web UI's types derive from the route table.
package apiserver
